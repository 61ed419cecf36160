"""A gRPC program. For each line of JSON that it reads, it makes some calls, and writes a line with their outcomes.

go/main.go is the same for grpc-go.
"""

import json
import sys
import uuid
from typing import Any

import grpc

SECONDS_MAX = 60


def outcome(call: grpc.Future) -> dict[str, Any]:
    try:
        return {"Code": 0, "Text": call.result().decode()}
    except grpc.RpcError as error:
        return {"Code": error.code().value[0], "Text": error.details()}


def main() -> None:
    channels: dict[str, grpc.Channel] = {}
    held = []
    for line in sys.stdin:
        order = json.loads(line)
        service = order["Service"]
        if service not in channels:
            channels[service] = grpc.insecure_channel(f"xds:///{service}")
        method = channels[service].unary_unary(order["Method"])
        outcomes = []
        for _ in range(order["Count"]):
            call = method.future(uuid.uuid4().bytes, timeout=SECONDS_MAX, metadata=list(order["Headers"].items()))
            if order["Holds"]:
                held.append(call)
            else:
                outcomes.append(outcome(call))
        if order["Closes"]:
            channels.pop(service).close()
        print(json.dumps(outcomes), flush=True)


if __name__ == "__main__":
    main()
