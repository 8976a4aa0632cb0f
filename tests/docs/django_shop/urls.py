import uuid

from django.contrib.auth.models import User
from django.db import connection
from django.http import HttpResponse
from django.urls import path


def sign_up(request):
    """Write a row, read it again, and answer with the database user that did so."""
    User.objects.create(username=uuid.uuid4().hex).refresh_from_db()
    with connection.cursor() as cursor:
        cursor.execute("select session_user")
        return HttpResponse(cursor.fetchone()[0])


urlpatterns = [path("", sign_up)]
