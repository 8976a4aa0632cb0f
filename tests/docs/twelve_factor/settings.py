import os
from urllib.parse import unquote, urlsplit

_url = urlsplit(os.environ["DATABASE_URL"])

DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": _url.hostname,
        "PORT": _url.port,
        "NAME": _url.path.removeprefix("/"),
        "USER": _url.username,
        "PASSWORD": unquote(_url.password),
    }
}
SECRET_KEY = os.environ["SECRET_KEY"]
ROOT_URLCONF = "twelve_factor.urls"
ALLOWED_HOSTS = ["*"]
