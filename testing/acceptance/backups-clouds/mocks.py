"""Azure Blob Storage, Google Cloud Storage and their logins, on loopback. Lists come in the smallest pages."""

import base64
import hashlib
import hmac
import http.server
import json
import re
import threading
import urllib.parse

# Every secret contains this, so that one search finds any leak.
MARK = "S3CRET"
SECRET, BEARER, KEY = f"{MARK}/key+=", f"{MARK}.bearer", f"{MARK}00"
SIGNED = ["Content-Encoding", "Content-Language", "Content-Length", "Content-MD5", "Content-Type", "Date"]
SIGNED += ["If-Modified-Since", "If-Match", "If-None-Match", "If-Unmodified-Since", "Range"]


class Request(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def serve(self):
        self.body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        self.route, _, query = self.path.partition("?")
        is_form = "urlencoded" in (self.headers["Content-Type"] or "")
        self.fields = dict(urllib.parse.parse_qsl(self.body.decode() if is_form else query))
        try:
            answer = self.server.fault(self) or self.server.answer(self)
        except (AssertionError, KeyError) as error:
            answer = 400, {"message": f"the mock refuses {self.route}: {error!r}"}
        status, body, *headers = answer
        body = (body if isinstance(body, str) else json.dumps(body)).encode()
        self.send_response(status)
        for header in [("Content-Length", len(body)), *headers]:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = do_DELETE = serve

    def log_message(self, *_):
        pass


class Store(http.server.ThreadingHTTPServer):
    """`fault` sees each request first, and may change or answer it. `caller` is who logged in last."""

    def __init__(self, tls=None):
        super().__init__(("127.0.0.1", 0), Request)
        self.objects, self.parts, self.caller, self.fault = {}, {}, None, lambda _: None
        self.address = f"127.0.0.1:{self.server_port}"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(None,), daemon=True).start()

    def grant(self, caller):
        self.caller = caller
        return 200, {"access_token": BEARER}

    def page(self, prefix, token):
        """At most one name, and the next token, which needs escaping. The first page is empty."""
        names = sorted(name for name in self.objects if name.startswith(prefix))
        at = int(token.removeprefix("a+/= ")) if token else -1
        return names[max(at, 0) : at + 1], f"a+/= {at + 1}" if at + 1 < len(names) else ""


class Azure(Store):
    """The container `backups` of the account `shop`."""

    def answer(self, request):
        fields = request.fields
        if request.route == "/firm/oauth2/v2.0/token":
            assert (fields["scope"], fields["client_secret"]) == ("https://storage.azure.com/.default", SECRET)
            return self.grant(fields["client_id"])
        if request.route == "/metadata/identity/oauth2/token":
            assert (request.headers["Metadata"], fields["resource"]) == ("true", "https://storage.azure.com/")
            return self.grant("managed")
        assert request.headers["x-ms-date"].endswith(" GMT") and request.headers["x-ms-version"] >= "2017-11-09"
        if request.headers["Authorization"] not in (f"Bearer {BEARER}", self.signature(request)):
            return self.error(403, "AuthenticationFailed")
        container, _, name = request.route[1:].partition("/")
        assert container == "backups"
        if request.command == "PUT":
            return self.put(request, name)
        if request.command == "DELETE":
            del self.objects[name]
            return 202, ""
        assert (name, fields["restype"], fields["comp"]) == ("", "container", "list"), "an object is read"
        names, marker = self.page(fields["prefix"], fields.get("marker"))
        blob = "<Blob><Name>{}</Name><Properties><Content-Length>{}</Content-Length></Properties></Blob>"
        blobs = "".join(blob.format(name, len(self.objects[name])) for name in names)
        return 200, self.document("EnumerationResults", f"<Blobs>{blobs}</Blobs><NextMarker>{marker}</NextMarker>")

    def signature(self, request):
        lines = [request.command, *((request.headers[name] or "") for name in SIGNED)]
        lines += sorted(f"{name.lower()}:{value}" for name, value in request.headers.items() if name.startswith("x-ms-"))
        lines += [f"/shop{request.route}", *(f"{name}:{value}" for name, value in sorted(request.fields.items()))]
        digest = hmac.digest(base64.b64decode(KEY), "\n".join(lines).encode(), "sha256")
        return f"SharedKey shop:{base64.b64encode(digest).decode()}"

    def put(self, request, name):
        if base64.b64decode(request.headers["Content-MD5"]) != hashlib.md5(request.body).digest():
            return self.error(400, "Md5Mismatch")
        match request.fields.get("comp"):
            case "block":
                self.parts[name, request.fields["blockid"]] = request.body
            case "blocklist":
                blocks = re.findall("<Latest>(.*?)</Latest>", request.body.decode())
                self.objects[name] = b"".join(self.parts[name, block] for block in blocks)
            case _:
                assert request.headers["x-ms-blob-type"] == "BlockBlob"
                self.objects[name] = request.body
        return 201, ""

    def error(self, status, code):
        return status, self.document("Error", f"<Code>{code}</Code><Message>No.</Message>")

    def document(self, root, content):
        return f'\ufeff<?xml version="1.0" encoding="utf-8"?><{root}>{content}</{root}>'


