"""OpenSSL as the judge of the certificates that the services' CA issues."""

import contextlib
import ssl
import subprocess
import tempfile


def openssl(*words: str, given: str = "") -> str:
    return subprocess.run(["openssl", *words], input=given, text=True, capture_output=True, check=True).stdout


def new_key() -> str:
    return openssl("ecparam", "-genkey", "-noout", "-name", "prime256v1")


def active(roots: dict) -> dict:
    return next(root for root in roots["Roots"] if root["Active"])


def _context(protocol: int, leaf: dict, roots: dict) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.check_hostname, context.verify_mode = False, ssl.CERT_REQUIRED
    context.load_verify_locations(cadata="".join(root["RootCert"] for root in roots["Roots"]))
    with tempfile.NamedTemporaryFile("w") as file:
        print(leaf["CertPEM"], leaf["PrivateKeyPEM"], sep="", file=file, flush=True)
        context.load_cert_chain(file.name)
    return context


def handshake(client: tuple[dict, dict], server: tuple[dict, dict]) -> str:
    """Mutual TLS in memory. Each end is a leaf and roots, as the API has them. Returns "ok", or OpenSSL's reason."""
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = [
        _context(ssl.PROTOCOL_TLS_CLIENT, *client).wrap_bio(back, there),
        _context(ssl.PROTOCOL_TLS_SERVER, *server).wrap_bio(there, back, server_side=True),
    ]
    try:
        for end in ends * 3:
            with contextlib.suppress(ssl.SSLWantReadError):
                end.do_handshake()
    except ssl.SSLCertVerificationError as error:
        return error.verify_message
    for end, (leaf, _) in zip(ends, (server, client), strict=True):
        assert end.getpeercert()["subjectAltName"] == (("URI", leaf["ServiceURI"]),)
    return "ok"
