"""What the connectors must survive, and what they must refuse."""

import itertools
import os
import pathlib
import random
import signal
import sys
import tempfile
import time

import hardships
from broker import PASSWORD, SECONDS_MAX, Broker
from confluent_kafka.admin import NewPartitions
from lib.checks import run_all, same
from lib.tools import run
from relay import Relay
from server import exit_on_sigterm

KILLS = int(os.environ.get("KILLS", "40" if os.environ.get("LONG") else "5"))
MINUTE_MS = 60_000
# Enough to keep all stages busy. Without a bound, a slow machine would never catch up.
BACKLOG_MINUTES = 8


def records_arrive_unchanged_with_each_compression(broker: Broker) -> None:
    relay, sent = Relay(broker, "formats"), []
    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        producer = broker.producer({"compression.type": codec})
        for key, value in ((b"tombstone", None), (b"", b""), (None, b"\xff\0" * 5_000)):
            headers = [("codec", codec.encode()), ("codec", None)]
            producer.produce(relay.source, value, key, headers=headers, timestamp=MINUTE_MS)
            sent.append((key, value, headers, MINUTE_MS))
        same(producer.flush(SECONDS_MAX), 0)
    relay.finish("--no-journal", "compression.type=zstd", "queue.buffering.max.messages=2")
    same([(it.key(), it.value(), it.headers()[:-1], it.timestamp()[1]) for it in broker.read(relay.target, 15)], sent)
    same(relay.lines("minutes.csv"), ["60000,15"])


def only_committed_transactions_are_read(broker: Broker) -> None:
    relay, producer = Relay(broker, "transactions"), broker.producer({"transactional.id": "writer"})
    producer.init_transactions()
    for value, end in (("first", producer.commit_transaction), ("aborted", producer.abort_transaction), ("open", relay.finish)):
        producer.begin_transaction()
        producer.produce(relay.source, value)
        same(producer.flush(SECONDS_MAX), 0)
        end()
    relay.expect("first")
    producer.commit_transaction()
    # The two markers and the aborted record are no loss.
    broker.delete_before(relay.source, 4)
    same(len(broker.read(relay.source, 1)), 1)
    relay.finish()
    relay.expect("first", "open")


def kills_of_the_process_and_of_the_broker_double_and_lose_nothing(broker: Broker) -> None:
    relay = Relay(broker, "kills", partitions=3)
    # Idempotence alone doesn't keep this producer's records unique and in order across a restart of the broker. So it sends
    # one request at a time, and none is under way when the broker is killed.
    producer = broker.producer({"max.in.flight": "1"})
    minutes = 0

    def add_minute() -> None:
        nonlocal minutes
        minutes += 1
        for second in range(minutes * 60, (minutes + 1) * 60):
            producer.produce(relay.source, str(second), partition=second % 3, timestamp=second * 1_000)
        producer.poll(0)

    def has_closed(target: int) -> bool:
        closed = len(relay.lines("minutes.csv"))
        if minutes - closed < BACKLOG_MINUTES:
            add_minute()
        return closed >= target

    def feed_until_it_writes() -> None:
        target = minutes + random.randint(1, 4)
        relay.wait_until(lambda: has_closed(target), "minutes close")

    for kill in range(KILLS):
        with relay.running("--follow", "reconnect.backoff.max.ms=500"):
            feed_until_it_writes()
            if kill % 8 == 1:
                same(producer.flush(SECONDS_MAX), 0)
                broker.kill()
                broker.start()
                feed_until_it_writes()
            # So that the kill hits any step of a commit.
            time.sleep(random.uniform(0, 0.05))
    same(producer.flush(SECONDS_MAX), 0)
    relay.finish()
    copies = [int(value) for value in relay.copies(minutes * 60)]
    for partition in range(3):
        sent = range(60 + partition, 60 + minutes * 60, 3)
        stored = [int(record.value()) for record in broker.read(relay.source, len(sent), partition)]
        for name, found in ("source", stored), ("target", [it for it in copies if it % 3 == partition]):
            wrong = [pair for pair in itertools.zip_longest(found, sent) if pair[0] != pair[1]]
            assert not wrong, f"the {name} has {len(found)} of {len(sent)} records; found and sent: {wrong[:50]}"
    same(relay.lines("minutes.csv"), [f"{minute * MINUTE_MS},60" for minute in range(1, minutes + 1)])
    same(relay.lines("rejected.log"), [])


def a_transaction_that_was_not_acknowledged_is_not_repeated(broker: Broker) -> None:
    relay = Relay(broker, "unacknowledged")
    (relay.directory / relay.source).write_bytes(b"one\n\xff\ntwo\n")
    # The file's sink commits after the topic's, and this makes it fail.
    obstacle = relay.directory / "rejected.log.checkpoint.new"
    obstacle.mkdir()
    relay.fail("Is a directory", "--file")
    same(relay.copies(1)[0], "one")
    obstacle.rmdir()
    relay.finish("--file")
    relay.expect("one", "two")
    same(["line 2 is not UTF-8" in line for line in relay.lines("rejected.log")], [True])
    (relay.directory / "relay.redb").unlink()
    relay.fail("sink 1 of the pipeline was written by a different feeder", "--file")


