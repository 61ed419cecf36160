//! What must hold in every history, with one file per property.

mod acknowledged_writes;
mod in_order;
mod lost_view;
mod nothing_lost;
mod one_activation;
mod one_writer;
mod recovery;
mod same_views;
mod tells_survive;

use crate::history::Entry;
use crate::plan::Plan;

/// A property that does not hold.
#[derive(Debug)]
pub struct Violation {
    pub property: &'static str,
    /// What happened, and when.
    pub what: String,
}

type Property = fn(&Plan, &[Entry]) -> Result<(), String>;

const ALL: [(&str, Property); 8] = [
    ("one-writer", one_writer::check),
    ("one-activation", one_activation::check),
    ("acknowledged-writes", acknowledged_writes::check),
    ("nothing-lost", nothing_lost::check),
    ("tells-survive", tells_survive::check),
    ("in-order", in_order::check),
    ("same-views", same_views::check),
    ("recovery", recovery::check),
];

/// The first violation of each property.
pub(crate) fn check(plan: &Plan, history: &[Entry]) -> Vec<Violation> {
    let violation =
        |(property, check): (_, Property)| check(plan, history).err().map(|what| Violation { property, what });
    ALL.into_iter().filter_map(violation).collect()
}
