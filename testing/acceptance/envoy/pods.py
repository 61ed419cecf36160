"""A stage on a network, where an application and its sidecar can have a namespace of their own."""

import contextlib
import ctypes
import functools
import os

from applications import LOOPBACK, serve
from lib import dns, network, tools
from lib.checks import SECONDS_MAX, call, same
from lib.sidecars import SETTINGS, until
from server import DIE_WITH_PARENT, IS_CONSUL, IS_MIXED, free_port
from stage import Envoy, Stage, staged

# The agent's address, and that of everything that has no pod.
HOST = network.OWN_ADDRESS
PROXY_UID = 5995
# The capability lets a user run programs from a directory that only root may enter.
READS_ALL_FILES = ["--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]
AS_PROXY = ["setpriv", f"--reuid={PROXY_UID}", *READS_ALL_FILES, "--"]
VIRTUAL_RANGE = "240.0.0.0/4"
# Redirected queries keep their port.
DNS_PORT = 53
READS = 'service_prefix "" { policy = "read" }\nnode_prefix "" { policy = "read" }\n'
switch = functools.cache(network.Network)


def join_namespace(file):
    same(ctypes.CDLL(None).setns(file.fileno(), 0), 0)


class Pod:
    """A network namespace, with a name of up to 9 letters. Sockets that are opened inside `with pod` belong to it."""

    def __init__(self, name):
        self.host = switch().add_host(name)
        self.address, self.envoy, self.port = self.host.address, None, 0
        # Without the rule, Envoy would wait 5 s for each virtual IP that it doesn't know.
        self.host.configure(f"route add default via {HOST}", f"rule add uidrange {PROXY_UID}-{PROXY_UID} to {VIRTUAL_RANGE} unreachable")

    def __enter__(self):
        with contextlib.ExitStack() as stack, open(f"/run/netns/{self.host.name}") as own:
            stack.callback(join_namespace, stack.enter_context(open("/proc/thread-self/ns/net")))
            join_namespace(own)
            self._way_back = stack.pop_all()

    def __exit__(self, *_):
        self._way_back.close()

    def call(self, function, *arguments, **options):
        with self:
            return function(*arguments, **options)


class NetworkedStage(Stage):
    def __init__(self, directory, settings, server_settings="", **options):
        switch()
        super().__init__(directory, settings, **options)
        if server_settings:
            [*self.agent.others, self.agent][0]._command.append(f"-hcl={server_settings}")
        for agent in [self.agent, *self.agent.others]:
            agent._command = [it.replace(LOOPBACK, HOST) if it.startswith(("-bind", "-retry-join")) else it for it in agent._command]
        both = f'"{LOOPBACK} {HOST}"'
        self.agent._command.append(f"-hcl=addresses {{ http = {both} grpc = {both} dns = {both} }}")

    def serve_dns(self):
        self.agent._command[self.agent._command.index(f"-dns-port={self.agent.dns_port}")] = f"-dns-port={DNS_PORT}"

    def resolve(self, name, server=LOOPBACK):
        answer = dns.read(dns.ask_udp(DNS_PORT, dns.question(name), SECONDS_MAX, server))
        return [record.data for record in answer.answer]

    def virtual(self, name):
        """The virtual IP of a service, as soon as it has one."""
        [address] = until(f"{name} has a virtual IP", lambda: self.resolve(f"{name}.virtual.consul"))
        return address

    def by_agent(self, right, consul):
        """The expected value, where Consul's agent has a known defect."""
        return consul if self.has_consul_agent else right

    @functools.cached_property
    def trust_domain(self):
        return self.api("connect/ca/roots")["TrustDomain"]

    def sni(self, service, datacenter="dc1"):
        return f"{service}.default.{datacenter}.internal.{self.trust_domain}"

    def token_with(self, rules):
        policy = self.api("acl/policy", {"Name": os.urandom(8).hex(), "Rules": rules})
        return self.api("acl/token", {"Policies": [{"ID": policy["ID"]}]})["SecretID"]

    def gateway_token(self, *writable):
        return self.token_with(READS + "".join(f'service "{name}" {{ policy = "write" }}\n' for name in writable))

    def gateway(self, kind, name, token, **options):
        """Starts a gateway that is healthy immediately."""
        envoy = Envoy(name, free_port(), free_port(), {})
        service = {"Kind": f"{kind}-gateway", "Name": name, "Address": HOST, "Port": envoy.port}
        service["Check"] = {"CheckID": f"{name}-up", "TTL": "1h", "Status": "passing"}
        # Consul's agent reads a proxy's data with the token that registered it.
        call(self.agent.http_port, "agent/service/register", service, token)
        return self.launch(envoy, token, f"-grpc-addr={LOOPBACK}:{self.grpc_port}", f"-gateway={kind}", f"-service={name}", **options)

    def registering_gateway(self, kind, name, token, *flags):
        """Starts a gateway that registers itself. Its check takes up to 20 s to pass."""
        envoy = Envoy(name, free_port(), free_port(), {})
        own = [f"-gateway={kind}", "-register", f"-service={name}", f"-address={HOST}:{envoy.port}", *flags]
        return self.launch(envoy, token, f"-grpc-addr={LOOPBACK}:{self.grpc_port}", *own)

    def external(self, name, protocol="tcp", instance="", address=LOOPBACK, **fields):
        """Registers an application that has no agent and no sidecar. It speaks HTTP, whatever the mesh takes it for."""
        self.write("service-defaults", name, Protocol=protocol)
        instance = instance or name
        service = {"ID": instance, "Service": name, "Address": address, "Port": fields.get("Port") or serve("http", instance)}
        self.api("catalog/register", {"Node": "outside", "Address": LOOPBACK, "Service": service | fields})

    def add_pod(self, name, protocol="tcp", proxy=None, fields=lambda _: {}, **options):
        """Registers a service in transparent mode. Its application listens only on the pod's loopback."""
        pod = Pod(name)
        pod.port = pod.call(serve, protocol, name)
        proxy = {"Mode": "transparent"} | (proxy or {})
        pod.envoy = self.add(name, protocol, proxy=proxy, Address=pod.address, Port=pod.port, **fields(pod), **options)
        pod.envoy.admin = pod.address, pod.envoy.admin
        return pod

    def start_pod(self, pod, *flags):
        """Redirects the pod's traffic, and starts its Envoy."""
        token, agent = self.token(pod.host.name), f"{HOST}:{self.agent.http_port}"
        own = [f"-proxy-id={pod.envoy.id}", f"-proxy-uid={PROXY_UID}", f"-exclude-inbound-port={pod.envoy.admin[1]}", *flags]
        variables = os.environ | {"CONSUL_HTTP_ADDR": agent, "CONSUL_HTTP_TOKEN": token, "PATH": f"{os.environ['PATH']}:/usr/sbin"}
        tools.run(*pod.host.command(self.program, "connect", "redirect-traffic", *own), env=variables)
        # A change of the user cancels the signal for the parent's death.
        prefix = pod.host.command(*AS_PROXY, *DIE_WITH_PARENT)
        self.launch(pod.envoy, token, f"-grpc-addr={HOST}:{self.grpc_port}", prefix=prefix, CONSUL_HTTP_ADDR=agent).wait()
        return pod

    def pod(self, name, *arguments, **options):
        return self.start_pod(self.add_pod(name, *arguments, **options))


class StageWithDns(NetworkedStage):
    def start(self):
        self.serve_dns()
        super().start()
        self.api("agent/token/default", {"Token": self.token_with(READS)})


def networked(settings=SETTINGS, kind=StageWithDns, **options):
    """A running stage, with the agents that SERVER and CONSUL_AGENTS choose."""
    return staged(settings, kind, **({"is_consul": IS_CONSUL, "place": "client" if IS_MIXED else None} | options))
