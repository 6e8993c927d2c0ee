from django.http import HttpRequest, HttpResponse
from django.urls import path
from orders.models import Order


def order(_: HttpRequest, item: str) -> HttpResponse:
    Order.objects.create(item=item)
    return HttpResponse(f"{Order.objects.count()} orders")


urlpatterns = [path("order/<item>", order)]
