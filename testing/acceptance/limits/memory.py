"""The memory that callers without a valid token can take."""

import contextlib
import socket

from lib.checks import SECONDS_MAX, same
from rates import ACL, ROOT
from stage import staged, until

VALUE_BYTES = 1 << 20
# Together they offer 720 MiB, and the server holds at most 512.
ADDRESSES = [f"127.0.0.{number}" for number in range(1, 7)]
UPLOADS_PER_ADDRESS = 120


def stalled_upload(agent, address, token):
    """A connection that has sent all of a write except its last byte."""
    connection = socket.create_connection(("127.0.0.1", agent.http_port), SECONDS_MAX, (address, 0))
    head = f"PUT /v1/kv/a?token={token} HTTP/1.1\r\nHost: x\r\nContent-Length: {VALUE_BYTES}\r\n\r\n"
    connection.sendall(head.encode() + bytes(VALUE_BYTES - 1))
    return connection


@staged
def stalled_uploads_without_a_valid_token_leave_room_for_others(stage):
    config = f"{ACL}limits {{ kv_max_value_size = {VALUE_BYTES} }}"
    server, client = stage.start(config), stage.start(config, "client")
    value, as_root = bytes(VALUE_BYTES), [("X-Consul-Token", ROOT)]
    for agent in [server, client]:
        with contextlib.ExitStack() as uploads:
            for address, token in zip(ADDRESSES, ["", "anonymous", "unknown"] * 2):
                for _ in range(UPLOADS_PER_ADDRESS):
                    uploads.enter_context(stalled_upload(agent, address, token))
            until("such uploads are refused", lambda agent=agent: agent.ask("PUT", "/v1/kv/a", value).status == 429)
            same(agent.ask("PUT", "/v1/kv/a", value, as_root).status, 200)
            same(agent.ask("GET", "/v1/kv/a?raw", None, as_root).body == value, True)
            agent.logs("callers without a valid token hold all the memory that they may")
        until("the memory is released", lambda agent=agent: agent.ask("PUT", "/v1/kv/a", value).status == 403)


TESTS = [stalled_uploads_without_a_valid_token_leave_room_for_others]
