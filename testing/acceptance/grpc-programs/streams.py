"""Many streams on one connection."""

import asyncio

import grpc
from lib.checks import SECONDS_MAX, same
from lib.sidecars import LOOPBACK
from stage import Stage

ADS = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources"
STREAMS_MAX = 256


def field(number: int, content: bytes) -> bytes:
    """A field of protobuf, with less than 128 bytes."""
    return bytes([number << 3 | 2, len(content)]) + content


NODE = field(1, b"caller-2") + field(2, b"caller")
REQUEST = field(2, NODE) + field(3, b"wanted") + field(4, b"type.googleapis.com/envoy.config.listener.v3.Listener")


async def fill(port: int, token: str) -> None:
    async with grpc.aio.insecure_channel(f"{LOOPBACK}:{port}") as channel:
        streams = []

        async def subscribe(token: str) -> grpc.StatusCode:
            stream = channel.stream_stream(ADS)(metadata=[("x-consul-token", token)], timeout=SECONDS_MAX)
            try:
                await stream.write(REQUEST)
                assert b"wanted" in await stream.read()
            except (grpc.aio.AioRpcError, asyncio.InvalidStateError):
                return await stream.code()
            streams.append(stream)
            return grpc.StatusCode.OK

        same(await subscribe(token), grpc.StatusCode.OK)
        # Each stream needs a token of its own.
        same(await subscribe(""), grpc.StatusCode.PERMISSION_DENIED)
        for _ in range(STREAMS_MAX - 1):
            same(await subscribe(token), grpc.StatusCode.OK)
        # It sends no request: if that came after the refusal, grpc.aio would report its own error instead.
        refused = channel.stream_stream(ADS)(metadata=[("x-consul-token", token)], timeout=SECONDS_MAX)
        same(await refused.code(), grpc.StatusCode.RESOURCE_EXHAUSTED)
        same([stream for stream in streams if stream.done()], [])
        streams[0].cancel()
        give_up = asyncio.get_running_loop().time() + SECONDS_MAX
        while await subscribe(token) != grpc.StatusCode.OK:
            assert asyncio.get_running_loop().time() < give_up, "a stream that has ended still counts"


def a_stream_too_many_gets_an_error(stage: Stage) -> None:
    asyncio.run(fill(stage.grpc_port, stage.token("caller")))


TESTS = [a_stream_too_many_gets_an_error]
