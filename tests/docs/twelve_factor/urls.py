import hashlib
import os
import socket
from urllib.parse import urlsplit

from django.core.signing import Signer
from django.db import connection
from django.http import HttpResponse
from django.urls import path


def use_all_credentials():
    """Log in to PostgreSQL and Redis; return a signature, and a hash of the API key."""
    with connection.cursor() as cursor:
        cursor.execute("select 1")
    connection.close()
    url = urlsplit(os.environ["REDIS_URL"])
    with socket.create_connection((url.hostname, url.port), timeout=60) as redis:
        redis.sendall(f"AUTH {url.username} {url.password}\r\n".encode())
        assert redis.recv(99) == b"+OK\r\n"
    api_key = hashlib.sha256(os.environ["API_KEY"].encode()).hexdigest()
    return f"{Signer().signature('session')} {api_key}"


urlpatterns = [path("", lambda _: HttpResponse(use_all_credentials()))]
