//! What strangers on the network can do. All of it is reported, except finding services.

use super::grouped;
use crate::code::Code;
use crate::evidence::{Evidence, Node};
use crate::finding::Finding;
use crate::report::{Exposure, Tokenless};
use crate::text::{labelled, list, names};

const LOCAL_SCRIPTS: &str = "Move any script checks that were registered through the API into configuration files. Then \
    replace `enable_script_checks` with `enable_local_script_checks`, and restart one agent at a time.";

/// What must come before `deny`. A service keeps the token with which it was registered.
const HAND_OUT_TOKENS: &str = "give each agent its `agent`, `dns` and `config_file_service_registration` tokens, and give \
    applications theirs. Register each service that came through the API again, with its token, or it drops out of DNS.";

/// What DNS needs, and what follows from it.
const DISCOVERY: [&str; 4] = ["node:read", "service:read", "query:read", "intention:read"];
/// These show secrets in answer to a GET, which `allow_write_http_from` lets through.
const SECRETS: [&str; 3] = ["acl:write", "keyring:read", "keyring:write"];

/// A code, a message that goes on after the list of nodes, and a remedy.
type Problem = (Code, String, String);

pub(super) fn findings(evidence: &Evidence) -> Vec<Finding> {
    let apis = evidence.reports().filter(|(_, report)| report.exposure.api_address.is_some());
    let apis = apis.flat_map(|(node, report)| {
        let api = Api::new(evidence, node, &report.exposure);
        let others = [api.down_policy(), api.scripts(), api.remote_exec(evidence)];
        api.tokenless().into_iter().chain(others.into_iter().flatten()).map(move |it| (it, node))
    });
    let apis = grouped(apis).into_iter().map(|((code, rest, remedy), nodes)| {
        let message = format!("The HTTP API of {} {rest}.", labelled(&nodes, with_address));
        Finding::new(code, &nodes, message, remedy)
    });
    apis.collect()
}

fn with_address(node: &Node) -> String {
    let address = node.report().and_then(|report| report.exposure.api_address.as_deref());
    match address.unwrap_or_default() {
        "" => node.name.clone(),
        address => format!("{} ({address})", node.name),
    }
}

/// An API on the network.
struct Api<'a> {
    exposure: &'a Exposure,
    /// The most lenient of its own settings and those of the servers, which decide most requests.
    tokenless: &'a Tokenless,
    /// The nodes that have those settings.
    lenient: String,
}

impl<'a> Api<'a> {
    fn new(evidence: &'a Evidence, node: &'a Node, exposure: &'a Exposure) -> Self {
        let having = |tokenless: &Tokenless| {
            let deciding = evidence.reports().filter(|(other, it)| std::ptr::eq(*other, node) || it.server.is_some());
            Vec::from_iter(deciding.filter(|(_, report)| report.exposure.tokenless == *tokenless).map(|(node, _)| node))
        };
        let open = [&Tokenless::AclsOff, &Tokenless::AllowedByDefault].into_iter().find(|it| !having(it).is_empty());
        let tokenless = open.unwrap_or(&exposure.tokenless);
        Self { exposure, tokenless, lenient: names(&having(tokenless)) }
    }

    fn tokenless(&self) -> Vec<Problem> {
        let abilities = if self.exposure.accepts_remote_writes { "read and write" } else { "read" };
        let lenient = &self.lenient;
        match self.tokenless {
            Tokenless::Denied | Tokenless::Unknown => Vec::new(),
            Tokenless::AclsOff => vec![(
                Code::AclsOff,
                format!("has no ACLs, so anybody who reaches it can {abilities} everything. They are off on {lenient}"),
                format!(
                    "If only local programs use it, set `client_addr = \"127.0.0.1\"`. Otherwise set `acl {{ enabled = \
                     true, default_policy = \"allow\", enable_token_persistence = true }}` on every agent, and restart \
                     one at a time, the servers first. Run `quorate acl bootstrap`, {HAND_OUT_TOKENS} Only then \
                     change the policy to `deny`."
                ),
            )],
            Tokenless::AllowedByDefault => vec![(
                Code::AclsAllowByDefault,
                format!(
                    "allows by default, so anybody who reaches it can {abilities} without a token. That is the policy of \
                     {lenient}"
                ),
                format!(
                    "First {HAND_OUT_TOKENS} Then set `acl {{ default_policy = \"deny\" }}` on every agent, also on the \
                     servers, and restart one at a time."
                ),
            )],
            Tokenless::Granted { anonymous, default } => {
                let anonymous = self.granted(
                    anonymous,
                    "the anonymous token",
                    "Then leave it only policies that read services and nodes: `quorate acl token update -id=anonymous \
                     -no-merge -policy-name=POLICY`.",
                );
                let default = self.granted(
                    default,
                    "the agent's default token",
                    "Give the agent its `agent` and `config_file_service_registration` tokens, too. Then set a default \
                     token that reads only services and nodes: `quorate acl set-agent-token default TOKEN`, and in \
                     `acl.tokens.default` if it is there.",
                );
                anonymous.into_iter().chain(default).collect()
            }
        }
    }

