"""The login methods from before ``AuthMethod.logs_in``."""

from __future__ import annotations

from bridge.model.configuration.auth.approle import AppRole
from bridge.model.configuration.auth.cert import CertLogin
from bridge.model.configuration.auth.jwt import JwtLogin

Method = AppRole | JwtLogin | CertLogin
