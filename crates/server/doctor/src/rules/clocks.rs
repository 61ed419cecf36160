//! Clocks that differ from the others.

use crate::code::Code;
use crate::evidence::{ClockOffset, Evidence, Node, Role};
use crate::finding::Finding;
use crate::text::span;

/// Synchronized clocks agree within a tenth of this.
const DIFFERENCE_MS_MAX: i64 = 1_000;

pub(super) const USE_NTP: &str = "Synchronize the clocks with NTP, for example with `timedatectl set-ntp true`.";

pub(super) fn findings(evidence: &Evidence) -> Vec<Finding> {
    let mut clocks: Vec<(&Node, ClockOffset)> =
        evidence.nodes.iter().filter_map(|node| Some((node, node.examined.as_ref().ok()?.clock))).collect();
    clocks.sort_by_key(|(_, clock)| clock.middle_ms());
    let Some((reference, usual)) = median(&clocks) else { return Vec::new() };
    let finding = |(node, clock): &(&Node, ClockOffset)| {
        let difference_ms = clock.middle_ms().saturating_sub(usual.middle_ms());
        let message = format!(
            "The clock of {} is {} {} that of {}. Tokens and certificates expire by these clocks.",
            node.name,
            span(difference_ms.unsigned_abs()),
            if difference_ms > 0 { "ahead of" } else { "behind" },
            reference.name
        );
        Finding::new(Code::ClockOffset, &[node], message, USE_NTP)
    };
    clocks.iter().filter(|(_, clock)| clock.proven_difference_ms(usual) > DIFFERENCE_MS_MAX).map(finding).collect()
}

/// The clock in the middle of the servers' sorted clocks. A client agent's counts only to break a tie.
fn median<'a>(clocks: &[(&'a Node, ClockOffset)]) -> Option<(&'a Node, ClockOffset)> {
    let servers: Vec<_> = clocks.iter().copied().filter(|(node, _)| node.role != Role::Client).collect();
    let counted = if servers.len().is_multiple_of(2) { clocks } else { &servers };
    counted.get(counted.len().checked_sub(1)? / 2).copied()
}
