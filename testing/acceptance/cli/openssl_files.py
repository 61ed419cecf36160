"""The cases of crates/foundation/tls/testdata/cases.txt, between the commands and the HTTPS of both programs."""

import os
import pathlib
import subprocess
import urllib.error
import urllib.request

import server

TESTDATA = pathlib.Path(__file__).resolve().parents[3] / "crates/foundation/tls/testdata"
FILES = ("ca.pem", "cert.pem", "cert.key")
SECONDS_MAX = 30


def install(directory: pathlib.Path, *parts: str) -> None:
    """Writes the CA, the certificate and the key. `a+b` is two files in one."""
    for file, names in zip(FILES, parts, strict=True):
        sources = [TESTDATA / "files" / (name + pathlib.Path(file).suffix) for name in names.split("+")]
        (directory / file).write_text("".join(source.read_text() for source in sources))


class Https:
    """A server that demands client certificates, with the files in a directory."""

    def __init__(self, program: str, directory: pathlib.Path):
        self.port = server.free_port()
        self.ca, self.certificate, self.key = (str(directory / file) for file in FILES)
        files = f'ca_file = "{self.ca}" cert_file = "{self.certificate}" key_file = "{self.key}"'
        arguments = (f"-https-port={self.port}", f"-hcl=tls {{ https {{ {files} verify_incoming = true }} }}")
        (directory / program).mkdir()
        self.agent = server.Server(str(directory / program), is_consul=program == "consul", arguments=arguments, place=None)

    def reloads(self) -> bool:
        """Whether it takes the files as they are now."""
        request = urllib.request.Request(f"http://{self.agent.address}/v1/agent/reload", method="PUT")
        try:
            urllib.request.urlopen(request, timeout=SECONDS_MAX).close()
        except urllib.error.HTTPError:
            return False
        return True

    def answers(self, binary: str, name: str) -> bool:
        """Whether a command with the same files gets an answer. For the name `-`, only the server verifies."""
        environment = {
            "PATH": os.environ["PATH"],
            "CONSUL_HTTP_ADDR": f"https://127.0.0.1:{self.port}",
            "CONSUL_CACERT": self.ca,
            "CONSUL_CLIENT_CERT": self.certificate,
            "CONSUL_CLIENT_KEY": self.key,
        } | ({"CONSUL_HTTP_SSL_VERIFY": "false"} if name == "-" else {"CONSUL_TLS_SERVER_NAME": name})
        command = [binary, "catalog", "datacenters"]
        done = subprocess.run(command, env=environment, capture_output=True, timeout=SECONDS_MAX, check=False)
        return done.stdout == b"dc1\n"


def outcomes(programs: dict[str, str], directory: pathlib.Path) -> list[tuple[str, bool]]:
    """Each program must do as listed. What both accept must also work from one to the other."""
    directory.mkdir(parents=True)
    install(directory, "ca", "leaf", "p256")
    servers = {program: Https(program, directory) for program in programs}
    cases = [line for line in (TESTDATA / "cases.txt").read_text().splitlines() if line and not line.startswith("#")]
    found = []
    try:
        for one in servers.values():
            one.agent.start()
        for case in cases:
            *parts, name, by_consul, by_quorate = case.split(" | ")
            install(directory, *parts)
            expected = {"consul": by_consul == "ok", "quorate": by_quorate == "ok"}
            for program, one in servers.items():
                works = one.reloads() and one.answers(programs[program], name)
                found.append((f"{program} {'accepts' if works else 'refuses'}: {case}", works == expected[program]))
            if all(expected.values()):
                for program, other in (("consul", "quorate"), ("quorate", "consul")):
                    found.append((f"{program} asks {other}: {case}", servers[other].answers(programs[program], name)))
    finally:
        for one in servers.values():
            one.agent.stop()
    return found