    /// The worst that a token's permissions allow.
    fn granted(&self, permissions: &[String], token: &str, replace: &str) -> Option<Problem> {
        let usable = permissions.iter().map(|permission| match permission.strip_suffix(":write") {
            Some(resource) if !self.exposure.accepts_remote_writes && resource != "acl" => format!("{resource}:read"),
            _ => permission.clone(),
        });
        let code = |permission: &str| match permission {
            _ if SECRETS.contains(&permission) => Some(Code::AnyoneCanReadSecrets),
            _ if permission.ends_with(":write") => Some(Code::WritesWithoutToken),
            _ => (!DISCOVERY.contains(&permission)).then_some(Code::ReadsWithoutToken),
        };
        let usable = Vec::from_iter(usable);
        let worst = usable.iter().filter_map(|it| code(it)).min()?;
        let causes = list(usable.iter().filter(|it| code(it) == Some(worst)).cloned());
        let (what, afterwards) = match worst {
            Code::AnyoneCanReadSecrets => {
                ("shows secrets", " If strangers could reach it, replace all tokens and the gossip key.")
            }
            Code::WritesWithoutToken => ("accepts writes", ""),
            _ => ("shows more than services and nodes", ""),
        };
        let remedy = format!("Give the programs that need this their own tokens. {replace}{afterwards}");
        Some((worst, format!("{what} without a token: {token} has {causes}"), remedy))
    }

    /// Whether a stranger may write something of this kind.
    fn lets_write(&self, resource: &str) -> bool {
        let is_allowed = match self.tokenless {
            Tokenless::AclsOff | Tokenless::AllowedByDefault => true,
            Tokenless::Granted { anonymous, default } => {
                anonymous.iter().chain(default).any(|permission| permission.strip_suffix(":write") == Some(resource))
            }
            Tokenless::Denied | Tokenless::Unknown => false,
        };
        is_allowed && self.exposure.accepts_remote_writes
    }

    fn down_policy(&self) -> Option<Problem> {
        let rest = "accepts any token while no server answers, so anybody can then change that agent's services";
        let remedy = "Remove `acl.down_policy`, and restart one agent at a time. By default, tokens that the agent \
            knows keep working during an outage.";
        self.exposure.allows_when_down.then(|| (Code::AclsAllowWhenDown, rest.to_owned(), remedy.to_owned()))
    }

    fn scripts(&self) -> Option<Problem> {
        if !self.exposure.has_remote_scripts || !self.exposure.accepts_remote_writes {
            return None;
        }
        let (code, rest) = if self.lets_write("node") || self.lets_write("service") {
            (
                Code::AnyoneCanRunCommands,
                "accepts script checks without a token, so anybody who reaches it can run commands there",
            )
        } else {
            (
                Code::RemoteScriptChecks,
                "accepts script checks, so any token that may register a service can run commands there",
            )
        };
        Some((code, rest.to_owned(), LOCAL_SCRIPTS.to_owned()))
    }

    /// A command is a key and an event, and runs wherever that is allowed.
    fn remote_exec(&self, evidence: &Evidence) -> Option<Problem> {
        let targets =
            Vec::from_iter(evidence.reports().filter(|(_, it)| it.exposure.has_remote_exec).map(|(node, _)| node));
        (!targets.is_empty() && self.lets_write("key") && self.lets_write("event")).then(|| {
            let rest =
                format!("accepts remote execution without a token, so anybody can run commands on {}", names(&targets));
            let remedy = "Remove `disable_remote_exec = false` from every agent, and restart one at a time.";
            (Code::AnyoneCanRunCommands, rest, remedy.to_owned())
        })
    }
}
