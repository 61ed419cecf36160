"""Who may open a stream, and gRPC programs without a proxy."""

import os
import queue

import grpc
from applications import LOOPBACK, grpc_name, serve
from envoy.config.core.v3.base_pb2 import Node
from envoy.service.discovery.v3.discovery_pb2 import (
    DeltaDiscoveryRequest,
    DeltaDiscoveryResponse,
    DiscoveryRequest,
    DiscoveryResponse,
)
from grpc import StatusCode
from lib.checks import SECONDS_MAX, same
from lib.sidecars import until
from stage import becomes, text

ADS = "/envoy.service.discovery.v3.AggregatedDiscoveryService/"
LISTENER = "type.googleapis.com/envoy.config.listener.v3.Listener"
SECRET = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret"


def call(stage, token, *requests, method="DeltaAggregatedResources"):
    """The responses to some requests, on a stream that stays open."""
    waiting = queue.SimpleQueue()
    for request in requests:
        waiting.put(request if isinstance(request, bytes) else request.SerializeToString())
    channel = grpc.insecure_channel(f"{LOOPBACK}:{stage.grpc_port}", [("grpc.use_local_subchannel_pool", 1)])
    response = DeltaDiscoveryResponse if method.startswith("Delta") else DiscoveryResponse
    stream = channel.stream_stream(ADS + method, response_deserializer=response.FromString)
    responses = stream(iter(waiting.get, None), metadata=[("x-consul-token", token)], timeout=SECONDS_MAX)
    responses.add_done_callback(lambda _: waiting.put(None))
    responses.channel = channel
    responses.send = lambda request: waiting.put(request.SerializeToString())
    return responses


def secrets(proxy, *names, **metadata):
    node = Node(id=proxy)
    node.metadata.update(metadata)
    return DeltaDiscoveryRequest(node=node, type_url=SECRET, resource_names_subscribe=names)


def ending(responses):
    try:
        return next(responses)
    except grpc.RpcError as error:
        return error.code()


def a_stream_needs_the_token_of_its_service(stage):
    proxy = stage.add("safe").id
    request = secrets(proxy, "leaf.safe", "leaf.other")
    tokens = ["", "11111111-1111-4111-8111-111111111111", stage.token("other")]
    same([ending(call(stage, it, request)) for it in tokens], [StatusCode.PERMISSION_DENIED, StatusCode.UNAUTHENTICATED, StatusCode.PERMISSION_DENIED])
    token = stage.api("acl/token", {"ServiceIdentities": [{"ServiceName": "safe"}]})
    responses = call(stage, token["SecretID"], request)
    same([it.name for it in next(responses).resources], ["leaf.safe"])
    same(stage.command("acl", "token", "delete", f"-id={token['AccessorID']}")[0], 0)
    same(ending(responses), StatusCode.UNAUTHENTICATED)
    same([(it["Current"], "listeners are closed" in it["Problems"][0]) for it in stage.api("agent/envoys") if it["Service"] == "safe"], [(False, True)])

    token = stage.api("acl/token", {"ServiceIdentities": [{"ServiceName": "late"}]})
    responses = call(stage, token["SecretID"], secrets("late-sidecar-proxy", "roots"))
    becomes("it waits", lambda: [it["Problems"] for it in stage.api("agent/envoys") if not it["Service"]], [["it is not registered with this agent"]])
    stage.add("late")
    same([it.name for it in next(responses).resources], ["roots"])
    stage.api(f"acl/token/{token['AccessorID']}", token | {"ServiceIdentities": [{"ServiceName": "other"}]})
    same(ending(responses), StatusCode.PERMISSION_DENIED)

    token = stage.api("acl/token", {"ServiceIdentities": [{"ServiceName": "never"}]})
    responses = call(stage, token["SecretID"], secrets("never-sidecar-proxy", "roots"))
    until("it waits", lambda: [it for it in stage.api("agent/envoys") if not it["Service"]])
    same(stage.command("acl", "token", "delete", f"-id={token['AccessorID']}")[0], 0)
    same(ending(responses), StatusCode.UNAUTHENTICATED)