def an_expired_checkpoint_stops_it_only_if_records_could_be_repeated(broker: Broker) -> None:
    relay = Relay(broker, "expired")
    group, lines = f"relay-{relay.target}", relay.directory / relay.source

    def expire() -> None:
        broker.admin.delete_consumer_groups([group])[group].result()

    lines.write_text("one\n")
    relay.finish("--file")
    expire()
    lines.write_text("one\ntwo\n")
    relay.finish("--file")
    # A journal that has the third line as an output, but not its acknowledgement.
    third = "x" * 5_000
    lines.write_text(f"one\ntwo\n{third}\n")
    relay.fail("too large", "--file", "message.max.bytes=2000")
    unacknowledged = (relay.directory / "relay.redb").read_bytes()
    relay.finish("--file")
    (relay.directory / "relay.redb").write_bytes(unacknowledged)
    expire()
    for _ in range(2):
        relay.fail("its checkpoint has expired", "--file")
    relay.expect("one", "two", third)
    relay.finish("--file", "--allow-repeats")
    same([record.value().decode() for record in broker.read(relay.target, 4)], ["one", "two", third, third])


def a_log_is_rotated_while_its_reader_is_dead(broker: Broker) -> None:
    relay = Relay(broker, "log")
    log = relay.directory / relay.source
    log.write_bytes(b"one\r\ntw")
    with relay.running("--file", "--follow"):
        relay.expect("one")
    with log.open("ab") as file:
        file.write(b"o\r\n")
    log.rename(f"{log}.1")
    log.write_bytes(b"three\n")
    with relay.running("--file", "--follow"):
        relay.expect("one", "two", "three")


def deleted_records_stop_it_unless_they_may_be_skipped(broker: Broker) -> None:
    relay = Relay(broker, "retention")
    broker.write(relay.source, "0")
    relay.finish("--start-at-end")
    broker.write(relay.source, "1", "2", "3")
    broker.delete_before(relay.source, 3)
    relay.fail("offsets 1 to 2 of partition 0 were deleted unread", "--start-at-end")
    with relay.running("--follow", "--skip-lost") as process:
        relay.expect("3")
        process.send_signal(signal.SIGSTOP)
        # A fetch that is under way can still get the first of these.
        broker.write(relay.source, "4")
        broker.write(relay.source, "5", "6")
        broker.delete_before(relay.source, 6)
        process.send_signal(signal.SIGCONT)
        relay.wait_until(lambda: "6" in relay.copies(2), "it goes on")
        same([value for value in relay.copies(2) if value != "4"], ["3", "6"])
    broker.delete(relay.source)
    broker.create(relay.source, 2)
    relay.fail("truncated or created anew", "--skip-lost")
    broker.write(relay.source, *"abcdefghi", partition=0)
    relay.fail("the last record that was read has changed", "--skip-lost")


def a_recreated_topic_stops_it_even_if_the_offsets_fit(broker: Broker) -> None:
    relay = Relay(broker, "recreated")
    # The last record is the same in both topics, so only their IDs tell them apart.
    broker.write(relay.source, "old", "same", timestamp=MINUTE_MS)
    with relay.running("--follow") as process:
        relay.expect("old", "same")
        process.send_signal(signal.SIGSTOP)
        broker.delete(relay.source)
        broker.create(relay.source, 1)
        broker.write(relay.source, "skipped", "same", "new", timestamp=MINUTE_MS)
        process.send_signal(signal.SIGCONT)
        relay.expect_error("deleted or created anew")
    relay.fail("deleted or created anew", "--skip-lost")
    relay.expect("old", "same")


def a_journal_from_a_backup_does_not_make_sinks_skip_outputs(broker: Broker) -> None:
    relay = Relay(broker, "backup")
    relay.finish()
    backup = (relay.directory / "relay.redb").read_bytes()
    broker.write(relay.source, "first")
    relay.finish()
    (relay.directory / "relay.redb").write_bytes(backup)
    broker.write(relay.source, "second")
    relay.fail("sink 1 of the pipeline is ahead of the journal")


def a_header_name_need_not_be_utf8(broker: Broker) -> None:
    relay = Relay(broker, "latin1")
    run("kcat", "-P", "-b", broker.address, "-t", relay.source, "-H", os.fsdecode(b"caf\xe9=yes"), broker.certificate)
    relay.finish("--no-journal")
    same([record.headers()[0] for record in broker.read(relay.target, 1)], [("caf\ufffd", b"yes")])


