"""Agents that run on a copy of a data directory."""

import os
import pathlib
import shutil
import time

from fleet import Fleet, ports_in_dns
from lib.agents import wait_until
from lib.checks import same
from machines import POLL_SECONDS, SECONDS_MAX, TOKEN, Machine, Site

# A server records a commit within an election timeout.
RECORD_SECONDS = 2


def copy_of(machine: Machine) -> pathlib.Path:
    machine.freeze()
    copy = shutil.copytree(machine.data, machine.data.with_suffix(".copy"))
    machine.thaw()
    return copy


def write_and_go_back(servers: list[Machine], copy: pathlib.Path) -> None:
    """The third server is down. The others take a write and crash, and the second starts on the copy beside the third."""
    first, second, third = servers
    wait_until(lambda: first.put("precious", b"1"), SECONDS_MAX, "the write was acknowledged", POLL_SECONDS)
    time.sleep(RECORD_SECONDS)
    first.kill()
    second.kill()
    shutil.rmtree(second.data)
    copy.rename(second.data)
    second.start()
    third.start()


def has_the_write(server: Machine) -> bool:
    return server.get(f"/v1/kv/precious?raw&stale&token={TOKEN}") == 1


def a_server_on_copied_files_waits_for_the_write_that_it_lacks(site: Site) -> None:
    site.cluster()[-1].back_up()
    first, second, third = servers = site.by_role()
    third.kill()
    write_and_go_back(servers, copy_of(second))
    third.expect("no-leader", "server-unreachable", "server-went-back", saying=(f"{second.name} runs on a copy",))
    first.start()
    third.expect()
    wait_until(lambda: all(map(has_the_write, servers)), SECONDS_MAX, "all had the write", POLL_SECONDS)


def a_write_that_a_snapshot_of_a_volume_has_lost_can_be_saved(site: Site) -> None:
    site.cluster()[-1].back_up()
    first, second, third = servers = site.by_role()
    third.kill()
    copy = copy_of(second)
    # As on a snapshot of the volume, this file keeps its birth time. The server only ever replaces it.
    (copy / "raft/witnesses").unlink()
    os.link(second.data / "raft/witnesses", copy / "raft/witnesses")
    write_and_go_back(servers, copy)
    third.await_writes()
    first.start()
    third.expect("writes-lost", "no-failure-tolerance", saying=(f"{first.name} has acknowledged writes",))
    first.succeed("snapshot save -stale lost.snap")
    third.succeed("snapshot restore lost.snap")
    first.kill()
    shutil.rmtree(first.data)
    first.start(retry_join=[third.address])
    third.expect()
    wait_until(lambda: all(map(has_the_write, servers)), SECONDS_MAX, "all had the write", POLL_SECONDS)


def a_cloned_client_is_reported_and_never_takes_over(site: Site) -> None:
    fleet = Fleet(site)
    fleet.serve()
    examiner, original, _ = fleet.clients
    clone = site.add("clone", **original.settings)
    copy_of(original).rename(clone.data)
    clone.start()
    examiner.expect("agent-refused", "single-server", saying=(f"at {clone.address}:8301",))
    wait_until((clone.data / "gossip/duplicate").exists, SECONDS_MAX, "the clone knew that it is one", POLL_SECONDS)
    original.stop()
    clone.restart()
    wait_until(lambda: "so one is a copy" in clone.log_tail(), SECONDS_MAX, "the clone was refused", POLL_SECONDS)
    original.start()
    right = sorted(fleet.healthy.values())
    wait_until(lambda: ports_in_dns(original) == right, SECONDS_MAX, "the original was back", POLL_SECONDS)
    same(ports_in_dns(examiner), right)
    clone.kill()
    examiner.expect("single-server")


STORIES = [
    a_server_on_copied_files_waits_for_the_write_that_it_lacks,
    a_write_that_a_snapshot_of_a_volume_has_lost_can_be_saved,
    a_cloned_client_is_reported_and_never_takes_over,
]
