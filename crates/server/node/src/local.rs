//! Who this node is.

use quorate_base::Host;
use quorate_consensus::{NodeId, Progress, Role};
use quorate_protocol::Status;
use quorate_state::Format;

/// This node's identity and machine. None of it changes while the node runs.
pub(crate) struct Local {
    pub(crate) host: Host,
    pub(crate) id: NodeId,
    pub(crate) name: String,
    pub(crate) datacenter: String,
    /// The newest format that this node claims to read.
    pub(crate) format_newest: Format,
}

impl Local {
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn datacenter(&self) -> &str {
        &self.datacenter
    }

    /// The status of this node, if it takes no part in consensus.
    pub(crate) fn status(&self) -> Status {
        Status {
            id: self.id,
            name: self.name.clone(),
            datacenter: self.datacenter.clone(),
            role: Role::Learner,
            term: 0,
            format_newest: self.format_newest,
            servers: Vec::new(),
            progress: Progress::default(),
            fatal: None,
            disk_full: false,
        }
    }
}
