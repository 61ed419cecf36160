"""Runs an order service, kills four of its parts while orders flow, and checks that every cent is accounted for."""

import argparse
import contextlib
import signal
import sys
import time
from collections.abc import Iterator

from customers import NAMES, Customers, Total
from machine import Failed, machine, wait
from stage import Stage


def start(stage: Stage) -> None:
    with chapter("Starting"):
        stage.start_databases()
        say("MariaDB runs: one primary, two semi-synchronous replicas")
        stage.start_quorate()
        say(f"Quorate runs on three servers, and DNS says that the primary is {stage.primary()}")
        stage.start_service()
        say("the shop is open, with three hosts for its actors and its grid")
        say(f"watch at {stage.ui()}")


def kill_the_leader(stage: Stage, customers: Customers) -> None:
    old = stage.leader()
    with chapter(f"Killing Quorate's leader, {old}"):
        stage.machine.kill(old)
        say(f"{stage.leader()} leads")
        orders_flow(customers)


def kill_a_host(stage: Stage, customers: Customers) -> None:
    old = customers.homes["ada"]
    with chapter(f"Killing {old}, which runs ada's actor and a third of the grid"):
        stage.machine.kill(old)
        wait("ada's actor has moved", lambda: customers.homes["ada"] != old)
        say(f"ada's actor is now on {customers.homes['ada']}")
        customers.ask("report")
        say("the grid answers")
        orders_flow(customers)


def kill_the_shop(stage: Stage, customers: Customers) -> None:
    with chapter("Killing the shop, which feeds the grid, and starting a new one"):
        stage.machine.kill("shop")
        stage.start_shop()
        orders_flow(customers)


def kill_the_primary(stage: Stage, customers: Customers) -> None:
    old = stage.primary()
    stage.wait_for_standby()
    with chapter(f"Killing the database's primary, {old}"):
        stage.machine.kill(old)
        say(f"Quorate has promoted {stage.primary()}, and DNS says so")
        orders_flow(customers)


def orders_flow(customers: Customers) -> None:
    customers.wait_for_new_orders()
    say(f"every customer has placed a new order; {Total.of(customers.totals).orders} so far")


def check_the_sums(stage: Stage, customers: Customers) -> None:
    rows = stage.sql(stage.primary(), "SELECT customer, COUNT(*), SUM(cents) FROM shop.orders GROUP BY customer")
    books = {
        "acknowledged": customers.totals,
        "in the database": {name: Total(int(orders), int(cents)) for name, orders, cents in rows},
        "in the actors": {name: Total(**customers.ask({"total": name})) for name in NAMES},
        "in the grid": {name: Total(**total) for name, total in customers.ask("report").items()},
    }
    with chapter("Checking the sums"):
        for where, totals in books.items():
            print(f"  {where:<16} {Total.of(totals)}")
    if any(totals != customers.totals for totals in books.values()):
        raise Failed(f"the sums differ: {books}")
    print("All four agree, for every customer.")


def story(stage: Stage, stays: bool) -> None:
    start(stage)
    customers = Customers(stage.shop_port())
    with customers.shopping():
        with chapter(f"{len(NAMES)} customers find the shop by DNS"):
            orders_flow(customers)
        kill_the_leader(stage, customers)
        kill_a_host(stage, customers)
        kill_the_shop(stage, customers)
        kill_the_primary(stage, customers)
    check_the_sums(stage, customers)
    if stays:
        with contextlib.suppress(KeyboardInterrupt), customers.shopping():
            print(f"\nOrders keep coming. Look at {stage.ui()} and press Ctrl-C to stop.", flush=True)
            signal.pause()


chapter_began = 0.0


@contextlib.contextmanager
def chapter(title: str) -> Iterator[None]:
    """Times count from the start of their chapter."""
    global chapter_began
    chapter_began = time.monotonic()
    print(title, flush=True)
    yield
    print()


def say(news: str) -> None:
    print(f"{time.monotonic() - chapter_began:6.1f} s  {news}", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="examples/orders/run", description=__doc__)
    parser.add_argument("--stay", action="store_true", help="keep running afterwards, so that you can look at the UI")
    arguments = parser.parse_args()
    try:
        with machine() as here:
            story(Stage(here), arguments.stay)
    except (Failed, OSError) as error:
        sys.exit(f"Failed: {error}")
    except KeyboardInterrupt:
        sys.exit("Interrupted.")
