"""A Django site in one file: only one request at a time closes an account's month.

    python3 django_site.py runserver
    curl -X POST localhost:8000/accounts/7/close

The row stores the highest token that has written it. This is a fence that works in any database: a
request that was paused for longer than its lease updates nothing.
"""

import functools
import sys

import django
from django.conf import settings
from django.core.management import execute_from_command_line
from django.db import connection, models
from django.http import HttpRequest, HttpResponse
from django.urls import path
from django.views.decorators.http import require_POST

import holdfast

settings.configure(
    ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="only an example",
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "site.db"}})
django.setup()


class Account(models.Model):
    closed_months = models.IntegerField(default=0)
    token = models.BigIntegerField(default=0)

    class Meta:
        app_label = "billing"


@functools.cache
def cell() -> holdfast.Cell:
    """Connects at the first request, which is after the server has forked its workers."""
    return holdfast.connect()


@require_POST
def close_month(request: HttpRequest, number: int) -> HttpResponse:
    try:
        with cell().session() as session, session.lock(f"accounts/{number}", timeout=0) as grant:
            account, _ = Account.objects.get_or_create(pk=number)
            months = account.closed_months + 1  # the long-running work goes here
            if not Account.objects.filter(pk=number, token__lte=grant.token).update(
                    closed_months=months, token=grant.token):
                return HttpResponse("a newer request was here\n", status=409)
    except holdfast.LockTimeout:
        return HttpResponse("another request is closing this account\n", status=409)
    except holdfast.Error as error:
        return HttpResponse(f"{error}\n", status=503)
    return HttpResponse(f"closed month {months}\n")


urlpatterns = [path("accounts/<int:number>/close", close_month)]

if __name__ == "__main__":
    if Account._meta.db_table not in connection.introspection.table_names():
        with connection.schema_editor() as editor:  # a real site has migrations
            editor.create_model(Account)
    execute_from_command_line(sys.argv)
