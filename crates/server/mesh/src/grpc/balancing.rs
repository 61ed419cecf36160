//! How an instance is chosen: by a hash (A42), by load (A48), or in turn.

use std::time::Duration;

use super::gaps::Notes;
use super::routes::visible_header;
use crate::model::{BalancerPolicy, HashField, HashPolicy, LeastRequest, LoadBalancer, RingHash};

/// gRPC's default for the smallest ring, and its limit on the largest.
const RING_SIZE_MIN: u32 = 1_024;
const RING_SIZE_MAX: u32 = 4_096;
/// How many instances gRPC compares.
const CHOICES_MIN: u32 = 2;
const CHOICES_MAX: u32 = 10;

/// A resolver's `LoadBalancer`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Balancing {
    /// How an instance is chosen.
    pub policy: Policy,
    /// What a ring hashes.
    pub hashed: Vec<Hashed>,
}

/// The policies of gRPC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// In turn.
    #[default]
    RoundRobin,
    /// The least busy of this many, or in turn if the library lacks that.
    LeastRequest(u32),
    RingHash {
        /// The smallest size of the ring.
        minimum: u32,
        /// The largest, which is no less.
        maximum: u32,
    },
}

/// One part of a call's hash.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Hashed {
    /// `None` stands for the channel.
    pub header: Option<String>,
    /// Whether the parts after it don't count if a call has this one.
    pub is_terminal: bool,
}

/// `connect_timeout` is zero unless the resolver sets it.
pub(super) fn of(balancer: Option<&LoadBalancer>, connect_timeout: Duration, gaps: &mut Notes<'_>) -> Balancing {
    gaps.add_if(!connect_timeout.is_zero(), "ConnectTimeout has no effect");
    let Some(LoadBalancer { policy, ring_hash, least_request, hash_policies }) = balancer else {
        return Balancing::default();
    };
    let policy = match policy.unwrap_or(BalancerPolicy::RoundRobin) {
        BalancerPolicy::RoundRobin => Policy::RoundRobin,
        BalancerPolicy::Random => {
            gaps.add("the Policy random means round_robin");
            Policy::RoundRobin
        }
        BalancerPolicy::LeastRequest => {
            let LeastRequest { choice_count } = least_request.clone().unwrap_or_default();
            gaps.add(
                "the Policy least_request means round_robin in libraries that lack it, such as those of C++ and Python",
            );
            gaps.add_if(choice_count > CHOICES_MAX, "ChoiceCount is at most 10");
            Policy::LeastRequest(choice_count.clamp(CHOICES_MIN, CHOICES_MAX))
        }
        BalancerPolicy::RingHash => ring(&ring_hash.clone().unwrap_or_default(), gaps),
        BalancerPolicy::Maglev => {
            gaps.add("the Policy maglev means ring_hash");
            ring(&RingHash::default(), gaps)
        }
    };
    Balancing { policy, hashed: hash_policies.iter().filter_map(|policy| hashed(policy, gaps)).collect() }
}

fn ring(&RingHash { minimum_ring_size, maximum_ring_size }: &RingHash, gaps: &mut Notes<'_>) -> Policy {
    gaps.add_if(
        minimum_ring_size.max(maximum_ring_size) > RING_SIZE_MAX,
        "the sizes in RingHashConfig are at most 4096",
    );
    let or = |size, default| if size == 0 { default } else { size };
    let maximum = or(maximum_ring_size, RING_SIZE_MAX).min(RING_SIZE_MAX);
    Policy::RingHash { minimum: or(minimum_ring_size, RING_SIZE_MIN).min(maximum), maximum }
}

fn hashed(policy: &HashPolicy, gaps: &mut Notes<'_>) -> Option<Hashed> {
    let HashPolicy { field, field_value, source_ip, terminal, cookie: _ } = policy;
    let header = match field {
        _ if *source_ip => {
            gaps.add("SourceIP in HashPolicies keeps each channel on one instance, not each address");
            None
        }
        Some(HashField::Header) => {
            let name = visible_header(field_value);
            gaps.add_if(
                name.is_none(),
                "HashPolicies can't hash headers such as :authority, user-agent, grpc-* or *-bin",
            );
            Some(name?)
        }
        Some(HashField::Cookie | HashField::QueryParameter) => {
            gaps.add("a cookie or a query_parameter in HashPolicies has no effect");
            return None;
        }
        None => return None,
    };
    Some(Hashed { header, is_terminal: *terminal })
}
