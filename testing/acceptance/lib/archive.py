"""Snapshot archives with content that no server would accept in a write."""

import contextlib
import hashlib
import io
import json
import struct
import tarfile
from typing import Any

from lib.checks import SECONDS_MAX
from lib.wire import Connection

CONFIG_ENTRY = 22


def msgpack(value: Any) -> bytes:
    if value is None or isinstance(value, bool):
        return {None: b"\xc0", False: b"\xc2", True: b"\xc3"}[value]
    if isinstance(value, int):
        return struct.pack(">Bq", 0xD3, value) if value < 0 else struct.pack(">BQ", 0xCF, value)
    if isinstance(value, str):
        return msgpack(value.encode())
    if isinstance(value, bytes):
        return struct.pack(">BH", 0xDA, len(value)) + value
    if isinstance(value, list):
        return struct.pack(">BH", 0xDC, len(value)) + b"".join(map(msgpack, value))
    return struct.pack(">BH", 0xDE, len(value)) + b"".join(msgpack(name) + msgpack(item) for name, item in value.items())


def archive(entries: list[tuple[int, Any]]) -> bytes:
    """An archive with these entries, each after the number of its kind."""
    state = msgpack({"LastIndex": 9}) + b"".join(bytes([kind]) + msgpack(entry) for kind, entry in entries)
    return _pack({"Version": 1, "Index": 9}, state)


def restore_entries(port: int, entries: list[dict[str, Any]], token: str = "", host: str = "127.0.0.1") -> None:
    """Adds config entries to a cluster by a restore, as if Consul or an earlier release had stored them."""
    headers = [("X-Consul-Token", token)] if token else []
    with contextlib.closing(Connection(host, port, SECONDS_MAX)) as connection:
        saved = connection.request("GET", "/v1/snapshot", None, headers)
        with tarfile.open(fileobj=io.BytesIO(saved.body)) as tar:
            meta = json.load(tar.extractfile("meta.json"))
            state = tar.extractfile("state.bin").read()
        for entry in entries:
            stamped = entry | {"CreateIndex": meta["Index"], "ModifyIndex": meta["Index"]}
            state += bytes([CONFIG_ENTRY]) + msgpack(msgpack(entry["Kind"]) + msgpack({"Entry": stamped}))
        answer = connection.request("PUT", "/v1/snapshot", _pack(meta, state), headers)
    assert answer.status == 200, answer.body


def _pack(meta: dict[str, Any], state: bytes) -> bytes:
    files = {"meta.json": json.dumps(meta | {"Size": len(state)}).encode(), "state.bin": state}
    files["SHA256SUMS"] = "".join(f"{hashlib.sha256(data).hexdigest()}  {name}\n" for name, data in files.items()).encode()
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as tar:
        for name, data in files.items():
            head = tarfile.TarInfo(name)
            head.size = len(data)
            tar.addfile(head, io.BytesIO(data))
    return packed.getvalue()
