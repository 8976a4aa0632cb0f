import time

from twelve_factor.urls import use_all_credentials

if __name__ == "__main__":
    while True:
        print("ok", use_all_credentials(), flush=True)
        time.sleep(1)
