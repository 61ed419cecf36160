//! Servers that are down, or don't do their part.

use crate::code::Code;
use crate::evidence::{Evidence, Gap, Node, Role};
use crate::finding::Finding;
use crate::report::Condition;
use crate::text::{argument, reason};

const WATCH_LOG: &str = "Fix the other findings about it first. `quorate monitor` on that server shows its log.";

pub(super) fn findings(evidence: &Evidence) -> Vec<Finding> {
    evidence.servers().filter_map(|server| problem(evidence, server)).collect()
}

fn problem(evidence: &Evidence, server: &Node) -> Option<Finding> {
    match &server.examined {
        Ok(examined) => of_condition(evidence, server, &examined.report.server.as_ref()?.condition),
        Err(Gap::TooManyServers) => None,
        Err(gap) if !evidence.is_up(server) => Some(unreachable(evidence, server, gap)),
        Err(_) if server.is_healthy == Some(false) => {
            let message = format!("Server {} is up, but the leader reports it as unhealthy.", server.name);
            Some(Finding::new(Code::ServerUnhealthy, &[server], message, WATCH_LOG))
        }
        Err(_) => None,
    }
}

fn unreachable(evidence: &Evidence, server: &Node, gap: &Gap) -> Finding {
    let name = &server.name;
    let message = match gap {
        Gap::NoAnswer(why) => format!("Server {name} does not answer: {}.", reason(why)),
        Gap::NotInPool => format!("Server {name} is in the Raft configuration, but not in the gossip pool."),
        _ => format!("Server {name} does not answer."),
    };
    let if_gone = |command| format!("If it is gone for good, run `{command}`, and add a replacement.");
    let removal = match server.role {
        _ if !evidence.is_led() => "Remove no server until there is a leader.".to_owned(),
        // `force-leave` works only while the leader has it in its gossip pool.
        Role::Voter | Role::NonVoter => if_gone(format!("quorate operator raft remove-peer -id={}", server.id)),
        Role::Unlisted | Role::Client => if_gone(format!("quorate force-leave {}", argument(name))),
    };
    let remedy =
        format!("Start it, or repair its machine or the network. If it exits again, its log says why. {removal}");
    Finding::new(Code::ServerUnreachable, &[server], message, remedy)
}

fn of_condition(evidence: &Evidence, server: &Node, condition: &Condition) -> Option<Finding> {
    let (code, problem, remedy) = match condition {
        Condition::Ready | Condition::NoVote(_) | Condition::DiskFull => return None,
        // Without a leader, that is true of all servers.
        Condition::Behind | Condition::OutOfTouch if !evidence.is_led() => return None,
        Condition::Behind => (Code::ServerUnhealthy, "has not caught up with the leader".to_owned(), WATCH_LOG),
        Condition::OutOfTouch => (Code::ServerUnhealthy, "does not hear from the leader".to_owned(), WATCH_LOG),
        Condition::Stopped => (
            Code::ServerUnhealthy,
            "has stopped taking part in the cluster".to_owned(),
            "Its log says why. If it can't read the active format, upgrade it; `quorate operator upgrade status` \
             shows the formats.",
        ),
        Condition::WentBack => (
            Code::ServerWentBack,
            "runs on a copy of its data directory, which may lack acknowledged writes. It doesn't vote until it has \
             caught up with all other voters"
                .to_owned(),
            "Start the other servers, or remove those that are gone for good. If too few are left for a leader, recover \
             the cluster from the server with the newest data.",
        ),
        Condition::Diverged => (
            Code::WritesLost,
            "has acknowledged writes that the cluster lacks, so it follows no leader. The others were recovered without \
             it, or one of them started on an older snapshot of its disk"
                .to_owned(),
            "Run `quorate snapshot save -stale FILE` on that server. `quorate snapshot restore FILE` on a different one \
             shows what differs, and asks before it changes anything. Then stop that server, move its data directory \
             aside, and start it as a new server.",
        ),
        Condition::Stalled(why) => (
            Code::ServerStalled,
            format!("is stalled: {}", reason(why)),
            "Check the disk of its `data_dir`, for example with `dmesg` and `iostat -x`. The server recovers by itself \
             once the disk does.",
        ),
    };
    Some(Finding::new(code, &[server], format!("Server {} {problem}.", server.name), remedy))
}
