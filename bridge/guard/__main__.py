"""The interpreter that ``vault-bridge guard`` becomes starts here."""

from bridge.guard.process import main

if __name__ == "__main__":
    raise SystemExit(main())
