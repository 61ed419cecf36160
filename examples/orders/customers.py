"""The shop's clients. Each repeats an order until it is acknowledged, and only then counts it."""

import contextlib
import json
import random
import socket
import threading
from collections.abc import Iterator
from typing import Any, NamedTuple

from machine import WAIT_SECONDS_MAX, Failed, wait

NAMES = ["ada", "bob", "cleo", "dan", "eve", "finn"]
PAUSE_SECONDS = 0.1
# Every fifth order is sent twice, as after a double click.
DOUBLE_CLICK_EVERY = 5


class Total(NamedTuple):
    """What was ordered so far."""

    orders: int = 0
    cents: int = 0

    @staticmethod
    def of(totals: dict[str, "Total"]) -> "Total":
        return Total(sum(it.orders for it in totals.values()), sum(it.cents for it in totals.values()))

    def __str__(self) -> str:
        return f"{self.orders} orders, ${self.cents / 100:,.2f}"


class Customers:
    """Knows what each customer has ordered, and on which host its actor last answered."""

    def __init__(self, shop_port: int):
        self.shop = "127.0.0.1", shop_port
        self.totals = {name: Total() for name in NAMES}
        self.homes: dict[str, str] = {}

    @contextlib.contextmanager
    def shopping(self) -> Iterator[None]:
        """All place orders meanwhile. At the end, each finishes the one that is under way."""
        closing = threading.Event()
        threads = [threading.Thread(target=self._shop, args=(name, closing), daemon=True) for name in NAMES]
        for thread in threads:
            thread.start()
        yield
        closing.set()
        for thread in threads:
            thread.join()

    def _shop(self, name: str, closing: threading.Event) -> None:
        while not closing.wait(PAUSE_SECONDS):
            number, quantity, price = self.totals[name].orders + 1, random.randint(1, 5), random.randint(99, 4999)
            order = {"customer": name, "number": number, "quantity": quantity, "price_cents": price}
            self.homes[name] = self.ask({"place": order})
            if number % DOUBLE_CLICK_EVERY == 0:
                self.ask({"place": order})
            self.totals[name] = Total(number, self.totals[name].cents + quantity * price)

    def wait_for_new_orders(self) -> None:
        """Waits for two from each, since the first may have been under way already."""
        before = dict(self.totals)
        wait("every customer has ordered", lambda: all(self.totals[it].orders >= before[it].orders + 2 for it in NAMES))

    def ask(self, request: object) -> Any:
        """Repeats a request until the shop answers it."""

        def attempt() -> Any:
            with socket.create_connection(self.shop, WAIT_SECONDS_MAX) as connection:
                connection.sendall(f"{json.dumps(request)}\n".encode())
                answer = json.loads(connection.makefile().readline() or "{}")
            if "ok" not in answer:
                raise Failed(answer.get("error", "the shop has hung up"))
            return answer["ok"]

        return wait(f"the shop answers {request}", attempt)
