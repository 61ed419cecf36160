"""Sidecars with a token each share their queries, and what happens to one token has no effect on the others."""

import contextlib
import queue
import threading

import grpc
from applications import LOOPBACK
from envoy.config.core.v3.base_pb2 import Node
from envoy.config.endpoint.v3.endpoint_pb2 import ClusterLoadAssignment
from envoy.service.discovery.v3.discovery_pb2 import DeltaDiscoveryRequest, DeltaDiscoveryResponse
from lib.checks import same
from lib.sidecars import SETTINGS, until
from stage import becomes, staged
from streams import ADS

ENDPOINTS = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"
UPSTREAMS = ["db", *(f"idle-{number}" for number in range(7))]
NODES = 'node_prefix "" { policy = "read" }\n'
SERVICES = 'service_prefix "" { policy = "read" }\n'


class Sidecar:
    """Stands in for an Envoy, and records the number of endpoints of `db` in each response."""

    def __init__(self, stage, name, rules):
        self.stage, self.name, self.counts = stage, name, []
        self.policy = stage.api("acl/policy", {"Name": name, "Rules": self._own(rules)})
        self.token = stage.api("acl/token", {"Policies": [{"Name": name}]})
        self.envoy = stage.add(name, upstreams=UPSTREAMS)

    def _own(self, rules):
        return rules + f'service "{self.name}" {{ policy = "write" }}'

    def connect(self):
        cluster = f"db.default.dc1.internal.{self.stage.api('connect/ca/roots')['TrustDomain']}"
        requests = queue.SimpleQueue()
        requests.put(DeltaDiscoveryRequest(node=Node(id=self.envoy.id), type_url=ENDPOINTS, resource_names_subscribe=[cluster]))
        self.channel = grpc.insecure_channel(f"{LOOPBACK}:{self.stage.grpc_port}", [("grpc.use_local_subchannel_pool", 1)])
        stream = self.channel.stream_stream(ADS + "DeltaAggregatedResources", DeltaDiscoveryRequest.SerializeToString, DeltaDiscoveryResponse.FromString)
        responses = stream(iter(requests.get, None), metadata=[("x-consul-token", self.token["SecretID"])])
        responses.add_done_callback(lambda _: requests.put(None))
        threading.Thread(target=self._record, args=[responses, requests], daemon=True).start()

    def _record(self, responses, requests):
        with contextlib.suppress(grpc.RpcError):
            for response in responses:
                [group] = ClusterLoadAssignment.FromString(response.resources[0].resource.value).endpoints
                self.counts.append(len(group.lb_endpoints))
                requests.put(DeltaDiscoveryRequest(type_url=ENDPOINTS, response_nonce=response.nonce))

    def restrict(self, rules):
        self.stage.api(f"acl/policy/{self.policy['ID']}", self.policy | {"Rules": self._own(rules)})

    def has(self, count):
        becomes(f"{self.name} has {count} endpoints", lambda: self.counts[-1:], [count])


def blocking_queries(stage):
    return next(it["Value"] for it in stage.api("agent/metrics")["Gauges"] if it["Name"].endswith("rpc.queries_blocking"))


def tokens_share_queries_and_not_their_fate():
    with staged(SETTINGS.replace("acl {", 'acl { token_ttl = "2s"'), place="client") as stage:
        # Queries use the token of the first stream, and then that of the newest. So all but two of these have their turn.
        sidecars = [Sidecar(stage, name, NODES + SERVICES) for name in ["blind", "last", "bystander", "gone", "deleted", "picky"]]
        blind, last, bystander, gone, deleted, picky = sidecars
        narrow = Sidecar(stage, "narrow", SERVICES)
        stage.add("db", instance="db-1")
        until("db is known", lambda: stage.api("health/connect/db"))
        before = blocking_queries(stage)
        for sidecar in sidecars:
            sidecar.connect()
            sidecar.has(1)
        # One set for the upstreams and a few for each sidecar. Otherwise there would be a set for each.
        of_upstreams = 2 * len(UPSTREAMS)
        until("they wait", lambda: blocking_queries(stage) - before >= of_upstreams)
        assert blocking_queries(stage) - before < 4 * of_upstreams, blocking_queries(stage) - before
        narrow.connect()
        narrow.has(0)

        def add(count):
            stage.add("db", instance=f"db-{count}")
            last.has(count)

        blind.restrict(NODES)
        until("it lacks its upstreams", lambda: stage.status(blind.envoy)["Problems"])
        add(2)
        # This hides nothing that exists now, but it will hide the next instance.
        picky.restrict(NODES + SERVICES + 'service "late-sidecar-proxy" { policy = "deny" }\n')
        late = {"Kind": "connect-proxy", "Name": "late-sidecar-proxy", "Address": LOOPBACK, "Port": 1, "Proxy": {"DestinationServiceName": "db"}}
        stage.api("agent/service/register", late)
        last.has(3)
        picky.channel.close()
        same(stage.command("acl", "token", "delete", f"-id={deleted.token['AccessorID']}")[0], 0)
        until("it is reported", lambda: stage.status(deleted.envoy)["Problems"])
        bystander.restrict(SERVICES)
        bystander.has(0)
        add(4)
        gone.channel.close()
        bystander.restrict(NODES + SERVICES)
        bystander.has(4)
        add(5)
        same(last.counts, [1, 2, 3, 4, 5])
        same([max(it.counts) for it in [narrow, blind, picky, deleted]], [0, 1, 2, 3])

        # The server refuses the intentions, although the token may still write its service.
        stage.api(f"acl/policy/{last.policy['ID']}", last.policy | {"Rules": 'service "last" { policy = "write" intentions = "deny" }'})
        until("it is reported", lambda: "listeners are closed" in str(stage.status(last.envoy)))


TESTS = [tokens_share_queries_and_not_their_fate]