def what_is_too_large_or_not_served_is_refused(stage):
    proxy, token = stage.add("strict").id, stage.token("strict")
    stage.api("agent/service/register", {"Name": "door", "Kind": "api-gateway", "Port": 1})
    for request, code in [
        (secrets(proxy, "a" * (2 << 20)), StatusCode.RESOURCE_EXHAUSTED),
        (secrets(proxy, *map(str, range(20_000))), StatusCode.RESOURCE_EXHAUSTED),
        (b"\xff", StatusCode.INVALID_ARGUMENT),
        (secrets(""), StatusCode.INVALID_ARGUMENT),
        (secrets("door"), StatusCode.UNIMPLEMENTED),
        (secrets(proxy, node_name="a"), StatusCode.UNIMPLEMENTED),
        (DeltaDiscoveryRequest(node=Node(id=proxy), type_url="other"), StatusCode.UNIMPLEMENTED),
    ]:
        same(ending(call(stage, token, request)), code)
    same(ending(call(stage, token, b"", method="Other")), StatusCode.UNIMPLEMENTED)
    same(ending(call(stage, "", b"\x12\x06\x0a\x01a\x12\x01a\x1a\x01a", method="StreamAggregatedResources")), StatusCode.PERMISSION_DENIED)


def a_grpc_program_needs_no_proxy(stage):
    for name in ["greeter-1", "greeter-2"]:
        service = {"ID": name, "Name": "greeter", "Address": LOOPBACK, "Port": serve("grpc", name), "Tags": [name]}
        stage.api("agent/service/register", service | {"Check": {"CheckID": f"{name}-up", "TTL": "1h", "Status": "passing"}})
    server = {"server_uri": f"{LOOPBACK}:{stage.grpc_port}", "channel_creds": [{"type": "insecure"}]}
    node = {"id": "caller-1", "cluster": "caller", "metadata": {"token": stage.token("caller")}}
    os.environ["GRPC_XDS_BOOTSTRAP_CONFIG"] = text({"xds_servers": [server], "node": node})
    with grpc.insecure_channel("xds:///greeter") as channel:

        def names():
            return {grpc_name(channel) for _ in range(20)}

        becomes("it balances", names, {"greeter-1", "greeter-2"})
        stage.set_health("greeter-1", "critical")
        becomes("it follows health", names, {"greeter-2"})
        stage.set_health("greeter-1", "passing")
        subsets = {"one": {"Filter": '"greeter-1" in Service.Tags'}}
        stage.write("service-resolver", "greeter", DefaultSubset="one", Subsets=subsets)
        becomes("it follows a resolver", names, {"greeter-1"})


def doctor_says(stage, words):
    return any(it["Code"] == "xds-failing" and words in it["Message"] for it in stage.api("operator/doctor")["Findings"])


def the_doctor_notices_clients_that_do_not_take_their_configuration(stage):
    silent = call(stage, stage.token("mute"), secrets(stage.add("mute").id, "roots"))
    next(silent)
    stage.api("agent/service/register", {"Name": "picky", "Address": LOOPBACK, "Port": 1})
    wanted = {"type_url": LISTENER, "resource_names": ["picky"]}
    first = DiscoveryRequest(node=Node(id="picky-1", cluster="picky"), **wanted)
    program = call(stage, stage.token("picky"), first, method="StreamAggregatedResources")
    program.send(DiscoveryRequest(response_nonce=next(program).nonce, error_detail={"message": "no"}, **wanted))
    until("the rejection is found", lambda: doctor_says(stage, "A gRPC program") and doctor_says(stage, "has rejected"))
    program.cancel()
    until("the silence is found", lambda: doctor_says(stage, "does not confirm"))
    silent.cancel()
    until("both are gone", lambda: not doctor_says(stage, "A gRPC program") and not doctor_says(stage, "does not confirm"))


TESTS = [a_stream_needs_the_token_of_its_service, what_is_too_large_or_not_served_is_refused, a_grpc_program_needs_no_proxy]
LONG_TESTS = [the_doctor_notices_clients_that_do_not_take_their_configuration]
