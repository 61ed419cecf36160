"""How long large lists take to appear in a new tab with an empty cache and in an open one, and to show a change.

Use a release build.
"""

import statistics
import tempfile
import time

from cluster import Agent, eventually
from tab import Tab, chromium

RUNS = 5
NODES, INSTANCES, KEYS = 2_000, 10_000, 100_000


def transact(agent, operations):
    for start in range(0, len(operations), 128):
        agent.api("txn", operations[start : start + 128])


def fill_catalog(agent, services):
    nodes = [{"Node": f"node-{n}", "Address": f"10.0.{n // 250}.{n % 250}"} for n in range(NODES)]
    operations = [{"Node": {"Verb": "set", "Node": node}} for node in nodes]
    for n in range(INSTANCES):
        node, service = f"node-{n % NODES}", {"ID": f"i-{n}", "Service": f"service-{n % services}", "Port": 80}
        check = {"Node": node, "CheckID": f"c-{n}", "Name": "HTTP", "ServiceID": f"i-{n}", "Status": "passing"}
        operations += [{"Service": {"Verb": "set", "Node": node, "Service": service}}, {"Check": {"Verb": "set", "Check": check}}]
    transact(agent, operations)


def until_shown(tab, text, cause, *arguments):
    started = time.monotonic()
    cause(*arguments)
    tab.page.wait_for_function("text => document.body.textContent.includes(text)", arg=text, polling=10)
    return time.monotonic() - started


def measure(browser, agent, title, path, text, change):
    loads, visits, changes = [], [], []
    for _ in range(RUNS):
        with Tab(browser, f"http://{agent.address}", "/ui/dc1/") as tab:
            loads.append(until_shown(tab, text, tab.load, path))
            until_shown(tab, "no such page", tab.open, "nowhere")
            visits.append(until_shown(tab, text, tab.open, path))
            name = f"a{time.monotonic_ns()}"
            changes.append(until_shown(tab, name, change, name))
    print(f"| {title} |", *(f"{statistics.median(it):.2f} s |" for it in (loads, visits, changes)), flush=True)


def main(browser, agent):
    def fail(name):
        agent.register(name, name, "critical")

    def add_instance(name):
        agent.register(name, "service-0", "critical")

    def add_key(name):
        agent.api(f"kv/{name}", b"99999")

    eventually(lambda: agent.api("health/node/large"))
    fill_catalog(agent, 1_000)
    transact(agent, [{"KV": {"Verb": "set", "Key": f"config/app-{n % 100}/key-{n}", "Value": "eHh4" * 30}} for n in range(KEYS)])
    print("| list | in a new tab | from a different page | a change shows after |\n|---|---|---|---|")
    measure(browser, agent, "home", "", "service-1", fail)
    measure(browser, agent, "1,000 services with 10,000 instances", "services", "service-1", fail)
    measure(browser, agent, "2,000 nodes", "nodes", "node-1", fail)
    measure(browser, agent, "100,000 keys, flat", "kv?view=flat", "key-0", add_key)
    measure(browser, agent, "a search in them", "kv?filter=99999", "key-99999", add_key)
    fill_catalog(agent, 1)
    measure(browser, agent, "one service with 10,000 instances", "services/service-0", "i-1", add_instance)


with (
    tempfile.TemporaryDirectory(prefix="ui-") as directory,
    chromium() as browser,
    Agent(directory, "large", "-server", "-bootstrap-expect=1") as agent,
):
    main(browser, agent)
