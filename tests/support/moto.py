"""moto, a mock of AWS, on loopback and with dummy credentials."""

import re
import socket
from pathlib import Path

import requests

from tests.support.processes import Server, free_port

MOTO = Path(__file__).parents[2] / "build/moto/bin/moto_server"


class Moto:
    """A mock of IAM and STS. It checks no signatures, so the tests query its records."""

    def __init__(self, folder: Path) -> None:
        self._port = free_port()
        self.address = f"http://127.0.0.1:{self._port}"
        command = [str(MOTO), "--host", "127.0.0.1", "--port", str(self._port)]
        environ = {"HOME": str(folder), "AWS_EC2_METADATA_DISABLED": "true"}
        self.server = Server(command, folder / "moto.out", environ)
        self.server.wait_until(self._serves)

    def _serves(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self._port)) == 0

    def _call(self, service: str, version: str, **query: str) -> str:
        scope = f"dummy/20200101/us-east-1/{service}/aws4_request"
        headers = {"Authorization": f"AWS4-HMAC-SHA256 Credential={scope}, Signature=0"}
        with requests.Session() as http:
            http.trust_env = False
            body = {"Version": version, **query}
            return http.post(self.address, data=body, headers=headers, timeout=300).text

    def _iam(self, element: str, **query: str) -> list[str]:
        return _elements(element, self._call("iam", "2010-05-08", **query))

    def users(self) -> list[str]:
        return self._iam("UserName", Action="ListUsers")

    def knows(self, access_key: str) -> bool:
        keys = (self._iam("AccessKeyId", Action="ListAccessKeys", UserName=u) for u in self.users())
        return any(access_key in user_keys for user_keys in keys)

    def assume_new_role(self, name: str) -> dict[str, str]:
        """Create an IAM role; return the variables with which a program has its identity."""
        (arn,) = self._iam("Arn", Action="CreateRole", RoleName=name, AssumeRolePolicyDocument="{}")
        session = self._call(
            "sts", "2011-06-15", Action="AssumeRole", RoleArn=arn, RoleSessionName="manager"
        )
        return {
            "AWS_ACCESS_KEY_ID": _elements("AccessKeyId", session)[0],
            "AWS_SECRET_ACCESS_KEY": _elements("SecretAccessKey", session)[0],
            "AWS_SESSION_TOKEN": _elements("SessionToken", session)[0],
        }


def _elements(name: str, xml: str) -> list[str]:
    return re.findall(f"<{name}>(.*?)</", xml)
