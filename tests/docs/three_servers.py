"""A web application that logs in to MariaDB and Redis, and shows its S3 key, at each request.

The table `s3_keys` stands in for the provider of that key.
"""

import os
import signal
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote, urlsplit

import pymysql
import redis


def answer():
    url = urlsplit(os.environ["DATABASE_URL"])
    login = {"user": unquote(url.username), "password": unquote(url.password)}
    key = os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
    try:
        with pymysql.connect(host=url.hostname, database="shop", **login) as connection:
            query = "SELECT 1 FROM s3_keys WHERE id = %s AND BINARY secret = %s"
            if not connection.cursor().execute(query, key):
                return "failed: s3"
        with redis.Redis.from_url(os.environ["REDIS_URL"], socket_connect_timeout=1) as cache:
            cache.incr("requests")
    except pymysql.MySQLError:
        return "failed: database"
    except redis.RedisError:
        return "failed: redis"
    return f"ok {login['user']} {key[0]}"


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        text = answer()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    server = ThreadingHTTPServer(("", 8000), Handler)
    # It serves on until Swarm's DNS has dropped the task.
    signal.signal(signal.SIGTERM, lambda *_: threading.Timer(2, server.shutdown).start())
    server.serve_forever()
