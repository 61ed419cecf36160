"""Stands in for the kubelet: runs a StatefulSet's pods in Docker, whose DNS plays the headless Service."""

import base64
import http.client
import os
import pathlib
import re
import ssl

from lib import tools
from lib.checks import same
from lib.engine import docker

NETWORK, SUBNET = "pods", "10.78.0.{}"


class Pod:
    """One replica. `objects` has what the API server stores, by kind and name."""

    def __init__(self, objects: dict, ordinal: int, directory: pathlib.Path):
        stateful_set = objects["StatefulSet", "quorate"]["spec"]
        self.name, self.address, self.service = f"quorate-{ordinal}", "", stateful_set["serviceName"]
        self.spec = stateful_set["template"]["spec"]
        (self.container,) = self.spec["containers"]
        self.objects = objects
        self.volumes = directory / self.name
        for claim in stateful_set["volumeClaimTemplates"]:
            self._make_volume(claim["metadata"]["name"])
        for volume in self.spec["volumes"]:
            source = volume["configMap"]
            files = {name: text.encode() for name, text in objects["ConfigMap", source["name"]]["data"].items()}
            project(self._make_volume(volume["name"]), files, source["defaultMode"])

    def _make_volume(self, name: str) -> pathlib.Path:
        path = self.volumes / name
        path.mkdir(parents=True)
        os.chown(path, 0, self.spec["securityContext"]["fsGroup"])
        path.chmod(0o2775)
        return path

    def _value_of(self, variable: dict) -> str | None:
        match variable:
            case {"valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}:
                return self.address
            case {"valueFrom": {"secretKeyRef": {"name": name, "optional": True}}} if ("Secret", name) not in self.objects:
                return None
            case {"valueFrom": {"secretKeyRef": {"name": name, "key": key}}}:
                return base64.b64decode(self.objects["Secret", name]["data"][key]).decode()
        return variable["value"]

    def start(self, host_number: int) -> None:
        self.address = SUBNET.format(host_number)
        user = self.spec["securityContext"]
        variables = {each["name"]: value for each in self.container["env"] if (value := self._value_of(each)) is not None}
        options = [f"--name={self.name}", f"--hostname={self.name}", f"--user={user['runAsUser']}:{user['runAsGroup']}"]
        options += [f"--network={NETWORK}", f"--ip={self.address}", f"--network-alias={self.service}"]
        options += ["--read-only", "--cap-drop=ALL", "--security-opt=no-new-privileges"]
        options += [f"--env={name}={value}" for name, value in variables.items()]
        for mount in self.container["volumeMounts"]:
            access = "ro" if mount.get("readOnly") else "rw"
            options.append(f"--volume={self.volumes / mount['name']}:{mount['mountPath']}:{access}")
        arguments = [re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], word) for word in self.container["args"]]
        tools.run("docker", "run", "--detach", *options, "quorate", *arguments)

    def stop(self) -> None:
        tools.run("docker", "exec", self.name, *self.container["lifecycle"]["preStop"]["exec"]["command"])
        docker("stop", "-t", str(self.spec["terminationGracePeriodSeconds"]), self.name)
        same(docker("wait", self.name).stdout, b"0\n")
        self.kill()

    def kill(self) -> None:
        docker("rm", "--force", self.name, check=False)

    def passes(self, kind: str) -> bool:
        """Runs a probe. Like the kubelet, it has no token and verifies no certificate."""
        probe = self.container[f"{kind}Probe"]
        same(probe["httpGet"]["scheme"], "HTTPS")
        (port,) = (each["containerPort"] for each in self.container["ports"] if each["name"] == probe["httpGet"]["port"])
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPSConnection(self.address, port, timeout=probe["timeoutSeconds"], context=context)
        try:
            connection.request("GET", probe["httpGet"]["path"])
            return connection.getresponse().status == 200
        finally:
            connection.close()


def project(volume: pathlib.Path, files: dict[str, bytes], mode: int) -> None:
    """Lays out files as the kubelet does, behind two symbolic links."""
    (volume / "..version").mkdir()
    (volume / "..data").symlink_to("..version")
    for name, content in files.items():
        (volume / name).symlink_to(f"..data/{name}")
        (volume / name).write_bytes(content)
        (volume / name).chmod(mode)
