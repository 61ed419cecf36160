//! Intentions, in the entry of their destination and each on its own.

use std::cmp::Reverse;

use serde_json::Value;

use super::matching::PermissionMatch;
use super::names::service_or_all;
use super::record::record;
use super::routing::NO_PEERS;
use super::values::Texts;
use super::words::Action;
use crate::context::ensure;
use crate::error::InvalidEntry;
use crate::shape::Shape::{Any, Time};
use crate::tree::{WILDCARD, or};

/// How often permissions may alternate between `allow` and `deny`. Each change nests the condition, and Envoy reads only
/// 100 levels of a message.
const RUNS_MAX: usize = 24;
const NO_JWTS: &str = "Quorate does not verify JWTs in the mesh";

record! {
    pub struct ServiceIntentions {
        kind: String = always("Kind"),
        name: String = always("Name").checked(service_or_all),
        sources: Vec<Source> = always("Sources"),
        jwt: Option<JwtRequirement> = if_given("JWT").unserved(NO_JWTS),
        meta: Texts = if_set("Meta"),
    }

    /// An intention in the entry of its destination.
    pub struct Source {
        name: String = always("Name").checked(service_or_all),
        action: Action = if_set("Action"),
        permissions: Vec<Permission> = if_set("Permissions"),
        precedence: u64 = always("Precedence"),
        legacy_id: String = if_set("LegacyID"),
        source_type: String = always("Type"),
        description: String = if_set("Description"),
        legacy_meta: Texts = if_set("LegacyMeta"),
        legacy_create_time: String = if_set("LegacyCreateTime").stored_as(Time),
        legacy_update_time: String = if_set("LegacyUpdateTime").stored_as(Time),
        peer: String = if_set("Peer"),
        sameness_group: String = if_set("SamenessGroup").unserved(NO_PEERS),
    }

    /// An intention on its own.
    pub struct Intention {
        created_at: String = if_set("CreatedAt"),
        updated_at: String = if_set("UpdatedAt"),
        id: String = if_set("ID"),
        description: String = if_set("Description"),
        source_namespace: String = always("SourceNS"),
        source_name: String = always("SourceName").checked(service_or_all),
        destination_namespace: String = always("DestinationNS"),
        destination_name: String = always("DestinationName").checked(service_or_all),
        source_partition: String = if_set("SourcePartition"),
        destination_partition: String = if_set("DestinationPartition"),
        source_peer: String = if_set("SourcePeer"),
        source_sameness_group: String = if_set("SourceSamenessGroup"),
        source_type: String = always("SourceType"),
        action: Action = if_set("Action"),
        permissions: Vec<Permission> = if_set("Permissions"),
        jwt: Option<JwtRequirement> = if_given("JWT"),
        /// Old clients send it, but it has never had an effect.
        default_address: Value = never("DefaultAddr").stored_as(Any),
        /// Old clients send it, but it has never had an effect.
        default_port: Value = never("DefaultPort").stored_as(Any),
        meta: Texts = if_set("Meta"),
        precedence: u64 = always("Precedence"),
        hash: String = if_set("Hash"),
        create_index: u64 = always("CreateIndex"),
        modify_index: u64 = always("ModifyIndex"),
    }

    /// What an intention decides about some HTTP requests.
    pub struct Permission {
        action: Action = always("Action"),
        http: Option<PermissionMatch> = if_given("HTTP"),
        jwt: Option<JwtRequirement> = if_given("JWT").unserved(NO_JWTS),
    }

    /// The tokens that requests must carry.
    pub struct JwtRequirement {
        providers: Vec<RequiredProvider> = if_set("Providers"),
    }

    /// An issuer whose tokens are accepted.
    pub struct RequiredProvider {
        name: String = if_set("Name"),
        verify_claims: Vec<Claim> = if_set("VerifyClaims"),
    }

    /// A value that a token must have.
    pub struct Claim {
        path: Vec<String> = if_set("Path"),
        value: String = if_set("Value"),
    }
}

