//! The agent about itself: `/v1/agent/self` and `/v1/agent/version`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use quorate_api as api;
use quorate_base::duration::go_text;
use quorate_protocol::PoolMember;
use serde_json::json;

use super::agent_stats::{Texts, stats};
use super::envoys;
use super::pool::{member_named, statistics, view};
use crate::call::Call;
use crate::reply::{Outcome, Refused};
use crate::settings::Terms;

pub(super) async fn agent_self(call: Call) -> Result<Outcome, Refused> {
    let settings = &call.server.settings;
    let in_force = call.server.in_force();
    let datacenter = call.server.node.datacenter();
    let member = member_named(&call, &settings.node_name).await?;
    let pool = statistics(&call).await?;
    let (session_ttl_min, _) = in_force.terms.limits.session_ttls();
    let answer = api::AgentSelf {
        config: api::AgentConfig {
            datacenter: datacenter.into(),
            primary_datacenter: call.server.node.primary_datacenter().into(),
            node_name: (&*settings.node_name).into(),
            node_id: (&*settings.node_id).into(),
            revision: (&*settings.revision).into(),
            server: call.server.node.is_server(),
            version: (&*settings.consul_version).into(),
            build_date: (&*settings.build_date).into(),
            quorate_version: (&*settings.quorate_version).into(),
            session_ttl_min: Some(session_ttl_min.0),
        },
        debug_config: debug_config(&call, &in_force.terms, member.as_ref()),
        coordinate: Some(pool.coordinate.into()),
        member: member.as_ref().map(view).unwrap_or_default(),
        stats: stats(&call, &pool, member.as_ref()).await?,
        meta: own_meta(&call),
    };
    Ok(Outcome::Ready(call.json(&WithXds { agent: answer, xds: envoys::support(&call) })))
}

/// The API's struct is public and exhaustive, so it can't get a field.
#[derive(serde::Serialize)]
struct WithXds<'a> {
    #[serde(flatten)]
    agent: api::AgentSelf<'a>,
    #[serde(rename = "xDS", skip_serializing_if = "Option::is_none")]
    xds: Option<serde_json::Value>,
}

/// The metadata of this node, as registered in the catalog.
fn own_meta(call: &Call) -> Texts {
    let meta = call.server.node.leader().registration().node.meta.clone();
    meta.into_iter().map(|(key, value)| (key.into(), value.into())).collect()
}

/// The parts of Consul's runtime configuration that have a meaning here, under Consul's names.
fn debug_config(
    call: &Call,
    terms: &Terms,
    member: Option<&PoolMember>,
) -> BTreeMap<Cow<'static, str>, serde_json::Value> {
    let settings = &call.server.settings;
    let datacenter = call.server.node.datacenter();
    let entries = [
        ("ACLsEnabled", json!(call.server.node.acl().config().is_some())),
        ("AdvertiseAddrLAN", json!(settings.advertise_address)),
        ("Datacenter", json!(datacenter)),
        ("DataDir", json!(settings.data_directory)),
        ("DefaultQueryTime", json!(go_text(terms.limits.wait_default))),
        ("DevMode", json!(settings.pretty_always)),
        // Whether there are pprof routes. Consul's `debug` command does not start without this key.
        ("EnableDebug", json!(false)),
        ("KVMaxValueSize", json!(terms.limits.kv_value_bytes_max)),
        ("MaxQueryTime", json!(go_text(terms.limits.wait_max))),
        ("NodeID", json!(settings.node_id)),
        ("NodeName", json!(settings.node_name)),
        ("PrimaryDatacenter", json!(call.server.node.primary_datacenter())),
        ("Revision", json!(settings.revision)),
        ("SerfAdvertiseAddrLAN", json!(member.map(|member| format!("tcp://{}", member.address)).unwrap_or_default())),
        ("SerfPortLAN", json!(settings.gossip_port)),
        ("ServerMode", json!(call.server.node.is_server())),
        ("ServerPort", json!(settings.server_port)),
        ("SessionTTLMin", json!(terms.limits.session_ttls().0.to_string())),
        ("TxnMaxReqLen", json!(terms.limits.txn_body_bytes_max)),
        ("Version", json!(settings.consul_version)),
    ];
    let all = terms.debug_config.clone().into_iter().chain(entries).chain(envoys::ports(call));
    all.map(|(name, value)| (name.into(), value)).collect()
}

pub(super) async fn version(call: Call) -> Result<Outcome, Refused> {
    let settings = &call.server.settings;
    let version = api::AgentVersion {
        sha: (&*settings.revision).into(),
        build_date: (&*settings.build_date).into(),
        human_version: (&*settings.consul_version).into(),
        fips: "".into(),
        quorate_version: (&*settings.quorate_version).into(),
    };
    Ok(Outcome::Ready(call.json(&version)))
}
