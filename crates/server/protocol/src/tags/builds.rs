//! What members run, and which builds of Consul may call our servers. Any other may count on a filter or a field that
//! we don't know.

use std::fmt;

use quorate_gossip::NotAdmitted;
use quorate_state::{FORMAT_BASELINE, Format};

use super::names::{BUILD, FORMAT, ID, PROGRAM, PROGRAM_AMONG_CONSUL, PROGRAM_IN_MIXED_WAN, Tags, value};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuorateBuild<'a> {
    /// The number of its release.
    pub release: &'a str,
    /// Its commit; empty if that is unknown.
    pub revision: &'a str,
}

impl fmt::Display for QuorateBuild<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.revision {
            "" => f.write_str(self.release),
            revision => write!(f, "{}+{revision}", self.release),
        }
    }
}

/// The build of the member with these tags; `None` if it doesn't run Quorate.
pub fn quorate_build(tags: &Tags) -> Option<QuorateBuild<'_>> {
    let release = [PROGRAM, PROGRAM_AMONG_CONSUL, PROGRAM_IN_MIXED_WAN].into_iter().find_map(|name| tags.get(name))?;
    let revision = value(tags, BUILD).split_once(':').map_or("", |(_, revision)| revision);
    Some(QuorateBuild { release, revision })
}

/// Fails with a sentence if a member runs a Quorate from before the previous release.
pub(super) fn check_not_outdated(name: &str, tags: &Tags) -> Result<(), NotAdmitted> {
    if quorate_build(tags).is_some() && value(tags, FORMAT).parse().is_ok_and(|it: Format| it < FORMAT_BASELINE) {
        return Err(format!(
            "{name:?} runs a Quorate before 0.1.3; upgrade all agents to 0.1.3 and run quorate operator upgrade \
             finalize before you start a later release"
        )
        .into());
    }
    Ok(())
}

/// Major and minor versions. `testing/acceptance/differential` runs with a release of each.
const TESTED: [[u32; 2]; 2] = [[1, 8], [1, 13]];

/// The version in the tag `build`, which goes on with a revision.
pub(super) fn version(build: &str) -> &str {
    build.split_once(':').map_or(build, |(version, _)| version)
}

/// Major, minor and patch. A version may go on with "+ent" or "dev".
pub(super) fn release(version: &str) -> Option<[u32; 3]> {
    let mut numbers = version.split(|it: char| !it.is_ascii_digit()).filter_map(|it| it.parse().ok());
    Some([numbers.next()?, numbers.next()?, numbers.next()?])
}

/// Fails with a sentence, unless the member with this name runs a version of Consul that may call Quorate's servers.
/// What a newer one sends is judged call by call.
pub fn check_release(name: &str, version: &str) -> Result<(), NotAdmitted> {
    let [major, minor] = TESTED[0];
    if release(version).is_some_and(|release| release >= [major, minor, 0]) && !version.contains("ent") {
        return Ok(());
    }
    Err(format!(
        "{name:?} runs Consul {version:?}; Quorate's servers accept only the open edition from {major}.{minor} on"
    )
    .into())
}

/// Whether a release of this version's series has ever been run with Quorate's servers.
pub fn is_tested(version: &str) -> bool {
    release(version).is_some_and(|[major, minor, _]| TESTED.contains(&[major, minor]))
}

/// Checks that the Consul release in a member's tags is accepted.
pub fn check_build(name: &str, tags: &Tags) -> Result<(), NotAdmitted> {
    check_release(name, version(value(tags, BUILD)))
}

/// The newest format that the node with this id reads, if these tags are its own.
pub fn format_of(tags: &Tags, id: uuid::Uuid) -> Option<Format> {
    value(tags, FORMAT).parse().ok().filter(|_| value(tags, ID).parse() == Ok(id))
}
