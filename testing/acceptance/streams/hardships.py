"""Clusters as people run them: with ACLs, tokens, limits and lost data."""

import base64
import json
import os
import shutil
import signal
import threading
import time

from broker import SECONDS_MAX, Broker
from confluent_kafka.admin import AclBinding, AclBindingFilter, AclOperation, AclPermissionType, ResourcePatternType, ResourceType
from lib.agents import wait_until
from lib.checks import same
from proxy import Proxy
from relay import Relay

Permission = tuple[ResourceType, str, AclOperation]


def change_acl(broker: Broker, permission: Permission, *, is_granted: bool) -> None:
    kind, name, operation = permission
    fields = (kind, name, ResourcePatternType.LITERAL, "User:limited", "*", operation, AclPermissionType.ALLOW)
    if is_granted:
        broker.admin.create_acls([AclBinding(*fields)])
    else:
        broker.admin.delete_acls([AclBindingFilter(*fields)])

    def is_applied() -> bool:
        return bool(broker.admin.describe_acls(AclBindingFilter(*fields)).result()) == is_granted

    wait_until(is_applied, SECONDS_MAX, "the ACL is applied")


def grant_what_is_documented(broker: Broker, relay: Relay) -> None:
    sink = f"relay-{relay.target}"
    for permission in (
        (ResourceType.TOPIC, relay.source, AclOperation.READ),
        (ResourceType.TOPIC, relay.target, AclOperation.READ),
        (ResourceType.TOPIC, relay.target, AclOperation.WRITE),
        (ResourceType.TRANSACTIONAL_ID, sink, AclOperation.WRITE),
        (ResourceType.GROUP, sink, AclOperation.READ),
    ):
        change_acl(broker, permission, is_granted=True)


def count_logged(relay: Relay, words: str) -> int:
    return sum(words in line for line in relay.lines("stderr"))


def the_documented_acls_are_enough(broker: Broker) -> None:
    relay = Relay(broker, "acls")
    grant_what_is_documented(broker, relay)
    for value in ("first", "second"):
        broker.write(relay.source, value)
        relay.finish(*broker.login("limited"))
    relay.expect("first", "second")
    same([it for it in (broker.directory / "kafka.log").read_text().splitlines() if "Denied" in it and "Group:" in it], [])


def a_refusal_is_waited_out_but_not_for_ever(broker: Broker) -> None:
    relay = Relay(broker, "refused")
    grant_what_is_documented(broker, relay)
    read = (ResourceType.TOPIC, relay.source, AclOperation.READ)
    broker.write(relay.source, "before")
    with relay.running("--follow", *broker.login("limited")):
        relay.expect("before")
        change_acl(broker, read, is_granted=False)
        relay.wait_until(lambda: count_logged(relay, "authorization failed"), "it warns")
        broker.write(relay.source, "during")
        change_acl(broker, read, is_granted=True)
        relay.wait_until(lambda: relay.copies(1) == ["before", "during"], "it goes on")
    # With this, only its fetches fail.
    change_acl(broker, (ResourceType.TOPIC, relay.source, AclOperation.DESCRIBE), is_granted=True)
    broker.write(relay.source, "after")
    with relay.running("--follow", "--impatient", *broker.login("limited")):
        relay.expect("before", "during", "after")
        change_acl(broker, read, is_granted=False)
        relay.wait_until(lambda: count_logged(relay, "authorization failed"), "it warns")
        broker.write(relay.source, "never")
        relay.expect_error("gave up after 2s")


