"""Writes signed.json: public keys, and tokens that OpenSSL signed with them. The private keys are thrown away."""
import base64, datetime, json, pathlib
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa, utils

PEM = serialization.Encoding.PEM
url = lambda data: base64.urlsafe_b64encode(data).rstrip(b"=").decode()
number = lambda value, bits: value.to_bytes((bits + 7) // 8, "big")


def signature(key, algorithm, message):
    if algorithm == "EdDSA":
        return key.sign(message)
    digest = getattr(hashes, "SHA" + algorithm[2:])()
    if algorithm[0] == "E":
        pair = utils.decode_dss_signature(key.sign(message, ec.ECDSA(digest)))
        return b"".join(number(n, key.key_size) for n in pair)
    pss = padding.PSS(padding.MGF1(digest), digest.digest_size)
    return key.sign(message, pss if algorithm[0] == "P" else padding.PKCS1v15(), digest)


def token(key, algorithm):
    signed = url(json.dumps({"alg": algorithm}).encode()) + "." + url(b'{"iat":1700000000}')
    return signed + "." + url(signature(key, algorithm, signed.encode()))


def jwk(name, key):
    if name == "Ed25519":
        return {"kty": "OKP", "crv": name, "x": url(key.public_bytes_raw())}
    public, bits = key.public_numbers(), key.key_size
    if name.startswith("RSA"):
        return {"kty": "RSA", "n": url(number(public.n, bits)), "e": "AQAB"}
    return {"kty": "EC", "crv": name, "x": url(number(public.x, bits)), "y": url(number(public.y, bits))}


def entry(name, key, algorithms):
    public, subject, day = key.public_key(), x509.Name.from_rfc4514_string("CN=issuer"), datetime.datetime(2020, 1, 1)
    certificate = x509.CertificateBuilder(subject, subject, public, 1, day, day)
    return {
        "pem": public.public_bytes(PEM, serialization.PublicFormat.SubjectPublicKeyInfo).decode(),
        "certificate": certificate.sign(key, None if name == "Ed25519" else hashes.SHA256()).public_bytes(PEM).decode(),
        "jwk": jwk(name, public),
        "tokens": {algorithm: token(key, algorithm) for algorithm in algorithms.split()},
    }


KEYS = [
    ("RSA-2048", rsa.generate_private_key(65537, 2048), "RS256 RS384 RS512 PS256 PS384 PS512"),
    ("RSA-1024", rsa.generate_private_key(65537, 1024), "RS256"),
    ("P-256", ec.generate_private_key(ec.SECP256R1()), "ES256"),
    ("P-384", ec.generate_private_key(ec.SECP384R1()), "ES384"),
    ("P-521", ec.generate_private_key(ec.SECP521R1()), "ES512"),
    ("Ed25519", ed25519.Ed25519PrivateKey.generate(), "EdDSA"),
]
entries = {key[0]: entry(*key) for key in KEYS}
pathlib.Path(__file__).with_suffix(".json").write_text(json.dumps(entries, indent=1) + "\n")
