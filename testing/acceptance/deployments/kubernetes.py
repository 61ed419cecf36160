"""The manual's commands install the manifests in a real API server. Then their pods are restarted, moved and wiped."""

import base64
import json
import os
import pathlib
import re
import secrets
import shutil
import textwrap

import prometheus
from lib import tools
from lib.checks import same
from lib.engine import docker
from lib.monitored import MONITORING, eventually
from pods import NETWORK, SUBNET, Pod
from processes import background

CHECKOUT = MONITORING.parents[1]
MANUAL = CHECKOUT / "docs/operating"
_, INSTALL, FOR_APPLICATIONS = re.findall(r"(?s)```sh\n(.*?)```", (MANUAL / "containers.md").read_text())


def api_server_flags(directory: pathlib.Path) -> list[str]:
    """Makes an API server's credentials, and points kubectl at it."""
    token, key = secrets.token_hex(), directory / "accounts.key"
    tools.run("openssl", "genrsa", "-out", key, "2048")
    (directory / "users.csv").write_text(f"{token},admin,admin,system:masters\n")
    cluster = {"server": "https://127.0.0.1:6443", "certificate-authority": "apiserver.crt"}
    configuration = {
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }
    (directory / "kubeconfig").write_text(json.dumps(configuration))
    os.environ.update(KUBECONFIG=f"{directory}/kubeconfig", KUBECACHEDIR=f"{directory}/cache")
    flags = ["--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1", f"--advertise-address={SUBNET.format(1)}"]
    flags += [f"--cert-dir={directory}", f"--token-auth-file={directory}/users.csv", "--service-account-issuer=test"]
    return [*flags, f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}"]


def install(directory: pathlib.Path) -> dict:
    """Follows the manual, and returns the stored objects by kind and name."""
    with background("etcd", f"--data-dir={directory}/etcd"), background("kube-apiserver", *api_server_flags(directory)):
        eventually(lambda: tools.run("kubectl", "get", "namespace", "default"))
        tools.run("bash", "-euo", "pipefail", "-c", INSTALL, cwd=directory, env=os.environ | {"CHECKOUT": str(CHECKOUT)})
        kubectl = ("kubectl", "--namespace=quorate", "--warnings-as-errors")
        items = json.loads(tools.run(*kubectl, "get", "statefulset,service,configmap,secret,pdb", "-o", "json"))["items"]
        objects = {(item["kind"], item["metadata"]["name"]): item for item in items}
        # Pod security is enforced only on pods, and no controller runs here to make them.
        spec = objects["StatefulSet", "quorate"]["spec"]["template"]["spec"]
        volumes = [*spec["volumes"], {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "quorate-0"}, "spec": spec | {"volumes": volumes}}
        tools.run(*kubectl, "create", "serviceaccount", "default")
        tools.run(*kubectl, "create", "-f", "-", input=json.dumps(pod))
        return objects


def check_references(objects: dict) -> None:
    """What the API server does not check, and the stand-in for the kubelet takes for granted."""
    spec = objects["StatefulSet", "quorate"]["spec"]
    headless = objects["Service", spec["serviceName"]]["spec"]
    same((headless["clusterIP"], headless["publishNotReadyAddresses"], spec["podManagementPolicy"]), ("None", True, "Parallel"))
    same(objects["PodDisruptionBudget", "quorate"]["spec"]["selector"], spec["selector"])
    ports = {(port["name"], port["protocol"]) for port in spec["template"]["spec"]["containers"][0]["ports"]}
    for service in (headless, objects["Service", "quorate"]["spec"]):
        same(service["selector"], spec["selector"]["matchLabels"])
        same({(port["targetPort"], port["protocol"]) for port in service["ports"]} - ports, set())