impl ServiceIntentions {
    /// Whether all connections need a JWT. Nobody verifies one, so they are denied.
    pub fn needs_jwt(&self) -> bool {
        is_required(self.jwt.as_ref())
    }

    /// Fills in what servers maintain, and sorts the sources by precedence.
    pub(crate) fn normalize(&mut self) {
        // The gaps are for wildcards in namespaces, which Consul Enterprise has.
        let highest = if self.name == WILDCARD { 6 } else { 9 };
        for source in &mut self.sources {
            source.precedence = highest - u64::from(source.name == WILDCARD);
            source.source_type = or(&source.source_type, "consul").to_owned();
        }
        self.sources.sort_by_key(|source| Reverse(source.precedence));
    }

    /// Intentions keep their ids only as long as all writes to their destination go by id.
    pub(crate) fn forget_ids(&mut self) {
        for source in &mut self.sources {
            source.legacy_id.clear();
            source.legacy_create_time.clear();
            source.legacy_update_time.clear();
        }
    }

    /// The names of all JWT providers that it refers to.
    pub(crate) fn jwt_providers(&self) -> impl Iterator<Item = &str> {
        let permissions = self.sources.iter().flat_map(|source| &source.permissions);
        let requirements = permissions.flat_map(|permission| &permission.jwt).chain(&self.jwt);
        requirements.flat_map(|it| &it.providers).map(|provider| provider.name.as_str())
    }
}

impl Intention {
    /// Whether all connections to its destination need a JWT.
    pub fn needs_jwt(&self) -> bool {
        is_required(self.jwt.as_ref())
    }
}

impl Source {
    /// Whether it is about a service of this cluster.
    pub fn is_local(&self) -> bool {
        self.peer.is_empty() && self.sameness_group.is_empty()
    }

    /// Who it is about. An entry has one source for each.
    pub(crate) fn caller(&self) -> [&str; 3] {
        [&self.name, &self.peer, &self.sameness_group]
    }

    /// Whether it says the same. A write of the entry drops ids and their times, so those don't count.
    pub(crate) fn says_the_same(&self, other: &Self) -> bool {
        (self.caller(), &self.action, &self.permissions) == (other.caller(), &other.action, &other.permissions)
            && (&self.description, &self.source_type) == (&other.description, &other.source_type)
            && (other.legacy_meta.is_empty() || !other.legacy_id.is_empty())
    }
}

impl Permission {
    /// Whether it allows the requests that it matches. Nobody verifies JWTs, so one that asks for them denies.
    pub fn allows(&self) -> bool {
        self.action == Action::Allow && !is_required(self.jwt.as_ref())
    }

    /// Groups the neighbours that decide alike. Fails if Envoy couldn't take so many groups.
    pub(crate) fn runs(permissions: &[Self]) -> Result<Vec<&[Self]>, InvalidEntry> {
        let runs = Vec::from_iter(permissions.chunk_by(|one, next| one.allows() == next.allows()));
        ensure!(runs.len() <= RUNS_MAX, "they change between allow and deny more than {RUNS_MAX} times");
        Ok(runs)
    }
}

/// Converts in both directions between the two forms of an intention, by the fields that both have.
macro_rules! same_fields {
    ($($inside:ident: $alone:ident),*) => {
        impl From<Source> for Intention {
            fn from(source: Source) -> Self {
                Self { $($alone: source.$inside,)* ..Self::default() }
            }
        }

        impl From<Intention> for Source {
            fn from(intention: Intention) -> Self {
                Self { $($inside: intention.$alone,)* }
            }
        }
    };
}

same_fields! {
    name: source_name, source_type: source_type, peer: source_peer, sameness_group: source_sameness_group,
    action: action, permissions: permissions, precedence: precedence, description: description,
    legacy_id: id, legacy_meta: meta, legacy_create_time: created_at, legacy_update_time: updated_at
}

fn is_required(jwt: Option<&JwtRequirement>) -> bool {
    jwt.is_some_and(|jwt| !jwt.providers.is_empty())
}
