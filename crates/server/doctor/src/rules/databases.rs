//! Whether the database clusters that are selected for recovery would fail over.

use crate::code::Code;
use crate::evidence::Evidence;
use crate::finding::Finding;
use crate::text::reason;

const REMEDY: &str = "`quorate failover check` lists what to mend.";

pub(super) fn findings(evidence: &Evidence) -> Vec<Finding> {
    let lines = evidence.server_reports().flat_map(|(_, server)| &server.unready_databases);
    let finding =
        |line| Finding::new(Code::NoDatabaseFailover, &[], format!("Database cluster {}.", reason(line)), REMEDY);
    lines.map(|line| finding(line)).collect()
}
