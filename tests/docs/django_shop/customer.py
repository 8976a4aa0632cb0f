"""Sends requests for ever, retries none, and prints a line for each."""

import time
from http.client import HTTPException
from urllib.request import urlopen

if __name__ == "__main__":
    while True:
        try:
            with urlopen("http://api:8000/", timeout=60) as response:
                print("ok", response.read().decode(), flush=True)
        except (OSError, HTTPException) as error:
            print("failed", repr(error), flush=True)
        time.sleep(0.2)
