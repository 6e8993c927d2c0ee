from django.test import TestCase

from .models import Order


class OrderTest(TestCase):
    def test_details(self) -> None:
        Order.objects.create(item="tea", details={"kind": "green"})
        self.assertEqual(Order.objects.get(details__kind="green").item, "tea")
