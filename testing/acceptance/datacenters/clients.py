"""Clients that go on while something else happens."""

import concurrent.futures
import contextlib
import http.client
import threading
from collections.abc import Callable, Iterator

from lib.agents import HTTP_PORT
from node import Node
from story import SECONDS_MAX, T


@contextlib.contextmanager
def repeating(*calls: Callable[[], T]) -> Iterator[list[T]]:
    """Repeats each call in its own thread, and collects the results. An exception is raised at the end."""
    results: list[T] = []
    stop = threading.Event()

    def repeat(call: Callable[[], T]) -> None:
        while not stop.is_set():
            results.append(call())

    with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
        threads = [pool.submit(repeat, call) for call in calls]
        try:
            yield results
        finally:
            stop.set()
            for thread in threads:
                thread.result()


def send_all(agent: Node, paths: list[str]) -> list[http.client.HTTPConnection]:
    """Sends a GET for each path at the same time, and returns the connections without reading the answers."""
    connections = [http.client.HTTPConnection(agent.address, HTTP_PORT, timeout=SECONDS_MAX) for _ in paths]
    for connection in connections:
        connection.connect()
    for connection, path in zip(connections, paths):
        connection.request("GET", f"/v1/{path}")
    return connections


def blocking(agent: Node, path: str) -> str:
    """The path of a query that waits until the answer to this one changes."""
    return f"{path}&index={agent.ask('GET', path).header('X-Consul-Index')}"
