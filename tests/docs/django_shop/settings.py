from pathlib import Path
from urllib.parse import unquote, urlsplit

_file = Path("/run/secrets/shop_dsn")
if not _file.exists():
    _file = Path("/run/secrets/former_dsn")
_dsn = urlsplit(_file.read_text())

DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": _dsn.hostname,
        "PORT": _dsn.port,
        "NAME": _dsn.path.removeprefix("/"),
        "USER": _dsn.username,
        "PASSWORD": unquote(_dsn.password),
        # Connections are short-lived, so that each task keeps logging in.
        "OPTIONS": {"pool": {"min_size": 2, "max_size": 4, "max_lifetime": 5}},
    }
}
INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth", "django_shop"]
ROOT_URLCONF = "django_shop.urls"
ALLOWED_HOSTS = ["*"]
SECRET_KEY = "unused"
