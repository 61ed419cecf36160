//! What the leader has noticed when it compared each agent with the catalog, and which agents it could not compare.

use super::quorum::is_working;
use crate::code::Code;
use crate::evidence::{Evidence, Node};
use crate::finding::Finding;
use crate::survey::Symptom;
use crate::text::{names, reason};

const ASK_THERE: &str = "Run `quorate doctor` there.";
const COMPARE: &str = "Compare `GET /v1/agent/services` and `GET /v1/agent/checks` there with `GET \
    /v1/catalog/node/NAME` and `GET /v1/health/node/NAME`. The agent's log says why its writes fail. If a program writes \
    to this node through `/v1/catalog/register`, make it use the agent, or a node of its own.";
const DNS_TOKEN: &str = "Create a token with `quorate acl token create -templated-policy=builtin/dns`, and run `quorate \
    acl set-agent-token dns TOKEN` there. `GET /v1/explain/dns/SERVICE` on that agent shows what its token lacks. If \
    nobody should use its DNS, set `ports.dns = -1`.";

pub(super) fn findings(evidence: &Evidence) -> Vec<Finding> {
    let found = evidence.fleet.symptoms.iter().filter_map(|(symptom, servers, clients)| {
        // A server that is down or behind has a finding of its own.
        let servers = evidence.servers().filter(|it| servers.contains(&it.name) && is_working(evidence, it));
        let nodes: Vec<&Node> = servers.chain(clients).collect();
        (!nodes.is_empty()).then(|| finding(symptom, &nodes))
    });
    let failure = evidence.fleet.failure.as_ref().map(|why| {
        let message = format!(
            "Could not examine the other client agents, or compare any agent with the catalog: {}.",
            reason(why)
        );
        let remedy =
            "That needs a leader, and this release on all servers. Until then, run `quorate doctor` on each agent.";
        Finding::new(Code::NotExamined, &[], message, remedy)
    });
    found.chain(failure).collect()
}

fn finding(symptom: &Symptom, nodes: &[&Node]) -> Finding {
    let who = names(nodes);
    let not_examined = |why: &str, remedy| (Code::NotExamined, format!("Could not examine {who}: {why}."), remedy);
    let clock = |direction: &str| {
        let message = format!(
            "The clock of {who} is over a second {direction} the leader's. Tokens and certificates expire by these clocks."
        );
        (Code::ClockOffset, message, super::clocks::USE_NTP)
    };
    let (code, message, remedy) = match symptom {
        Symptom::Failed => (
            Code::AgentUnreachable,
            format!("Gossip has lost contact with {who}. All services there count as failed."),
            "Start the agent, or repair its machine or the network. If it is gone for good, run `quorate force-leave NAME`.",
        ),
        Symptom::CutOff(why) => (
            Code::AgentCutOff,
            format!(
                "Requests from {who} don't reach the leader, so answers there fail or are outdated: {}.",
                reason(why)
            ),
            "Run `quorate doctor` there, which tests its ports and certificates.",
        ),
        Symptom::ServicesDiffer => (
            Code::CatalogDiffers,
            format!("The catalog has the wrong services or the wrong address for {who}."),
            COMPARE,
        ),
        Symptom::ChecksDiffer => {
            (Code::CatalogDiffers, format!("The catalog has the wrong checks or the wrong health for {who}."), COMPARE)
        }
        Symptom::DnsTokenRefused => (
            Code::DnsTokenRefused,
            format!("DNS fails on {who}, because the servers refuse the token that it uses."),
            DNS_TOKEN,
        ),
        Symptom::DnsHidesInstances => (
            Code::DnsHidesServices,
            format!(
                "DNS on {who} leaves out healthy instances, because its token may not read their services or nodes."
            ),
            DNS_TOKEN,
        ),
        Symptom::DnsOutdated => (
            Code::DnsOutdated,
            format!("DNS and stale queries on {who} return instances that differ from the catalog's."),
            "The agent's log says why it gets no changes from the servers. A restart discards its copies.",
        ),
        Symptom::NameNotInDns => (
            Code::NameNotInDns,
            format!("DNS can't find some services of {who}, because their names have a dot or are over 63 bytes long."),
            "`quorate catalog services -node=NAME` lists them. Rename those that programs look up in DNS.",
        ),
        Symptom::QueryTokenRefused => (
            Code::QueryTokenRefused,
            "A prepared query fails, because the token that it runs with no longer exists.".to_owned(),
            "`GET /v1/query` lists the queries, and `GET /v1/query/ID/execute` answers 403 for that one. Update it with a \
             valid `Token`, or with none.",
        ),
        Symptom::ClockAhead => clock("ahead of"),
        Symptom::ClockBehind => clock("behind"),
        Symptom::Silent => not_examined("there was no answer in time", ASK_THERE),
        Symptom::OlderRelease => not_examined("that takes a later release", "Upgrade those agents."),
        Symptom::Consul => {
            not_examined("Consul's agents can't be examined", "Check them by hand, or replace them with Quorate's.")
        }
        Symptom::LeftOut => not_examined(
            "the fleet has more different problems than one examination lists",
            "Fix the others first, or run `quorate doctor` there.",
        ),
    };
    Finding::new(code, nodes, message, remedy)
}