def new_partitions_are_read_and_quiet_ones_let_windows_close(broker: Broker) -> None:
    relay = Relay(broker, "growing", partitions=2)
    broker.write(relay.source, "old", partition=0, timestamp=MINUTE_MS)
    with relay.running("--follow", "--heartbeat"):
        relay.wait_until(lambda: relay.lines("minutes.csv") == ["60000,1"], "the minute closes")
        broker.admin.create_partitions([NewPartitions(relay.source, 3)])[relay.source].result()
        relay.wait_until(lambda: broker.partitions(relay.source) == 3, "the partition exists")
        broker.write(relay.source, "new", partition=2, timestamp=MINUTE_MS)
        relay.expect("old", "new")
        relay.wait_until(lambda: "Late" in str(relay.lines("rejected.log")), "the late record is reported")


def records_that_wait_after_an_open_transaction_do_not_become_late(broker: Broker) -> None:
    held, free = Relay(broker, "held"), Relay(broker, "free")
    for relay in (held, free):
        broker.write(relay.source, "before", timestamp=MINUTE_MS)
    producer = broker.producer({"transactional.id": "slow", "transaction.timeout.ms": "900000"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce(held.source, "aborted")
    same(producer.flush(SECONDS_MAX), 0)
    broker.write(held.source, "after", timestamp=MINUTE_MS)
    options = ("--follow", "--heartbeat", "--no-journal")
    with held.running(*options):
        held.expect("before")
        # This one starts later, so its heartbeat shows that the other has had time for one.
        with free.running(*options):
            free.wait_until(lambda: free.lines("minutes.csv"), "the minute closes")
        producer.abort_transaction()
        held.wait_until(lambda: held.lines("minutes.csv"), "the minute closes")
    same(held.lines("minutes.csv"), ["60000,2"])


def a_record_that_the_broker_refuses_is_kept(broker: Broker) -> None:
    relay = Relay(broker, "large", target={"max.message.bytes": "2000"})
    broker.write(relay.source, "small", "x" * 5_000)
    relay.fail("too large")
    relay.finish("compression.type=gzip")
    relay.expect("small", "x" * 5_000)


def a_sink_that_was_replaced_is_fenced(broker: Broker) -> None:
    relay = Relay(broker, "fenced")
    broker.write(relay.source, "before")
    with relay.running("--follow", "--no-journal"):
        relay.expect("before")
        broker.producer({"transactional.id": f"relay-{relay.target}"}).init_transactions()
        broker.write(relay.source, "after")
        relay.expect_error("fenced-copy")
    relay.expect("before")


def tls_and_sasl_work_and_wrong_settings_are_named(broker: Broker) -> None:
    relay = Relay(broker, "secure")
    broker.write(relay.source, "secret")
    login = ["--no-journal", f"bootstrap.servers={broker.secure}", "security.protocol=SASL_SSL"]
    login += ["sasl.mechanism=SCRAM-SHA-512", "sasl.username=grid", f"sasl.password={PASSWORD}"]
    relay.fail("certificate verify failed", *login)
    login += [f"ssl.ca.location={broker.certificate}"]
    relay.fail("invalid credentials", *login, "sasl.password=wrong")
    relay.fail("auto.offset.reset must stay", *login, "auto.offset.reset=latest")
    relay.fail("sasl.pasword", *login, f"sasl.pasword={PASSWORD}")
    assert PASSWORD not in str(relay.lines("stderr"))
    relay.finish(*login)
    relay.expect("secret")
    relay.source = "missing"
    relay.fail("Unknown topic", *login)


STORIES = [
    records_arrive_unchanged_with_each_compression,
    only_committed_transactions_are_read,
    kills_of_the_process_and_of_the_broker_double_and_lose_nothing,
    a_transaction_that_was_not_acknowledged_is_not_repeated,
    an_expired_checkpoint_stops_it_only_if_records_could_be_repeated,
    a_log_is_rotated_while_its_reader_is_dead,
    deleted_records_stop_it_unless_they_may_be_skipped,
    a_recreated_topic_stops_it_even_if_the_offsets_fit,
    a_journal_from_a_backup_does_not_make_sinks_skip_outputs,
    a_header_name_need_not_be_utf8,
    new_partitions_are_read_and_quiet_ones_let_windows_close,
    records_that_wait_after_an_open_transaction_do_not_become_late,
    a_record_that_the_broker_refuses_is_kept,
    a_sink_that_was_replaced_is_fenced,
    tls_and_sasl_work_and_wrong_settings_are_named,
    *hardships.STORIES,
]


def main() -> int:
    stories = [story for story in STORIES if any(word in story.__name__ for word in sys.argv[1:] or [""])]
    assert stories, "no story has such a name"
    with tempfile.TemporaryDirectory(prefix="streams-") as directory:
        broker = Broker(pathlib.Path(directory))
        try:
            return run_all(stories, broker)
        finally:
            broker.kill()


if __name__ == "__main__":
    exit_on_sigterm()
    sys.exit(main())
