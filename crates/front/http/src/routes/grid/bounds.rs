//! How large a grid the API takes on.
//!
//! Anybody with a token may have written its keys, and plans and problems repeat their names many times over. So each
//! name that is repeated has a bound, and so has each total that multiplies it. The command has no bounds, since it runs
//! in its user's own process.

use std::collections::BTreeSet;

use hyper::StatusCode;
use quorate_grid_model::Descriptor;
use quorate_grid_model::deployment::Overview;
use quorate_grid_model::schema::{Link, LinkKind, Schema};

use crate::reply::Refused;

/// The status for what is beyond a bound.
pub(super) const TOO_LARGE: StatusCode = StatusCode::UNPROCESSABLE_ENTITY;

/// The most grids, and the most hosts and places in each.
const ENTRIES_MAX: usize = 256;
/// The most builds that run side by side. A rolling change has two.
const BUILDS_MAX: usize = 8;
/// The most systems in a schema, and instances on a host.
const SYSTEMS_MAX: usize = 1_024;
/// The most instances that a descriptor asks for, the most that all hosts run, and the most troubles.
const INSTANCES_MAX: usize = 4_096;
/// The longest name of a host, a system, a place or an instance.
const NAME_BYTES_MAX: usize = 256;
/// The size of the paths that all links of a schema refer to. A build's id is a hash of them.
const LINKED_BYTES_MAX: usize = 4 << 20;
/// The most lines in the reasons of all hosts that refuse a descriptor.
const REFUSAL_LINES_MAX: usize = 16_384;
/// The size of all statuses of a grid together.
const STATUS_BYTES_MAX: usize = 8 << 20;
/// The most JSON values in them. One of three bytes may take a hundred once it is parsed.
const STATUS_VALUES_MAX: usize = 1 << 17;

pub(super) fn check_grids(count: usize) -> Result<(), Refused> {
    at_most(ENTRIES_MAX, "grids", [count])
}

pub(super) fn check_builds(count: usize) -> Result<(), Refused> {
    at_most(BUILDS_MAX, "builds running", [count])
}

/// Comes before they are parsed.
pub(super) fn check_statuses(statuses: &[&[u8]]) -> Result<(), Refused> {
    at_most(ENTRIES_MAX, "hosts", [statuses.len()])?;
    at_most(STATUS_BYTES_MAX, "bytes of statuses", [statuses.iter().map(|status| status.len()).sum()])?;
    let commas = statuses.iter().map(|status| memchr::memchr_iter(b',', status).count());
    at_most(STATUS_VALUES_MAX, "values in statuses", [commas.sum()])
}

pub(super) fn check_overview(overview: &Overview) -> Result<(), Refused> {
    let instances = || overview.hosts.iter().map(|host| host.subsystems.len());
    at_most(SYSTEMS_MAX, "subsystems on a host", instances())?;
    at_most(INSTANCES_MAX, "subsystems on all hosts", [instances().sum()])?;
    at_most(INSTANCES_MAX, "troubles", [overview.troubles.len()])?;
    let names = overview.hosts.iter().flat_map(|host| host.subsystems.keys().chain([&host.name]));
    at_most(NAME_BYTES_MAX, "bytes in a name", names.map(String::len))?;
    at_most(REFUSAL_LINES_MAX, "lines of refusals", [overview.refusals().map(|(_, why)| why.lines().count()).sum()])
}

pub(super) fn check_schema(schema: &Schema) -> Result<(), Refused> {
    at_most(SYSTEMS_MAX, "systems in a schema", [schema.systems.len()])?;
    at_most(NAME_BYTES_MAX, "bytes in a name", schema.systems.iter().map(|it| it.path.len()))?;
    let linked = schema.links.iter().map(|link| linked_bytes(schema, link));
    at_most(LINKED_BYTES_MAX, "bytes of paths in links", [linked.sum()])
}

fn linked_bytes(schema: &Schema, link: &Link) -> usize {
    let stops = if let LinkKind::Nested { stops } = &link.kind { &stops[..] } else { &[] };
    let contacts = link.to.iter().chain(stops).chain([&link.from]).map(|it| schema.contacts[*it].path.len());
    contacts.chain(link.state.map(|it| schema.states[it].path.len())).sum()
}

pub(super) fn check_descriptor(descriptor: &Descriptor) -> Result<(), Refused> {
    let hosts = || descriptor.places.values().flat_map(|it| &it.hosts);
    at_most(ENTRIES_MAX, "places", [descriptor.places.len()])?;
    at_most(INSTANCES_MAX, "hosts in all places", [hosts().count()])?;
    at_most(NAME_BYTES_MAX, "bytes in a name", hosts().chain(descriptor.places.keys()).map(String::len))
}

/// A subsystem without a place inherits all instances of the one around it.
pub(super) fn check_instances(schema: &Schema, descriptor: &Descriptor) -> Result<(), Refused> {
    let subsystems = BTreeSet::from_iter(schema.contacts.iter().filter(|it| it.crosses).map(|it| it.system));
    let instances = subsystems.into_iter().map(|it| descriptor.instances_of(&schema.systems[it].path).count());
    at_most(INSTANCES_MAX, "instances of subsystems", [instances.sum()])
}

fn at_most(limit: usize, what: &str, counts: impl IntoIterator<Item = usize>) -> Result<(), Refused> {
    let Some(count) = counts.into_iter().find(|count| *count > limit) else { return Ok(()) };
    let text = format!("There are {count} {what}, and the API handles at most {limit}; use \"quorate grid\" instead");
    Err(Refused { status: TOO_LARGE, text: text.into() })
}