def tokens_are_renewed_and_their_absence_is_waited_out(broker: Broker) -> None:
    relay = Relay(broker, "oauth")
    token = relay.directory / "token"

    def issue(seconds: int) -> None:
        """The broker takes unsigned tokens, and ends a session when its token expires."""
        parts = ({"alg": "none"}, {"sub": "grid", "iat": int(time.time()) - 1, "exp": int(time.time()) + seconds})
        draft = token.with_suffix(".new")
        draft.write_text("".join(base64.urlsafe_b64encode(json.dumps(it).encode()).decode().rstrip("=") + "." for it in parts))
        draft.rename(token)

    relay.fail("use `Kafka::oauth`", "sasl.mechanism=OAUTHBEARER", *broker.tls())
    relay.fail("`oauth` needs SASL_SSL", "--oauth")
    relay.fail("`oauth`: No such file", "--oauth", *broker.tls())
    issue(SECONDS_MAX)
    broker.write(relay.source, "first")
    with relay.running("--follow", "--oauth", "reconnect.backoff.max.ms=500", *broker.tls()):
        relay.expect("first")
        issue(-60)
        # All clients have to log in again, and by then they have the expired token.
        broker.kill()
        broker.start()
        relay.wait_until(lambda: count_logged(relay, "SASL"), "a login fails")
        token.unlink()
        relay.wait_until(lambda: count_logged(relay, "No such file"), "the callback fails")
        issue(SECONDS_MAX)
        broker.write(relay.source, "second")
        relay.wait_until(lambda: relay.copies(1) == ["first", "second"], "it goes on")


def a_truncation_is_noticed_even_if_the_log_has_grown_back(broker: Broker) -> None:
    stopped, running, intact = (Relay(broker, name, partitions=2) for name in ("truncated", "truncated-live", "intact"))
    logs = [broker.directory / "data" / f"{relay.source}-0" for relay in (stopped, running)]
    for relay in (stopped, running, intact):
        broker.write(relay.source, "replicated", partition=0)
    for log in logs:
        shutil.copytree(log, broker.directory / f"replica-{log.name}")
    for relay in (stopped, running, intact):
        broker.write(relay.source, "lost", partition=0)
        relay.finish()
        # The last record that is read is in the other partition.
        broker.write(relay.source, "other", partition=1)
        relay.finish()
    with running.running("--follow", "reconnect.backoff.max.ms=500") as process:
        broker.write(running.source, "open", partition=1)
        running.expect("replicated", "lost", "other", "open")
        process.send_signal(signal.SIGSTOP)
        # What the election of a replica that was behind leaves: a shorter log, and a new epoch.
        broker.kill()
        for log in logs:
            shutil.rmtree(log)
            (broker.directory / f"replica-{log.name}").rename(log)
        broker.start()
        for relay in (stopped, running, intact):
            broker.write(relay.source, "skipped", "new", partition=0)
        process.send_signal(signal.SIGCONT)
        stopped.fail("log truncation detected")
        running.expect_error("log truncation detected")
    stopped.expect("replicated", "lost", "other")
    intact.finish()
    intact.expect("replicated", "lost", "other", "skipped", "new")


def values(broker: Broker, relay: Relay, count: int) -> list[str]:
    return [record.value().decode() for record in broker.read(relay.target, count)]


def small_records_fit_a_small_limit_and_large_ones_can_be_replaced(broker: Broker) -> None:
    relay = Relay(broker, "limit", target={"max.message.bytes": "4000"})
    lines, small = relay.directory / relay.source, [f"{number:050}" for number in range(200)]
    lines.write_text("\n".join(small) + "\n")
    relay.finish("--file")
    # The second is too large for the client too.
    lines.write_text("\n".join([*small, "a", "x" * 5_000, "b", "y" * 1_010_000, "c"]))
    relay.fail("bytes was rejected", "--file")
    relay.finish("--file", "--shorten")
    relay.expect(*small, "a", "x" * 100, "b", "y" * 100, "c")


def invalid_records_can_be_left_out(broker: Broker) -> None:
    relay = Relay(broker, "invalid", target={"cleanup.policy": "compact", "message.timestamp.before.max.ms": "3600000"})
    producer = broker.producer()
    for number in range(20):
        timestamp = 60_000 if number == 13 else 0
        producer.produce(relay.source, str(number), None if number == 5 else str(number), timestamp=timestamp)
    same(producer.flush(SECONDS_MAX), 0)
    relay.fail("a record with no key and a value of 1 bytes was rejected")
    relay.finish("--shorten")
    same(values(broker, relay, 18), [str(number) for number in range(20) if number not in (5, 13)])


