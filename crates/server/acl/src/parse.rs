//! Reads the text of a policy, in HCL or JSON.
//!
//! ```text
//! operator = "read"
//! key_prefix "app/" { policy = "list" }
//! service "web" { policy = "write"  intentions = "read" }
//! ```
//!
//! Every block counts, also under a repeated key in JSON: losing one could lose a `deny`. For the same reason a policy
//! that can't be read must never just be skipped.
//!
//! A *flaw* is a part that Consul accepts, but that doesn't do what it says. [`check`] refuses it when a policy is
//! written. [`parse`] reads stored policies, and turns each flaw into a [limit](crate::limits).
//!
//! Keywords may have any case, and so may `deny`. A grant with capitals counts only where it does in Consul, so that a
//! restored token gains nothing: `key "a" { policy = "Read" }` does, `acl = "Write"` does not.

use quorate_hcl::syntax::{Key, LineColumn, Shape};

use crate::entry::{Entry, KEYWORDS, stem, subject};
use crate::error::{Error, Problem, TEXT_BYTES_MAX, excerpt};
use crate::limits;
use crate::mistake::{self, Mistake};
use crate::resource::{Access, Level, Resource};
use crate::rules::Rules;
use crate::table::{Scope, Table};

/// A policy that was read.
#[derive(Clone, Debug, Default)]
pub struct Parsed {
    pub rules: Rules,
    /// Its first flaw. Only a policy from Consul or from an earlier release can have one.
    pub flaw: Option<Error>,
}

/// Checks the text of a policy that is about to be written: all of it must have an effect.
pub fn check(text: &str) -> Result<(), Error> {
    let mut parsed = Parsed::default();
    let read = parsed.read(text);
    // A misspelt `policy` is the cause of the error that follows it.
    parsed.flaw.map_or(read, Err)
}

/// Reads the text of a stored policy, up to its first error. An empty text has no rules.
pub fn parse(text: &str) -> Result<Parsed, Error> {
    let mut parsed = Parsed::default();
    parsed.read(text)?;
    Ok(parsed)
}

/// What the blocks for one name say. They are merged first, so that a long name is not copied for each.
#[derive(Default)]
struct Levels {
    policy: Option<Level>,
    intentions: Option<Level>,
    policy_limit: Option<Level>,
    intentions_limit: Option<Level>,
}