class Cluster:
    """The pods, and what happens to them."""

    def __init__(self, objects: dict, directory: pathlib.Path):
        self.objects, self.directory = objects, directory
        self.token = re.search("CONSUL_HTTP_TOKEN=(.*)", (directory / "secrets.env").read_text())[1]
        self.pods = [Pod(objects, each, directory) for each in range(objects["StatefulSet", "quorate"]["spec"]["replicas"])]

    def shell(self, script: str) -> str:
        """Runs commands as an application would, but with the management token."""
        variables = {
            "CONSUL_HTTP_ADDR": f"https://{self.pods[0].address}:8501",
            "CONSUL_CACERT": "quorate-ca.pem",
            "CONSUL_TLS_SERVER_NAME": "quorate.quorate.svc",
            "CONSUL_HTTP_TOKEN": self.token,
        }
        return tools.run("bash", "-ec", script, cwd=self.directory, env=os.environ | variables)

    def is_whole(self) -> None:
        addresses = sorted(pod.address for pod in self.pods)
        for pod in self.pods:
            assert pod.passes("startup") and pod.passes("readiness"), pod.name
            same(sorted(tools.run("dig", f"@{pod.address}", "-p8600", "+short", "consul.service.consul").split()), addresses)
        peers = re.findall(r"(\S+):8300 +\w+ +(\w+)", self.shell("quorate operator raft list-peers"))
        same(sorted(peers), [(address, "true") for address in addresses])
        same(self.shell("quorate kv put other 1 >&2; quorate kv get -stale kept"), "yes\n")

    def forms(self) -> None:
        for number, pod in enumerate(self.pods, 10):
            pod.start(number)
        eventually(lambda: same([pod.name for pod in self.pods if not pod.passes("readiness")], []))
        # This stands in for the forwarded port.
        forwarded = 'quorate() { docker exec --env CONSUL_HTTP_TOKEN quorate-0 quorate "$@"; }\n'
        tools.run("bash", "-ec", forwarded + FOR_APPLICATIONS, cwd=self.directory)
        self.shell("quorate kv put kept yes; quorate kv put -token-file=web.token web/a 1")
        refusal = docker("exec", "quorate-0", "quorate", "kv", "put", "kept", "no", check=False, text=True).stderr
        assert "403" in refusal, refusal

    def takes_a_backup_and_restores_it(self) -> None:
        self.shell("quorate snapshot save backup; quorate kv delete kept; quorate snapshot restore backup")

    def is_scraped(self) -> None:
        self.shell("""quorate acl policy create -name=metrics -rules='agent_prefix "" { policy = "read" }'
            uuidgen > quorate.token; quorate acl token create -secret=$(cat quorate.token) -policy-name=metrics""")
        (job,) = re.findall(r"(?s)```yaml\n(.*?)dns_sd_configs", (MANUAL / "monitoring.md").read_text())
        targets = [f"{pod.address}:8501" for pod in self.pods]
        configuration = re.sub("targets: .*", f"targets: {targets}", (MONITORING / "prometheus.yml").read_text())
        with prometheus.scraping(configuration + textwrap.indent(job, "    "), self.directory):
            eventually(lambda: same(len(prometheus.query("consul_autopilot_healthy == 1")), 3))

    def rolls_to_new_addresses(self) -> None:
        for number, pod in enumerate(reversed(self.pods), 20):
            pod.stop()
            other = self.pods[self.pods.index(pod) - 1]
            self.shell(f"quorate kv put -http-addr=https://{other.address}:8501 other 2")
            pod.start(number)
            eventually(lambda: same([each.name for each in self.pods if not each.passes("readiness")], []))

    def returns_at_new_addresses(self) -> None:
        survivor, *others = self.pods
        for pod in others:
            pod.kill()
        eventually(lambda: same((survivor.passes("readiness"), survivor.passes("liveness")), (False, True)))
        survivor.kill()
        for number, pod in enumerate(self.pods, 30):
            pod.start(number)

    def returns_at_each_others_addresses(self) -> None:
        for pod in self.pods:
            pod.kill()
        for number, pod in zip((31, 32, 30), self.pods, strict=True):
            pod.start(number)

    def replaces_a_lost_volume(self) -> None:
        self.pods[0].kill()
        shutil.rmtree(self.pods[0].volumes / "data/quorate")
        create = f"quorate cluster token create -http-addr=https://{self.pods[1].address}:8501 -server -quiet"
        eventually(lambda: self.shell(f"{create} >join.token"))
        token = base64.b64encode((self.directory / "join.token").read_bytes().strip())
        self.objects["Secret", "quorate-replacement"] = {"data": {"token": token}}
        self.pods[0].start(40)


def the_manifests_make_a_cluster_that_survives_its_pods(directory: pathlib.Path) -> None:
    directory /= "kubernetes"
    directory.mkdir()
    tools.run("docker", "network", "create", f"--subnet={SUBNET.format(0)}/24", NETWORK)
    objects = install(directory)
    check_references(objects)
    cluster = Cluster(objects, directory)
    steps = [cluster.forms, cluster.takes_a_backup_and_restores_it, cluster.is_scraped, cluster.rolls_to_new_addresses]
    steps += [cluster.returns_at_new_addresses, cluster.returns_at_each_others_addresses, cluster.replaces_a_lost_volume]
    try:
        for step in steps:
            step()
            eventually(cluster.is_whole)
            print(f"  it {step.__name__.replace('_', ' ')}", flush=True)
    except Exception:
        for pod in cluster.pods:
            log = docker("logs", "--tail=30", pod.name, check=False, text=True)
            print(pod.name, log.stdout, log.stderr, sep="\n")
        raise
    finally:
        for pod in cluster.pods:
            pod.kill()


TESTS = [the_manifests_make_a_cluster_that_survives_its_pods]
