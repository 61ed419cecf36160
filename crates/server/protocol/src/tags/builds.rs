//! Which builds of Consul may call our servers. Any other may count on a filter or a field that we don't know.

use super::names::{BUILD, Tags, value};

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

/// Fails with a sentence, unless the member with this name runs a version of Consul that was tested.
pub fn check_release(name: &str, version: &str) -> Result<(), String> {
    if release(version).is_some_and(|[major, minor, _]| TESTED.contains(&[major, minor])) && !version.contains("ent") {
        return Ok(());
    }
    let tested = TESTED.map(|[major, minor]| format!("{major}.{minor}")).join(" and ");
    Err(format!(
        "{name:?} runs Consul {version:?}, which was not tested with Quorate's servers and might get wrong answers; \
         they accept the open editions of {tested}"
    ))
}

/// Checks that the Consul release in a member's tags is accepted.
pub fn check_build(name: &str, tags: &Tags) -> Result<(), String> {
    check_release(name, version(value(tags, BUILD)))
}