class Google(Store):
    """The bucket `backups`. Of each part of an upload but the last, it keeps less than it got."""

    authorization = f"Bearer {BEARER}"

    def answer(self, request):
        fields = request.fields
        if request.route == "/token":
            claims = json.loads(base64.urlsafe_b64decode(fields["assertion"].split(".")[1] + "=="))
            assert claims["scope"] == "https://www.googleapis.com/auth/devstorage.read_write"
            return self.grant(claims["iss"])
        if request.route == "/computeMetadata/v1/instance/service-accounts/default/token":
            return self.grant("instance")
        assert request.headers["Authorization"] == self.authorization
        if request.route == "/upload/storage/v1/b/backups/o":
            return self.start(request) if request.command == "POST" else self.put(request)
        if request.command == "DELETE":
            del self.objects[request.route.removeprefix("/storage/v1/b/backups/o/")]
            return 204, ""
        assert request.route == "/storage/v1/b/backups/o", "an object is read"
        names, token = self.page(fields["prefix"], fields.get("pageToken"))
        page = {"items": [{"name": name, "size": str(len(self.objects[name]))} for name in names], "nextPageToken": token}
        return 200, {key: value for key, value in page.items() if value}

    def start(self, request):
        assert request.fields["uploadType"] == "resumable"
        described = json.loads(request.body)
        self.parts[described["name"]] = described["crc32c"], bytearray()
        return 200, "", ("Location", f"https://elsewhere.test{request.route}?upload_id={described['name']}")

    def put(self, request):
        name = request.fields["upload_id"]
        checksum, kept = self.parts[name]
        first, last, size = map(int, re.fullmatch(r"bytes (\d+)-(\d+)/(\d+)", request.headers["Content-Range"]).groups())
        assert (first, last + 1) == (len(kept), first + len(request.body))
        if last + 1 < size:
            assert len(request.body) % (256 << 10) == 0
            kept += request.body[: -(256 << 10)]
            return 308, "", ("Range", f"bytes=0-{len(kept) - 1}")
        if crc32c(whole := bytes(kept) + request.body) != checksum:
            return 400, {"error": {"message": "Provided CRC32C doesn't match calculated CRC32C."}}
        self.objects[name] = whole
        return 200, {"name": name, "size": str(size), "crc32c": checksum}


def crc32c(data):
    table = list(range(256))
    for _ in range(8):
        table = [(value >> 1) ^ (0x82F63B78 * (value & 1)) for value in table]
    value = 0xFFFFFFFF
    for byte in data:
        value = table[(value ^ byte) & 0xFF] ^ (value >> 8)
    return base64.b64encode((value ^ 0xFFFFFFFF).to_bytes(4, "big")).decode()
