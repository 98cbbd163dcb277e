"""A Django project with the usual middleware and `ATOMIC_REQUESTS`, on three kinds of databases."""

from collections.abc import Callable
from typing import Any

import django
from django.conf import settings
from django.urls import path

DATABASES = {
    "default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres"},
    "mysql": {"ENGINE": "django.db.backends.mysql", "NAME": "shop", "USER": "root"},
    "sqlite": {"ENGINE": "django.db.backends.sqlite3", "NAME": "shop.sqlite3"},
}

urlpatterns: list[Any] = []


def serve(view: Callable[..., object]) -> None:
    urlpatterns[:] = [path("", view)]


def set_up() -> None:
    if settings.configured:
        return
    settings.configure(
        DATABASES={alias: {**each, "ATOMIC_REQUESTS": True} for alias, each in DATABASES.items()},
        ALLOWED_HOSTS=["testserver"],
        MIDDLEWARE=[
            "django.middleware.security.SecurityMiddleware",
            "django.middleware.common.CommonMiddleware",
            "django.middleware.csrf.CsrfViewMiddleware",
        ],
        ROOT_URLCONF=__name__,
        SECRET_KEY="for tests",
    )
    django.setup()
