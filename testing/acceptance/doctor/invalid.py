"""ACL entries that an earlier release accepted, and that reach a cluster in an archive."""

import hashlib
import io
import json
import pathlib
import re
import shlex
import tarfile
import tempfile

from lib import jwt
from machines import Site

# Each has the length of the right spelling, so the archive's entries keep their size.
TYPOS = {b'key_prefix "secret': b'key_prefxi "secret', b"value.name": b"value.nmae", b"JWTSupportedAlgs": b"JWTSupportedAgls"}
RULES = 'key_prefix "secret/" { policy = "deny" }'
SELECTOR = 'value.name == "ann"'


def misspell(archive: pathlib.Path) -> None:
    with tarfile.open(archive) as saved:
        files = [(member, saved.extractfile(member).read()) for member in saved]
    sums = b""
    with tarfile.open(archive, "w:gz", format=tarfile.USTAR_FORMAT) as changed:
        for member, content in files:
            for right, wrong in TYPOS.items():
                content = content.replace(right, wrong)
            changed.addfile(member, io.BytesIO(sums if member.name == "SHA256SUMS" else content))
            sums += f"{hashlib.sha256(content).hexdigest()}  {member.name}\n".encode()


def restored_acl_entries_that_cannot_work_are_named(site: Site) -> None:
    server, *_, client = site.cluster()
    settings = jwt.Issuer().settings()
    config = shlex.quote(json.dumps(settings))
    strict = shlex.quote(json.dumps(settings | {"JWTSupportedAlgs": ["RS256"]}))
    client.succeed(f"acl policy create -name=app -rules='{RULES}'")
    client.succeed(f"acl auth-method create -name=sso -type=jwt -config={config}")
    client.succeed(f"acl auth-method create -name=strict -type=jwt -config={strict}")
    created = client.succeed(f"acl binding-rule create -method=sso -bind-type=service -bind-name=web -selector='{SELECTOR}'")
    rule = re.search(r"ID: +(\S+)", created)[1]
    with tempfile.TemporaryDirectory() as directory:
        archive = pathlib.Path(directory, "backup.snap")
        client.succeed(f"snapshot save {archive}")
        misspell(archive)
        client.succeed(f"snapshot restore {archive}")
    for machine in (server, client):
        saying = ('app (at 1:1: "key_prefxi"', "strict (", f"{rule} (")
        machine.expect("invalid-policy", "invalid-auth-method", "invalid-binding-rule", saying=saying)
    client.succeed(f"acl policy update -name=app -rules='{RULES}'")
    client.succeed(f"acl auth-method update -name=strict -config={strict}")
    client.succeed(f"acl binding-rule update -id={rule} -selector='{SELECTOR}'")
    client.expect()
