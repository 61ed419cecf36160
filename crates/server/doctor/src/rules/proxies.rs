//! Envoys and gRPC programs that don't have the configuration that the catalog calls for.

use super::grouped;
use crate::code::Code;
use crate::evidence::Evidence;
use crate::finding::Finding;
use crate::report::XdsProblem;
use crate::text::names;

const LISTED: &str = "`GET /v1/agent/envoys` on that agent names the proxy, and says why. Correct its registration, its \
    token or the config entry. If its port is in use, free that.";
const LOGGED: &str = "The agent's log names the `gRPC program`, and says why. Correct its token or the config entry.";

pub(super) fn findings(evidence: &Evidence) -> Vec<Finding> {
    let all = evidence.reports().flat_map(|(node, report)| report.xds_problems.iter().map(move |it| (it, node)));
    let groups = grouped(all).into_iter();
    groups
        .map(|(problem, nodes)| {
            let (client, what, remedy) = match problem {
                XdsProblem::EnvoyRejects => ("An Envoy", "has rejected a part of its configuration", LISTED),
                XdsProblem::EnvoyLacks => ("An Envoy", "can't be given all of its configuration", LISTED),
                XdsProblem::EnvoyHangs => (
                    "An Envoy",
                    "does not confirm its configuration",
                    "`GET /v1/agent/envoys` on that agent lists it as not `Current`. Read its log, and restart it.",
                ),
                XdsProblem::ProgramRejects => ("A gRPC program", "has rejected a part of its configuration", LOGGED),
                XdsProblem::ProgramLacks => ("A gRPC program", "can't be given all of its configuration", LOGGED),
            };
            Finding::new(Code::XdsFailing, &nodes, format!("{client} on {} {what}.", names(&nodes)), remedy)
        })
        .collect()
}
