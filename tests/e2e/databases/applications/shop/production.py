import os
from urllib.parse import parse_qsl, unquote, urlsplit

from .settings import *  # noqa: F403
from .settings import INSTALLED_APPS as DEFAULT_APPS

url = urlsplit(os.environ.get("DATABASE_URL", ""))
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": url.hostname,
        "PORT": url.port,
        "NAME": url.path[1:],
        "USER": url.username,
        "PASSWORD": unquote(url.password or ""),
        "OPTIONS": dict(parse_qsl(url.query)),
    }
}
INSTALLED_APPS = [*DEFAULT_APPS, "orders"]
ALLOWED_HOSTS = ["*"]
