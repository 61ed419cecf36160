"""Certificates of `tls`, made with one program and used by the other, by OpenSSL and by both servers."""

import os
import pathlib
import subprocess

import openssl_files
import server

# Both ends of every connection need a certificate, and a server's must have the right name.
STRICT = "tls { defaults { ca_file = %r cert_file = %r key_file = %r verify_incoming = true verify_outgoing = true } %s }"


def outcomes(programs: dict[str, str], directory: pathlib.Path) -> list[tuple[str, bool]]:
    """What was tried, and whether it worked. `programs` has the path of each by name."""
    found = []

    def tried(what: str, *command: str, below: pathlib.Path) -> str:
        done = subprocess.run(command, cwd=below, capture_output=True, text=True, timeout=30)
        complaint = "" if done.returncode == 0 else f": exit {done.returncode}, {done.stdout}{done.stderr}"
        found.append((what + complaint, done.returncode == 0))
        return done.stdout

    for authority, other in (("consul", "quorate"), ("quorate", "consul")):
        below = directory / authority
        below.mkdir(parents=True)
        tried(f"{authority} creates a CA", programs[authority], "tls", "ca", "create", below=below)
        # The second one is signed by the other program with the same key.
        for signer, number in ((authority, 0), (other, 1)):
            for kind in ("server", "client", "cli"):
                what = f"{signer} signs for a {kind} with the CA of {authority}"
                tried(what, programs[signer], "tls", "cert", "create", f"-{kind}", below=below)
                verify = ("openssl", "verify", "-CAfile", "consul-agent-ca.pem", f"dc1-{kind}-consul-{number}.pem")
                tried(f"OpenSSL verifies it: {what}", *verify, below=below)
    for is_consul in (True, False):
        found += served(programs, directory / "quorate", is_consul)
    return found + openssl_files.outcomes(programs, directory / "openssl")


def served(programs: dict[str, str], below: pathlib.Path, is_consul: bool) -> list[tuple[str, bool]]:
    """A server with Quorate's certificates, asked by both programs."""
    files = [str(below / name) for name in ("consul-agent-ca.pem", "dc1-server-consul-0.pem", "dc1-server-consul-0-key.pem")]
    internal = "internal_rpc { verify_server_hostname = true }"
    port = server.free_port()
    data = below / f"data-{is_consul}"
    data.mkdir()
    settings = (STRICT % (*files, internal)).replace("'", '"')
    one = server.Server(str(data), is_consul=is_consul, arguments=(f"-https-port={port}", f"-hcl={settings}"))
    environment = {
        "PATH": os.environ["PATH"],
        "CONSUL_HTTP_ADDR": f"https://127.0.0.1:{port}",
        "CONSUL_CACERT": files[0],
        "CONSUL_CLIENT_CERT": str(below / "dc1-client-consul-0.pem"),
        "CONSUL_CLIENT_KEY": str(below / "dc1-client-consul-0-key.pem"),
    }
    try:
        one.start()
        found = []
        for name, program in programs.items():
            done = subprocess.run([program, "catalog", "datacenters"], env=environment, capture_output=True, text=True, timeout=30)
            what = f"{name} asks {'Consul' if is_consul else 'Quorate'} over HTTPS: {done.stdout}{done.stderr}"
            found.append((what, done.stdout == "dc1\n"))
        return found
    except server.ServerError as error:
        return [(f"a server starts with Quorate's certificates: {error}", False)]
    finally:
        one.stop()
