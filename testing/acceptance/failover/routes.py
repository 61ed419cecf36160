"""The routes of docs/reference/api/failover.md."""

import dataclasses
import http.client
import json
import re
import urllib.parse
from datetime import UTC, datetime
from typing import Any

from databases import SECONDS_MAX, Database, wait
from lib.agents import HTTP_PORT, Agent, client_arguments
from server import ACCEPTANCE
from stage import ALIAS, Stage, scenario

MANAGEMENT = "5ec2e700-0000-4000-8000-00000000000a"
# It is safe to ask again after these. On a busy machine, an agent may be out of touch for a moment.
NOT_NOW = re.compile("^No cluster leader(; nothing was done)?$|another operation; try again")
SCHEMAS = json.loads((ACCEPTANCE.parents[1] / "crates/front/http/openapi.json").read_text())["components"]["schemas"]
CLUSTER, SERVER, PLAN, OPERATION, RECOVERY = (
    SCHEMAS[name]["properties"] for name in ["DatabaseCluster", "DatabaseServer", "DatabasePlan", "DatabaseOperation", "Recovery"]
)


@dataclasses.dataclass
class Client:
    """Asks one agent with one token."""

    agent: Agent
    token: str = ""
    accessor: str = ""

    def send(self, method: str, path: str, **query: object) -> tuple[http.client.HTTPResponse, str]:
        connection = http.client.HTTPConnection(self.agent.address, HTTP_PORT, timeout=SECONDS_MAX)
        try:
            target = f"/v1/failover/{path}?{urllib.parse.urlencode(query)}"
            connection.request(method, target, headers={"X-Consul-Token": self.token})
            answer = connection.getresponse()
            return answer, answer.read().decode()
        finally:
            connection.close()

    def expect(self, status: int, method: str, path: str, **query: object) -> Any:
        """The JSON of an answer with this status, or the text of an error."""
        answer, text = wait(lambda: not NOT_NOW.search((sent := self.send(method, path, **query))[1]) and sent, path)
        assert answer.status == status, (method, path, query, answer.status, text)
        return json.loads(text) if status == 200 else text

    def get(self, path: str, **query: object) -> Any:
        return self.expect(200, "GET", path, **query)

    def server(self, database: Database) -> dict:
        return next(it for it in self.get(f"cluster/{ALIAS}")["Servers"] if it["Name"] == database.key)

    def finding(self, code: str) -> dict:
        """Waits for it."""
        return wait(lambda: [it for it in self.get("clusters")["Clusters"][0]["Findings"] if it["Code"] == code], code)[0]

    def carry_out(self, path: str, **query: object) -> tuple[dict, dict]:
        """Plans a change, confirms it, and waits for its end. Returns the plan and the operation."""
        plan = self.get(path, **query)
        assert plan.keys() == PLAN.keys() and plan["Steps"], plan
        begun = self.expect(200, "POST", path, plan=plan["ID"], **query)
        ended = wait(lambda: (it := self.get(f"operation/{begun['ID']}"))["State"] != "running" and it, plan["Name"])
        assert ended.keys() == OPERATION.keys() and ended["Name"] == plan["Name"], ended
        return plan, ended


def age_of(finding: dict) -> float:
    """In seconds."""
    return (datetime.now(UTC) - datetime.fromisoformat(finding["Since"])).total_seconds()


def timeline(client: Client) -> str:
    """What the history says about the cluster."""
    events = client.agent.get(f"/v1/history/timeline?service={ALIAS}&kind=database&token={MANAGEMENT}")["Events"]
    return "\n".join(it["Text"] for it in events)


def begin_with_acls(stage: Stage) -> list[Client]:
    """Returns clients of a follower, whose rules are write, read and deny. The stage uses the servers' default token."""
    acl = {"enabled": True, "default_policy": "allow", "tokens": {"initial_management": MANAGEMENT, "default": MANAGEMENT}}
    (stage.directory / "config/acl.json").write_text(json.dumps({"acl": acl}))
    stage.begin()
    leader, clients = stage.leader(), []
    follower = next(node for node in stage.nodes if node is not leader)
    for level in ["write", "read", "deny"]:
        rules = f'operator = "{level}" acl = "{level}"'
        leader.request("PUT", f"/v1/acl/policy?token={MANAGEMENT}", {"Name": level, "Rules": rules})
        token = json.loads(leader.request("PUT", f"/v1/acl/token?token={MANAGEMENT}", {"Policies": [{"Name": level}]})[1])
        clients.append(Client(follower, token["SecretID"], token["AccessorID"]))
    return clients


def start_agent(stage: Stage, *arguments: str) -> Agent:
    agent = Agent(stage.databases[0].host, stage.directory, list(arguments))
    stage.agents.append(agent)
    agent.start()
    return agent


