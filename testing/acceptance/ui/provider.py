"""An OpenID Connect provider on loopback that logs everybody in."""

import contextlib
import http.server
import json
import threading
import urllib.parse

from lib.jwt import Issuer, encoded, openssl


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        path, _, query = self.path.partition("?")
        if path != "/authorize":
            return self.answer(self.server.documents[path])
        asked = dict(urllib.parse.parse_qsl(query))
        back = urllib.parse.urlencode({"state": asked["state"], "code": asked["nonce"]})
        self.send_response(302)
        self.send_header("Location", f"{asked['redirect_uri']}?{back}")
        self.end_headers()

    def do_POST(self):
        code = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))["code"]
        token = self.server.issuer.token(iss=self.server.address, aud="ui", sub="operator", nonce=code)
        self.answer({"id_token": token, "access_token": "unused", "token_type": "Bearer"})

    def answer(self, body):
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


@contextlib.contextmanager
def provider():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as web:
        web.issuer, web.address = Issuer(), f"http://127.0.0.1:{web.server_port}"
        modulus = openssl("rsa", "-pubin", "-modulus", "-noout", text=web.issuer.public_key).decode().split("=")[1]
        paths = {"issuer": "", "authorization_endpoint": "/authorize", "token_endpoint": "/token", "jwks_uri": "/keys"}
        web.documents = {
            "/.well-known/openid-configuration": {name: web.address + path for name, path in paths.items()},
            "/keys": {"keys": [{"kty": "RSA", "e": "AQAB", "n": encoded(bytes.fromhex(modulus))}]},
        }
        threading.Thread(target=web.serve_forever, daemon=True).start()
        yield web.address
        web.shutdown()
