//! Explanations of DNS answers, of connections in the mesh, and of ACL decisions.

use quorate_api::acl::{Authorization, AuthorizationRequest};

use super::prelude::*;

const INTRODUCTION: &str = "
Find out why an instance is not in DNS, why a service can't reach another, and why a token may or may not do something. `quorate explain` prints
[the same](../../operating/explain.md). While ACLs are off, the two routes about them answer 401.";

pub(super) fn topic() -> Topic {
    let operations = vec![dns(), connection(), access(), authorize()];
    Topic { name: "explain", title: "Explanations", introduction: INTRODUCTION, operations }
}

fn dns() -> Operation {
    let excluded = object(
        "DnsExclusion",
        "An instance that DNS leaves out.",
        [
            field("Node", text(), "Its node's name."),
            field("ServiceID", text(), "Its id."),
            field("Reasons", texts(), "Why, for people."),
        ],
    );
    let explanation = object(
        "DnsExplanation",
        "What DNS answers for a service.",
        [
            field("Name", text(), "The service's name in DNS."),
            field("Notes", texts(), "Sentences about the whole answer, such as a limit on its size."),
            field("Included", unsigned(), "How many instances get an SRV record."),
            field("Excluded", list(excluded), "The others."),
        ],
    );
    get("/v1/explain/dns/{service}", "explain_dns", "Explain a DNS answer")
        .about(
            "This goes by the DNS settings and the DNS token of the agent that you ask. If
            `http_config.block_endpoints` blocks any part of `/v1/health/service/`, it also blocks this route.",
        )
        .path("service", text(), "The service's name.")
        .answers(explanation, "The explanation.")
}

fn connection() -> Operation {
    let step = object(
        "ConnectionStep",
        "Something on the way from one service to another.",
        [
            field("Problem", boolean(), "Whether it is in the way."),
            field("Text", text(), "What was found, for people."),
        ],
    );
    let explanation = object(
        "ConnectionExplanation",
        "Why one service can or can't reach another.",
        [
            field("Problems", unsigned(), "How many steps are problems."),
            field("Steps", list(step), "The steps, in order."),
        ],
    );
    get("/v1/explain/connection", "explain_connection", "Explain a connection in the mesh")
        .about(
            "Looks at the upstream, the instances, the intentions, and those Envoys that use the agent that you ask.",
        )
        .needs("`service:read` on the destination. With `service:write`, the answer names the intention that decides.")
        .answers(explanation, "The explanation.")
        .fails(500, "The servers have no mesh, or the discovery chain can't be compiled.")
}

fn access() -> Operation {
    let rule = object(
        "MatchedRule",
        "A rule that matches the name.",
        [
            field("Rule", text(), "The rule, in HCL."),
            field("Policy", text(), "The name of its policy, or a description of its identity or template."),
            field("PolicyID", text(), "The policy's id; empty for an identity or a template."),
            field("Role", text(), "The role through which the token has it, or empty."),
            field("Decides", boolean(), "Whether it decides."),
        ],
    );
    let explanation = object(
        "AccessExplanation",
        "Why a token has a permission, or lacks it.",
        [
            field("Allowed", boolean(), "Whether it has the permission."),
            field("Reason", text(), "A sentence for people."),
            field("Rules", list(rule), "The rules that match, the deciding ones first."),
        ],
    );
    get("/v1/acl/explain", "explain_access", "Explain an ACL decision")
        .needs("None for your own token, and `acl:read` with `accessor`.")
        .answers(explanation, "The explanation.")
        .fails(404, "No token has this accessor.")
}

fn authorize() -> Operation {
    post("/v1/internal/acl/authorize", "check_permissions", "Check several permissions")
        .about("Checks up to 64 permissions of your own token, without reasons.")
        .body(list(request::<AuthorizationRequest>()))
        .answers(list(answer::<Authorization>()), "Each permission with its decision, in order.")
}