@scenario()
def planned_changes(stage: Stage, primary: Database, first: Database, second: Database) -> None:
    """Only an operator's confirmed plan is carried out, and no row is lost. All ask a client agent without ACLs of its own."""
    clients = begin_with_acls(stage)
    agent = start_agent(stage, *client_arguments([node.host for node in stage.nodes]))
    operator, reader, stranger = (dataclasses.replace(it, agent=agent) for it in clients)
    wait(lambda: agent.get("/v1/failover/clusters"), "the client agent has joined")
    wait(lambda: reader.get("clusters")["Clusters"][0]["Status"] == "passing", "the cluster is healthy")
    assert reader.get(f"cluster/{ALIAS}").keys() == CLUSTER.keys()
    assert reader.server(second).keys() == SERVER.keys()
    assert [reader.server(it)["MoveTargets"] for it in stage.databases] == [[], [second.key], [first.key]]

    move = {"server": second, "below": first}
    confirmed = reader.get("move", **move)["ID"]
    assert "operator:read" in stranger.expect(403, "GET", "clusters")
    assert "operator:write" in reader.expect(403, "POST", "move", plan=confirmed, **move)
    without_rules = json.loads(stage.leader().request("PUT", "/v1/acl/token", {})[1])["SecretID"]
    for untrusted in [Client(agent), Client(agent, without_rules), Client(stage.leader())]:
        assert "need an ACL token" in untrusted.expect(403, "POST", "move", plan=confirmed, **move)
    operator.expect(400, "POST", "move", **move)
    operator.expect(400, "GET", "move", server="db1:port", below=first)
    operator.expect(404, "GET", "move", server=second, below="db1:1")
    for unknown in ["cluster/none", "recovery/999", "operation/move-0-0"]:
        operator.expect(404, "GET", unknown)
    assert "cycle" in reader.get("move", server=primary, below=first)["Refusal"]

    second.run("STOP SLAVE")
    assert reader.finding("NotReplicating")["Server"] == second.key
    wait(lambda: age_of(reader.finding("NotReplicating")) > 2, "the finding keeps the time when it was first seen")
    assert "plan has changed" in operator.expect(409, "POST", "move", plan=confirmed, **move)
    assert "does not replicate" in reader.get("takeover", cluster=ALIAS, successor=second)["Refusal"]
    second.run("START SLAVE")
    wait(lambda: second.follows(primary), "nothing has moved")

    first.run("SET sql_log_bin = 0", "ALTER USER repl ACCOUNT LOCK")
    _, failed = operator.carry_out("move", **move)
    assert failed["State"] == "failed" and "back where it was" in failed["Error"], failed
    first.run("SET sql_log_bin = 0", "ALTER USER repl ACCOUNT UNLOCK")
    wait(lambda: second.follows(primary), "it is back")

    outdated = reader.get("takeover", cluster=ALIAS, successor=first)["ID"]
    _, moved = operator.carry_out("move", **move)
    assert f"{second} is pointed at {first} by GTID" in [step["Text"] for step in moved["Steps"]], moved
    assert moved["State"] == "succeeded" and second.follows(first) and reader.server(second)["Source"] == first.key
    assert "plan has changed" in operator.expect(409, "POST", "takeover", cluster=ALIAS, successor=first, plan=outdated)
    operator.carry_out("move", server=second, below=primary)

    plan, taken = operator.carry_out("takeover", cluster=ALIAS)
    assert taken["State"] == "succeeded", taken
    assert reader.get(f"recovery/{taken['Recovery']}")["RequestedBy"] == f"token {operator.accessor}"
    assert re.search(f"planned takeover from .* has begun, requested by token {operator.accessor}", timeline(reader))
    audit = stage.api("GET", "audit")
    assert {it["AuditType"] for it in audit if operator.accessor in str(it)} == {"relocate", "graceful-takeover"}, audit
    stage.count(next(it for it in stage.databases if it.key == plan["Successor"]), may_lose=False)


@scenario()
def votes_and_acknowledgements(stage: Stage, old: Database, *_: Database) -> None:
    """Also from a different datacenter, and without a leader."""
    operator, reader, stranger = begin_with_acls(stage)
    secondary = ["-datacenter=dc2", '-hcl=primary_datacenter = "dc1"', f"-retry-join-wan={reader.agent.address}"]
    remote = start_agent(stage, "-server", "-bootstrap", *secondary)

    new = stage.kill(old)
    number = reader.finding("Unacknowledged")["Recovery"]
    assert f"recovery from DeadMaster on {old.key} has begun" in timeline(reader)
    recovery = reader.get("recoveries", cluster=ALIAS)[0]
    assert recovery.keys() == RECOVERY.keys() and [recovery["ID"], recovery["Successor"]] == [number, new.key], recovery
    assert sorted(it["Observer"] for it in recovery["Votes"]) == [node.name for node in stage.nodes], recovery
    assert sum(it["Vote"] == "down" for it in recovery["Votes"]) >= 2, recovery
    assert reader.get("recoveries", before=number) == [] and reader.server(old)["Role"] == "deposed"
    assert reader.finding("DeadReplica")["Text"] == "A former primary is down"

    since = stage.strike(new, new.kill)
    assert reader.finding("RecoveryBlocked")["Recovery"] == number and reader.finding("NoWrites")["Severity"] == "critical"
    reader.expect(403, "POST", f"acknowledge/{number}", comment="seen")
    operator.expect(400, "POST", f"acknowledge/{number}", comment="two\nlines")
    assert wait(lambda: remote.get("/v1/failover/clusters?dc=dc1"), "the datacenters are linked")["Enabled"]
    assert not Client(remote).get("clusters")["Enabled"]
    Client(remote, reader.token).expect(403, "POST", f"acknowledge/{number}", comment="seen", dc="dc1")
    acknowledged = Client(remote, operator.token).expect(200, "POST", f"acknowledge/{number}", comment="seen", dc="dc1")
    assert acknowledged["Acknowledgement"]["By"] == f"token {operator.accessor}"
    stage.count(stage.successor(new, since, "and after the acknowledgement"))

    last = reader.get("clusters")
    for node in set(stage.nodes) - {reader.agent}:
        node.kill()
    wait(lambda: reader.send("GET", "recovery/999")[1].startswith("No cluster leader;"), "the server knows that it is alone")
    answer, text = reader.send("GET", "clusters")
    assert json.loads(text) == last and answer.headers["X-Consul-KnownLeader"] == "false"
    assert int(answer.headers["X-Consul-LastContact"]) > 0
    stranger.expect(403, "GET", "clusters")
    assert operator.send("POST", f"acknowledge/{number}", comment="again")[0].status == 503