def old_timestamps_are_not_repeated_when_a_restart_loses_a_response(broker: Broker) -> None:
    """A broker forgets a producer whose newest timestamp is older than a day, but not during its transaction."""
    relay = Relay(broker, "ancient")
    broker.write(relay.source, "first", timestamp=60_000)
    options = ("--follow", f"bootstrap.servers={broker.proxied}", "reconnect.backoff.max.ms=500")
    with Proxy(broker) as proxy, relay.running(*options):
        relay.expect("first")
        sent = ["first"]
        # A clean stop writes a snapshot of the producers. After a kill, they are rebuilt from the log.
        for stop in (broker.process.terminate, broker.kill):
            proxy.has_lost.clear()
            proxy.loses.set()
            sent.append(f"repeated {len(sent)}")
            broker.write(relay.source, sent[-1], timestamp=60_000)
            relay.wait_until(proxy.has_lost.is_set, "the response is lost")
            proxy.loses.clear()
            requests = proxy.produce_requests
            stop()
            broker.process.wait()
            broker.start()
            relay.expect(*sent)
            assert proxy.produce_requests > requests, "the record was not sent again"


def a_pause_beyond_the_transaction_timeout_is_survived(broker: Broker) -> None:
    relay = Relay(broker, "paused")
    broker.write(relay.source, "before")
    options = ("--follow", f"bootstrap.servers={broker.proxied}", "transaction.timeout.ms=5000")
    with Proxy(broker) as proxy, relay.running(*options) as process:
        relay.expect("before")
        paused = threading.Event()

        def pause() -> None:
            process.send_signal(signal.SIGSTOP)
            os.waitid(os.P_PID, process.pid, os.WSTOPPED)
            paused.set()

        proxy.on_produce = pause
        broker.write(relay.source, "during")
        relay.wait_until(paused.is_set, "a transaction is open")
        proxy.on_produce = lambda: None
        # Consumers get this one only once the broker has aborted the transaction.
        broker.write(relay.target, "aborted")
        same(values(broker, relay, 2), ["before", "aborted"])
        process.send_signal(signal.SIGCONT)
        broker.write(relay.source, "after")
        relay.wait_until(lambda: "after" in values(broker, relay, 2), "it goes on")
    same(values(broker, relay, 4), ["before", "aborted", "during", "after"])


def a_dead_broker_causes_no_storm_of_connections(broker: Broker) -> None:
    relay = Relay(broker, "storm")
    broker.write(relay.source, "before")
    with Proxy(broker) as proxy, relay.running("--follow", f"bootstrap.servers={broker.proxied}"):
        relay.expect("before")
        proxy.connections = 0
        killed = time.monotonic()
        broker.kill()
        broker.start()
        rate = proxy.connections / (time.monotonic() - killed)
        # Each of the four clients looks for a broker twice a second, and opens a few connections once it is back.
        assert rate < 20, f"{rate} connections a second"
        broker.write(relay.source, "after")
        relay.expect("before", "after")


STORIES = [the_documented_acls_are_enough, small_records_fit_a_small_limit_and_large_ones_can_be_replaced]
if os.environ.get("LONG"):
    STORIES += [
        a_refusal_is_waited_out_but_not_for_ever,
        tokens_are_renewed_and_their_absence_is_waited_out,
        a_truncation_is_noticed_even_if_the_log_has_grown_back,
        invalid_records_can_be_left_out,
        old_timestamps_are_not_repeated_when_a_restart_loses_a_response,
        a_pause_beyond_the_transaction_timeout_is_survived,
        a_dead_broker_causes_no_storm_of_connections,
    ]
