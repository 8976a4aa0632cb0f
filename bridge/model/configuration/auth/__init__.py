"""Vault's login methods, one module each. ``method`` has their interface.

CONTRIBUTING.md has the recipe for a new one.
"""

from typing import get_args

from bridge.model.configuration.auth.approle import AppRole
from bridge.model.configuration.auth.cert import CertLogin
from bridge.model.configuration.auth.jwt import JwtLogin
from bridge.model.configuration.auth.method import AuthMethod
from bridge.model.configuration.auth.token_file import TokenFile

Auth = AppRole | TokenFile | JwtLogin | CertLogin

METHODS: dict[str, type[AuthMethod]] = {method.key: method for method in get_args(Auth)}
"""The methods by the value of ``vault.auth.method``; the first is the default of ``init``."""
