"""No request fails, and no connection is cut, while the control plane changes or is gone."""

import contextlib
import threading

from applications import LOOPBACK, connect, echoes, is_open, name_at, request
from lib.checks import same
from lib.sidecars import until
from server import free_port
from stage import becomes, staged


@contextlib.contextmanager
def traffic(stage):
    """Keeps a connection open and sends requests. Gives the Envoys, and a function that waits until all are current."""
    for destination in ["busy", "held"]:
        stage.intend("steady", destination)
    servers = [stage.service("busy", "http"), stage.service("held")]
    client = stage.service("steady", upstreams=["busy", "held"])
    envoys, answers, done, marks = [client, *servers], [], threading.Event(), []
    becomes("HTTP passes", lambda: name_at(client.upstreams["busy"]), "busy")
    until("TCP passes", lambda: is_open(client.upstreams["held"]))

    def send():
        while not done.wait(0.01):
            try:
                answers.append(name_at(client.upstreams["busy"]))
            except OSError as error:
                answers.append(repr(error))

    def settle():
        marks.append(str(len(marks)))
        route = {"Match": {"HTTP": {"PathPrefix": "/"}}, "Destination": {"RequestHeaders": {"Set": {"x-mark": marks[-1]}}}}
        stage.write("service-router", "busy", Routes=[route])
        becomes("a change arrives", lambda: request(client.upstreams["busy"])[1]["headers"].get("x-mark"), marks[-1])
        until("all are current", lambda: all((stage.status(it) or {}).get("Current") for it in envoys))

    sender = threading.Thread(target=send, daemon=True)
    with connect(client.upstreams["held"]) as held:
        assert echoes(held)
        sender.start()
        try:
            yield envoys, settle
            settle()
        finally:
            done.set()
            sender.join()
        assert echoes(held) and is_open(client.upstreams["held"])
    same(set(answers), {"busy"})
    for envoy in envoys:
        same(envoy.statistics()["listener_manager.listener_modified"], 0)
        envoy.is_content()


def serials(envoy):
    return {it["serial_number"] for group in request(envoy.admin, "/certs")[1]["certificates"] for it in group["cert_chain"]}


def a_new_root_and_a_restart_cut_nothing(stage):
    with traffic(stage) as (envoys, settle):
        before = set().union(*map(serials, envoys))
        stage.rotate("ec", 384)
        until("all have new certificates", lambda: not before & set().union(*map(serials, envoys)))
        for end in [stage.agent.stop, stage.agent.kill]:
            end()
            stage.start()
            settle()


def a_changed_ca_config_gets_a_warning():
    with staged() as stage:
        stage.agent.stop()
        stage.agent._command += ['-hcl=connect { ca_config { leaf_cert_ttl = "5h" } }']
        stage.start()
        until("it warns", lambda: "connect.ca_config is ignored once the CA exists" in stage.agent.log_path.read_text())


def the_death_of_the_leader_cuts_nothing():
    with staged(place="client") as stage, traffic(stage) as (_, settle):
        voters = "operator/raft/configuration"
        becomes("all servers vote", lambda: [it["Voter"] for it in stage.api(voters)["Servers"]], [True] * 3)
        leader = next(it["Node"] for it in stage.api("operator/raft/configuration")["Servers"] if it["Leader"])
        next(it for it in stage.agent.others if it.node == leader).kill()
        settle()
        stage.agent.kill()
        stage.start()


def a_proxy_that_is_registered_again_keeps_its_listeners():
    with staged(place="client") as stage:
        server = stage.service("again", "http")
        stage.intend("visitor", "again")
        visitor = stage.identity("visitor")
        becomes("it answers", lambda: name_at(server.port, tls=visitor), "again")
        before, application = server.statistics(), stage.api("agent/service/again")["Port"]
        stage.api("agent/service/deregister/again", {})
        # The exposed path shows when Envoy has the new registration.
        exposed = {"Path": "/", "ListenerPort": free_port(), "LocalPathPort": application}
        sidecar = {"Port": server.port, "Proxy": {"Expose": {"Paths": [exposed]}}}
        stage.api("agent/service/register", {"Name": "again", "Address": LOOPBACK, "Port": application, "Connect": {"SidecarService": sidecar}})
        becomes("the path is open", lambda: name_at(exposed["ListenerPort"]), "again")
        same(server.statistics()["listener_manager.listener_modified"], before["listener_manager.listener_modified"])


TESTS = [a_new_root_and_a_restart_cut_nothing]
LONG_TESTS = [a_changed_ca_config_gets_a_warning, the_death_of_the_leader_cuts_nothing, a_proxy_that_is_registered_again_keeps_its_listeners]