impl Parsed {
    fn read(&mut self, text: &str) -> Result<(), Error> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(Error { place: LineColumn { line: 1, column: 1 }, problem: Problem::TooLong(text.len()) });
        }
        let items = quorate_hcl::parse_syntax(text).map_err(|quorate_hcl::Error { line, column, problem }| Error {
            place: LineColumn { line, column },
            problem: Problem::Syntax(problem),
        })?;
        let mut attributes = [None; Resource::ALL.len()];
        for entry in items.iter().map(Entry::of) {
            match subject(&entry.keyword()) {
                Some((resource, scope)) if resource.has_names() => self.read_rules(resource, scope, entry)?,
                Some((resource, _)) => self.read_attribute(resource, entry, &mut attributes[resource as usize])?,
                None => self.read_other(entry)?,
            }
        }
        Ok(())
    }

    /// Reads `operator = "read"`. `current` is what the policy has said about that resource so far.
    fn read_attribute(
        &mut self,
        resource: Resource,
        entry: Entry<'_>,
        current: &mut Option<Level>,
    ) -> Result<(), Error> {
        if let Some(replaced) = self.set_level(resource, entry, current)? {
            self.rules.add_limit(resource, Scope::Prefix, b"", replaced);
        }
        let mut table = Table::default();
        match *current {
            Some(Level::Capitalized(access)) => {
                self.rules.add_limit(resource, Scope::Prefix, b"", Level::Grant(access))
            }
            Some(level) => table.add(Scope::Prefix, b"", level),
            None => {}
        }
        *self.rules.table_mut(resource) = table;
        Ok(())
    }

    /// Sets `current` to the entry's level. Returns the earlier level, if there was a different one.
    fn set_level(
        &mut self,
        resource: Resource,
        entry: Entry<'_>,
        current: &mut Option<Level>,
    ) -> Result<Option<Level>, Error> {
        let level = entry.level(resource)?;
        // `read` yields to every other level anyway. But a service's `Read` also denies its intentions.
        let is_harmless = |access| access == Access::Read && resource.has_names() && resource != Resource::Service;
        if let Some(Level::Capitalized(access)) = level
            && !is_harmless(access)
        {
            self.note(entry.node.place, Problem::Capitalized(access.word()));
        }
        let replaced = std::mem::replace(current, level).filter(|earlier| Some(*earlier) != level);
        if replaced.is_some() {
            self.note(entry.key.place, Problem::Repeated(excerpt(&entry.key.name)));
        }
        Ok(replaced)
    }

    /// Reads `key "web" { policy = "read" }`, or a block with several names.
    fn read_rules(&mut self, resource: Resource, scope: Scope, entry: Entry<'_>) -> Result<(), Error> {
        entry.children()?.into_iter().try_for_each(|rule| self.read_rule(resource, scope, rule))
    }

    /// Reads `"web" { policy = "read" }`.
    fn read_rule(&mut self, resource: Resource, scope: Scope, rule: Entry<'_>) -> Result<(), Error> {
        let blocks = match &rule.node.shape {
            Shape::List(blocks) if !blocks.is_empty() => blocks,
            _ => std::slice::from_ref(rule.node),
        };
        let mut levels = Levels::default();
        for node in blocks {
            self.read_block(resource, Entry { node, ..rule }, &mut levels)?;
        }
        let name = rule.key.name.as_bytes();
        let denies = [levels.policy, levels.intentions].contains(&Some(Level::Deny));
        let mistake = Mistake::in_rule(resource, scope, &rule.key.name, denies);
        if let Some(mistake) = mistake {
            self.note(rule.key.place, Problem::Unmatchable(excerpt(&rule.key.name), mistake));
        }
        let meant = mistake.and_then(|_| mistake::meant(resource, scope, &rule.key.name));
        for (resource, level, limit) in [
            (resource, levels.policy, levels.policy_limit),
            (Resource::Intention, levels.intentions, levels.intentions_limit),
        ] {
            if let Some(level) = level {
                self.rules.table_mut(resource).add(scope, name, level);
            }
            if let Some(limit) = limit {
                self.rules.add_limit(resource, scope, name, limit);
            }
            if let (Some((scope, name)), Some(level)) = (meant, level) {
                self.rules.add_limit(resource, scope, name.as_bytes(), level);
            }
        }
        Ok(())
    }

    /// Reads `{ policy = "read" }`.
    fn read_block(&mut self, resource: Resource, block: Entry<'_>, levels: &mut Levels) -> Result<(), Error> {
        let Key { place, name } = block.key;
        let fields = if block.is_attribute() && block.keyword() == "policy" {
            self.note(*place, Problem::NoName);
            if let Some(level) = limits::strictest([block]) {
                self.rules.add_limit(resource, Scope::Prefix, b"", level);
            }
            vec![block]
        } else {
            block.children()?
        };
        let known: &[&str] = if resource == Resource::Service { &["policy", "intentions"] } else { &["policy"] };
        let mut policy = None;
        let mut intentions = None;
        for field in fields {
            let keyword = field.keyword();
            let limit = match &*keyword {
                "policy" => self.set_level(resource, field, &mut policy)?,
                "intentions" if resource == Resource::Service => {
                    self.set_level(Resource::Intention, field, &mut intentions)?
                }
                _ => {
                    self.note_unknown(field, known)?;
                    limits::strictest([field])
                }
            };
            match quorate_base::spelling::nearest(&keyword, known.iter().copied()) {
                Some("intentions") => levels.intentions_limit = levels.intentions_limit.max(limit),
                _ => levels.policy_limit = levels.policy_limit.max(limit),
            }
        }
        let policy = policy.ok_or_else(|| Error { place: *place, problem: Problem::NoLevel(excerpt(name)) })?;
        levels.policy = levels.policy.max(Some(policy));
        levels.intentions = levels.intentions.max(intentions);
        Ok(())
    }

    /// Reads an entry that is about none of our resources.
    fn read_other(&mut self, entry: Entry<'_>) -> Result<(), Error> {
        match stem(&entry.keyword()) {
            // Consul 1.17 had workload identities, and consul-k8s writes rules for them. There are none to protect here.
            "identity" => {
                let mut unused = Self::default();
                let read = unused.read_rules(Resource::Service, Scope::Exact, entry);
                self.flaw = self.flaw.take().or(unused.flaw).or(read.err());
                return Ok(());
            }
            "partition" if is_only_about_peering(entry) => return Ok(()),
            "partition" | "namespace" => self.note(entry.key.place, Problem::Enterprise(excerpt(&entry.key.name))),
            _ => self.note_unknown(entry, &KEYWORDS)?,
        }
        limits::add_unknown(&mut self.rules, entry);
        Ok(())
    }

    fn note_unknown(&mut self, entry: Entry<'_>, known: &'static [&'static str]) -> Result<(), Error> {
        if entry.keyword() == "sentinel" {
            return Err(Error { place: entry.key.place, problem: Problem::Sentinel });
        }
        self.note(entry.key.place, Problem::Unknown(excerpt(&entry.key.name), known));
        Ok(())
    }

    fn note(&mut self, place: LineColumn, problem: Problem) {
        self.flaw.get_or_insert(Error { place, problem });
    }
}

/// consul-k8s gives mesh gateways `partition_prefix "" { peering = "read" }` whatever the edition. Nothing here needs
/// that permission, so nothing is lost.
fn is_only_about_peering(entry: Entry<'_>) -> bool {
    let is_peering = |rule: &Entry<'_>| rule.keyword() == "peering" && rule.level(Resource::Peering).is_ok();
    let has_only_peering = |partition: &Entry<'_>| partition.children().is_ok_and(|rules| rules.iter().all(is_peering));
    entry.children().is_ok_and(|partitions| partitions.iter().all(has_only_peering))
}
