//! Requests that examine a cluster, and record its backups. The leader answers those of a survey. The node
//! that gets any other answers it itself.

use std::sync::Arc;

use quorate_doctor::{Diagnosis, NodeReport, Path, Survey};

use super::Reply;
use super::table::requests;
use crate::doctor::{CheckIn, DoctorReply};

requests! {
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub enum DoctorRequest {
        /// Examines the datacenter, and says what is wrong. It needs `operator:read`.
        Diagnose => {
            tag: 1,
            call: diagnose -> Arc<Diagnosis> = DoctorReply::Diagnosis(diagnosis) in Doctor => diagnosis,
            // The usual checks give up when servers are frozen or gone, which is when this is needed.
            rules: Rules::new(Idempotent, Unlimited, Cluster, Nobody, Need::CheckedLater),
        }
        /// What this node says about itself.
        Describe => {
            tag: 2,
            call: describe_node -> NodeReport = DoctorReply::Report(report) in Doctor => *report,
            rules: Rules::new(Idempotent, Unlimited, Cluster, Agent, Need::OPERATOR_READ),
        }
        /// Tests this server's paths to the other servers, and to the client agent with this name if that is in its
        /// pool.
        Probe(agent: Option<String>) => {
            tag: 3,
            call: probe_paths -> Vec<Path> = DoctorReply::Paths(paths) in Doctor => paths,
            rules: Rules::new(Idempotent, Unlimited, Cluster, Agent, Need::OPERATOR_READ),
        }
        /// Tells all servers that a snapshot has just been saved.
        AnnounceBackup => {
            tag: 4,
            call: announce_backup -> () = Reply::Done => (),
            rules: Rules::new(Idempotent, Unlimited, Cluster, Agent, Need::ACL_WRITE),
        }
        /// Has this server record that a snapshot has just been saved.
        RecordBackup => {
            tag: 5,
            call: record_backup -> () = Reply::Done => (),
            rules: Rules::new(Idempotent, Unlimited, Cluster, Agent, Need::ACL_WRITE),
        }
        /// Has the leader compare all agents with the catalog, for the agent with this name.
        Survey(asker: String) => {
            tag: 6 since 22,
            call: survey -> Option<Survey> = DoctorReply::Survey(survey) in Doctor => survey,
            rules: Rules::new(Idempotent, Unlimited, Data, Leader, Need::OPERATOR_READ),
        }
        /// An agent's part in a survey. Its token is the one for DNS, and may be unknown. The leader ignores it unless
        /// it waits for that agent.
        CheckIn(check_in: Box<CheckIn>) => {
            tag: 7 since 22,
            call: check_in -> bool = DoctorReply::CheckedIn(is_wanted_again) in Doctor => is_wanted_again,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
    }
}
