"""An issuer of JSON Web Tokens (RFC 7519), for logins. `openssl` makes its RSA key and signs."""

import base64
import json
import subprocess
import tempfile
import time

ISSUER, AUDIENCE = "https://issuer.test", "cluster"


class Issuer:
    """A key pair that lasts as long as this object."""

    def __init__(self):
        self._key = tempfile.NamedTemporaryFile(prefix="issuer-")
        openssl("genpkey", "-algorithm", "RSA", "-out", self._key.name)
        self.public_key = openssl("pkey", "-in", self._key.name, "-pubout").decode()

    def settings(self) -> dict:
        """The `Config` of an auth method that trusts this issuer, and knows the claims `sub` and `groups`."""
        return {
            "JWTValidationPubKeys": [self.public_key],
            "BoundIssuer": ISSUER,
            "BoundAudiences": [AUDIENCE],
            "ClaimMappings": {"sub": "name"},
            "ListClaimMappings": {"groups": "groups"},
        }

    def token(self, **claims) -> str:
        """A token that is valid for an hour, unless the claims say otherwise. A claim that is None is left out."""
        now = int(time.time())
        claims = {"iss": ISSUER, "aud": AUDIENCE, "nbf": now, "exp": now + 3600} | claims
        parts = [{"alg": "RS256", "typ": "JWT"}, {name: value for name, value in claims.items() if value is not None}]
        signed = ".".join(encoded(json.dumps(part).encode()) for part in parts)
        return f"{signed}.{encoded(openssl('dgst', '-sha256', '-sign', self._key.name, text=signed))}"


def encoded(raw: bytes) -> str:
    return base64.urlsafe_b64encode(raw).rstrip(b"=").decode()


def openssl(*arguments: str, text: str = "") -> bytes:
    return subprocess.run(["openssl", *arguments], input=text.encode(), capture_output=True, check=True).stdout
