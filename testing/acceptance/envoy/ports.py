"""The agent's ports for gRPC, and the command that finds them."""

import json
import pathlib
import sys
import tempfile

from applications import LOOPBACK, is_open
from lib import tools
from lib.checks import same
from lib.sidecars import MANAGEMENT, SETTINGS, until
from server import ACCEPTANCE, QUORATE_BIN, free_port
from stage import ENVOY_BIN, staged

sys.path.append(str(ACCEPTANCE / "connect"))

from guide import follow


def tls_is_served_and_demanded():
    with tempfile.TemporaryDirectory(prefix="acceptance-") as name:
        for words in [("ca", "create"), ("cert", "create", "-server"), ("cert", "create", "-cli")]:
            tools.run(QUORATE_BIN, "tls", *words, cwd=name)
        ca, own, client = (f"{name}/{it}" for it in ["consul-agent-ca.pem", "dc1-server-consul-0", "dc1-cli-consul-0"])
        files = f'ca_file = "{ca}" cert_file = "{own}.pem" key_file = "{own}-key.pem"'
        port, path = free_port(), pathlib.Path(name, "grpc.sock")
        settings = f'{SETTINGS} tls {{ grpc {{ {files} verify_incoming = true }} }} addresses {{ grpc = "{LOOPBACK} unix://{path}" }}'
        certified = (f"-grpc-ca-file={ca}", f"-client-cert={client}.pem", f"-client-key={client}-key.pem")

        # As up to Consul 1.13, with one port.
        with staged(settings) as stage:
            stage.launch(stage.add("relayed"), MANAGEMENT, f"-grpc-addr=unix://{path}", *certified).wait()
            stage.launch(stage.add("plain"), MANAGEMENT, f"-grpc-addr=http://{LOOPBACK}:{stage.grpc_port}")
            until("it is refused", lambda: "it must speak TLS" in stage.agent.log_path.read_text())
            same([it["Service"] for it in stage.api("agent/envoys")], ["relayed"])

        with staged(f"{settings} ports {{ grpc_tls = {port} }}") as stage:
            same(stage.api("agent/self")["xDS"]["Ports"], {"Plaintext": stage.grpc_port, "TLS": port})
            stage.intend("plain", "secure")
            stage.launch(stage.add("secure"), MANAGEMENT, *certified, "-tls-server-name=server.dc1.consul")
            plain = stage.launch(stage.add("plain", upstreams=["secure"]), MANAGEMENT, "-omit-deprecated-tags")
            until("both are configured", lambda: is_open(plain.upstreams["secure"]))

            # What Nomad runs.
            words = ["-grpc-addr", "unix://alloc/tmp/consul_grpc.sock", "-http-addr", stage.agent.address, "-admin-bind", "127.0.0.2:19001"]
            words += ["-address", "127.0.0.1:19101", "-proxy-id", plain.id, "-bootstrap", "-token", MANAGEMENT]
            code, output = stage.command("connect", "envoy", *words, CONSUL_HTTP_SSL="false", CONSUL_HTTP_SSL_VERIFY="true")
            same(code, 0)
            [agent] = json.loads(output)["static_resources"]["clusters"][0]["load_assignment"]["endpoints"][0]["lb_endpoints"]
            same(agent["endpoint"]["address"], {"pipe": {"path": "alloc/tmp/consul_grpc.sock"}})


def the_guide_works_as_written():
    follow(ACCEPTANCE.parents[1] / "docs/operating/envoy.md", envoy=ENVOY_BIN)


TESTS = [tls_is_served_and_demanded, the_guide_works_as_written]
