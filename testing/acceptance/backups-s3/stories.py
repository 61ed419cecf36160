"""Snapshots in a real S3-compatible server, over TLS. `run` starts this."""

import base64
import contextlib
import io
import json
import os
import socket
import subprocess
import sys

import urllib3
from lib.backups import ALIVE, SAVING, Site, main, saved, shifted, until
from lib.checks import call, same
from minio import Minio, MinioAdmin
from minio.credentials import StaticProvider
from server import DIE_WITH_PARENT, QUORATE_BIN, ClosedServer, free_port

REGION, ROOT, USER = "eu-test-1", ("root", "root-secret"), ("backup", "backup/secret+1")
# The permissions that docs/operating/backups.md lists.
ACTIONS = ["s3:PutObject", "s3:AbortMultipartUpload", "s3:ListBucket", "s3:DeleteObject"]


class Storage:
    """MinIO as s3.test, with a user for the snapshot agent."""

    def __init__(self, site: Site):
        self.folder, self.port = site.folder(), free_port()
        self.address = f"s3.test:{self.port}"
        # Only this program's mount namespace sees the file.
        (self.folder / "hosts").write_text("127.0.0.1 localhost s3.test hosted.s3.test\n")
        subprocess.run(["mount", "--bind", self.folder / "hosts", "/etc/hosts"], check=True)
        for line in "ca create", "cert create -server -additional-dnsname=s3.test -additional-dnsname=*.s3.test":
            subprocess.run([QUORATE_BIN, "tls", *line.split()], cwd=self.folder, check=True, capture_output=True)
        (self.folder / "dc1-server-consul-0.pem").rename(self.folder / "public.crt")
        (self.folder / "dc1-server-consul-0-key.pem").rename(self.folder / "private.key")
        authority = str(self.folder / "consul-agent-ca.pem")
        site.environment |= {"SSL_CERT_FILE": authority, "AWS_S3_ENDPOINT": self.address}
        site.environment |= {"AWS_ACCESS_KEY_ID": USER[0], "AWS_SECRET_ACCESS_KEY": USER[1]}
        self.http = urllib3.PoolManager(ca_certs=authority)
        options = {"credentials": StaticProvider(*ROOT), "region": REGION, "http_client": self.http}
        self.client, self.admin = Minio(self.address, **options), MinioAdmin(endpoint=self.address, **options)

    def start(self) -> None:
        settings = {"ROOT_USER": ROOT[0], "ROOT_PASSWORD": ROOT[1], "SITE_REGION": REGION, "DOMAIN": "s3.test"}
        settings |= {"BROWSER": "off", "UPDATE": "off", "KMS_SECRET_KEY": "key:" + base64.b64encode(bytes(32)).decode()}
        environment = {f"MINIO_{name}": value for name, value in settings.items()} | {"HOME": str(self.folder)}
        flags = ["--quiet", f"--address=127.0.0.1:{self.port}", f"--certs-dir={self.folder}", self.folder / "data"]
        self.process = subprocess.Popen([*DIE_WITH_PARENT, os.environ["MINIO_BIN"], "server", *flags], env=environment)
        until(self.is_ready)

    def is_ready(self) -> bool:
        same(self.process.poll(), None)
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", self.port)):
                return False
        return self.http.request("GET", f"https://{self.address}/minio/health/cluster").status == 200

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def allow(self, actions: list[str]) -> None:
        statement = {"Effect": "Allow", "Action": actions, "Resource": ["arn:aws:s3:::*"]}
        (self.folder / "policy").write_text(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
        self.admin.policy_add("backup", str(self.folder / "policy"))

    def bucket(self, name: str, **options) -> list[str]:
        """Makes a bucket, and returns the flags for it."""
        self.client.make_bucket(name, **options)
        return [f"-aws-s3-bucket={name}", f"-aws-s3-region={REGION}", "-aws-s3-force-path-style"]

    def keys(self, bucket: str, **options) -> list[str]:
        return sorted(found.object_name for found in self.client.list_objects(bucket, recursive=True, **options))


@contextlib.contextmanager
def storage(site: Site):
    s3 = Storage(site)
    s3.start()
    try:
        s3.allow(ACTIONS)
        s3.admin.user_add(*USER)
        s3.admin.policy_set("backup", user=USER[0])
        yield s3
    finally:
        s3.kill()


def restores_in_a_new_cluster(it: Site, s3: Storage, bucket: str, name: str) -> None:
    folder = it.folder()
    s3.client.fget_object(bucket, f"consul-snapshot/{name}", str(folder / name))
    new = ClosedServer(str(folder))
    try:
        new.start()
        token = call(new.http_port, "acl/bootstrap", {})["SecretID"]
        it.snapshot("restore", f"-http-addr={new.address}", f"-token={token}", str(folder / name))
        restored = call(new.http_port, "kv/data?recurse", token=it.management)
        assert restored and restored == it.call("kv/data?recurse")
    finally:
        new.stop()


def a_snapshot_in_a_virtual_host_restores(it: Site, s3: Storage) -> None:
    it.call("kv/data/colour", "blue")
    s3.bucket("hosted")
    block = {"s3_bucket": "hosted", "s3_region": REGION, "s3_endpoint": f"https://{s3.address}"}
    block |= {"access_key_id": USER[0], "secret_access_key": USER[1]}
    [name] = saved(it.once(it.configuration(aws_storage=block), AWS_SECRET_ACCESS_KEY="wrong"))
    restores_in_a_new_cluster(it, s3, "hosted", name)


def retention_reads_all_pages_and_spares_other_objects(it: Site, s3: Storage) -> None:
    prefix = "a b/é+&<%41"
    flags = [*s3.bucket("shared"), f"-aws-s3-key-prefix={prefix}/", "-retain=2"]
    [first] = saved(it.once(*flags))
    others = [f"{prefix}/consul-{10**18 + 2 * number}.snap" for number in range(1001)]
    others += [first, f"{prefix}2/{first}", f"{prefix}/consul-old/{first}"]
    for key in others:
        s3.client.put_object("shared", key, io.BytesIO(b"x"), 1)
    s3.client.put_object("shared", f"{prefix}/{shifted(first, -1)}", io.BytesIO(b"x"), 1)
    kept = saved(it.once(*flags) + it.once(*flags))
    same(set(s3.keys("shared")) ^ set(others), {f"{prefix}/{name}" for name in kept})


def a_static_name_makes_versions(it: Site, s3: Storage) -> None:
    flags = [*s3.bucket("locked", object_lock=True), "-aws-s3-static-snapshot-name=latest.snap", "-retain=1"]
    for encryption, method in {"-aws-s3-server-side-encryption": "AES256", "-aws-s3-enable-kms": "aws:kms"}.items():
        it.once(*flags, encryption)
        same(s3.client.stat_object("locked", "latest.snap").metadata["x-amz-server-side-encryption"], method)
    it.once(*flags, "-aws-s3-enable-kms", "-aws-s3-kms-key=unknown", error="kms")
    same(s3.keys("locked", include_version=True), ["latest.snap"] * 2)


def a_role_is_assumed(it: Site, s3: Storage) -> None:
    flags = [*s3.bucket("role"), "-aws-role-arn=arn:aws:iam::123456789012:role/backup", "-aws-s3-key-prefix=/"]
    it.once(*flags, f"-aws-sts-endpoint=https://s3.test:{free_port()}", error="refused")
    same(saved(it.once(*flags, f"-aws-sts-endpoint=https://{s3.address}")), s3.keys("role"))


def refusals_are_explained(it: Site, s3: Storage) -> None:
    flags = [*s3.bucket("refusing"), "-retain=1"]
    it.once(*flags)
    assert "hunter2" not in it.once(*flags, AWS_SECRET_ACCESS_KEY="hunter2", error="SignatureDoesNotMatch")
    it.once(*flags, "-aws-s3-bucket=missing", error="NoSuchBucket")
    it.once(*flags, "-aws-s3-region=elsewhere", error=REGION)
    it.once(*flags, SSL_CERT_FILE="/etc/ssl/certs/ca-certificates.crt", error="certificate")
    s3.allow(["s3:PutObject", "s3:ListBucket"])
    it.once(*flags, error="can't delete old ones")
    s3.allow(["s3:PutObject"])
    it.once(*flags, "-retain=0")
    s3.allow(ACTIONS)
    same(len(s3.keys("refusing")), 3)


def snapshots_go_on_after_each_part_is_killed(it: Site, s3: Storage) -> None:
    flags = [*s3.bucket("daemon"), "-interval=1s", "-retain=2", "-max-failures=1000"]
    with it.daemon(*flags) as first:
        until(lambda: len(saved(first.log())) >= 3)
        s3.kill()
        until(lambda: (SAVING, "critical") in it.checks())
        assert len(list(s3.folder.glob("data/daemon/consul-snapshot/*"))) >= 2
        s3.start()
        until(lambda: (SAVING, "passing") in it.checks())
        it.server.kill()
        until(lambda: "Can't connect" in first.log())
        it.server.start()
        until(lambda: saved(first.log().split("Can't connect")[-1]))
        with it.daemon(*flags, "-interval=1h") as second:
            first.kill()
            first.wait()
            [name] = until(lambda: saved(second.log()))
            until(lambda: it.checks() == [(check, status) for check in (ALIVE, SAVING) for status in ("critical", "passing")])
    same(s3.keys("daemon")[1:], [f"consul-snapshot/{name}"])


def a_large_snapshot_goes_in_parts_and_restores(it: Site, s3: Storage) -> None:
    for number in range(24):
        it.call(f"kv/data/{number}", base64.b64encode(os.urandom(380_000)).decode())
    [name] = saved(it.once(*s3.bucket("large"), "-aws-s3-enable-kms", "-aws-s3-kms-key=key"))
    found = s3.client.stat_object("large", f"consul-snapshot/{name}")
    same((found.etag[-2:], found.metadata["x-amz-server-side-encryption"]), ("-2", "aws:kms"))
    restores_in_a_new_cluster(it, s3, "large", name)


TESTS = [
    a_snapshot_in_a_virtual_host_restores,
    retention_reads_all_pages_and_spares_other_objects,
    a_static_name_makes_versions,
    a_role_is_assumed,
    refusals_are_explained,
    snapshots_go_on_after_each_part_is_killed,
    a_large_snapshot_goes_in_parts_and_restores,
]

if __name__ == "__main__":
    sys.exit(main(TESTS, storage))
