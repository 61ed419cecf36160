//! Datacenters that join each other with tokens. Each has its own CA, gossip key and roster, so it needs no other.
//!
//! The primary keeps the list of datacenters. A new one gets into it with a join token. From then on, its certificates
//! prove who it is: its leader reports its roots and servers, and gets the others' in return, with the keys of the WAN
//! pool and its tokens. Each has the whole list, so any of them can become the primary.
//!
//! **Invariant:** a datacenter's tokens belong to its root. A server that is removed knows both, and both are replaced.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::names::is_datacenter_name;
use quorate_consensus::BoxFuture;
use quorate_protocol::{DatacenterApplication, DatacenterReport, InvalidRequest, LinkState, Refusal, calls};
use quorate_state::{
    AclEntry, AclId, AclOperation, Federate, FederationAccess, JoinRole, JoinedDatacenter, RemoteServer, Roster,
    RosterOperation, Secret, Token,
};
use tokio::time::sleep;
use tracing::{info, warn};
use uuid::Uuid;

use super::Ca;
use super::membership::Membership;
use super::roster::{change, dns_grants};
use crate::acl::commit;
use crate::federation::wan::Wan;
use crate::leader::{Duty, Leader};
use crate::routing::LeaderWait;
use crate::routing::members::Presence;
use crate::server::Leading;

/// How often a leader reports. The WAN pool doesn't mind missing a key for that long: links don't depend on it.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

type Datacenters = BTreeMap<String, JoinedDatacenter>;

/// The global tokens that the primary creates for a datacenter.
#[derive(Clone, Copy)]
enum Purpose<'a> {
    /// It lasts as long as this root signs.
    Replication(&'a str),
    /// So does this.
    Dns(&'a str),
    Management,
}

impl Purpose<'_> {
    fn description(self, datacenter: &str) -> String {
        match self {
            Self::Replication(_) => format!("Replication token of {datacenter}"),
            Self::Dns(_) => format!("DNS token of {datacenter}"),
            Self::Management => format!("First management token of {datacenter}"),
        }
    }

    fn accessor(self, datacenter: &str) -> Uuid {
        let root = if let Self::Replication(root) | Self::Dns(root) = self { root } else { "" };
        Secret { exposed: self.description(datacenter) + root }.digest().id()
    }
}

/// The root that signs for a datacenter, unless that was removed.
fn signing_root<'a>(datacenters: &'a Datacenters, name: &str) -> Option<&'a str> {
    datacenters.get(name).filter(|it| !it.is_removed)?.roots.first().map(String::as_str)
}

impl Ca {
    fn wan(&self) -> Result<&Wan, Refusal> {
        let lack = || Refusal::Conflict("the leader can't reach other datacenters without ports.serf_wan".to_owned());
        self.wan.as_deref().ok_or_else(lack)
    }

    /// A datacenter that was rebuilt comes back under its name. One that answers must not lose it to a newcomer.
    pub(super) fn check_may_join(&self, name: &str, membership: &Membership<'_>) -> Result<(), InvalidRequest> {
        let state = self.store.published();
        let link = self.wan().map_err(|lack| lack.to_string())?.link(name);
        let answers = link.is_ok_and(|link| matches!(link.state(), LinkState::Up | LinkState::NoLeader));
        if let Some(primary) = self.local.remote_primary(&state) {
            Err(format!("datacenters join the primary; create the token in {primary:?}").into())
        } else if membership.is_being_secured() {
            Err("datacenters can join once all members of this one have".into())
        } else if !is_datacenter_name(name) || name != name.to_ascii_lowercase() {
            Err("the name of a datacenter takes lower-case letters, digits, - and _".into())
        } else if name == self.local.datacenter() || answers {
            Err(format!("a datacenter with the name {name:?} runs already").into())
        } else if state.federation().is_some_and(|federation| federation.has_removed(name)) {
            Err(format!("{name:?} was removed; run `quorate operator datacenters readmit {name}` first").into())
        } else {
            Ok(())
        }
    }

    /// This datacenter's servers, as the others reach them.
    pub(super) fn servers_in_wan(&self, roster: &Roster) -> Result<Vec<RemoteServer>, Refusal> {
        let suffix = format!(".{}", self.local.datacenter());
        let members = self.wan()?.members().filter(|member| member.presence != Presence::Left);
        let own = members.filter(|member| member.name.strip_suffix(&suffix).and_then(|it| roster.node(it)).is_some());
        let servers = own.filter_map(|member| {
            let server = member.server()?;
            Some(RemoteServer {
                id: server.id,
                address: server.address.to_string(),
                member: member.address.to_string(),
            })
        });
        let mut servers = Vec::from_iter(servers);
        servers.sort_by_key(|server| server.id);
        Ok(servers)
    }

    fn describe(&self, Membership { ca, roster, .. }: &Membership<'_>) -> Result<JoinedDatacenter, Refusal> {
        let roots = ca.roots.iter().map(|root| root.certificate.clone()).collect();
        Ok(JoinedDatacenter { roots, servers: self.servers_in_wan(roster)?, ..JoinedDatacenter::default() })
    }

    pub(super) async fn admit_datacenter(
        &self,
        application: &DatacenterApplication,
        wait: LeaderWait,
    ) -> Result<FederationAccess, Refusal> {
        let DatacenterApplication { name, root, join_token, management_token } = application;
        let leader = self.registrar(wait).await?.leader;
        let state = self.store.snapshot();
        let membership = Membership::of(&state)?;
        let known = membership.roster.federation.as_ref().and_then(|access| access.datacenters.get(name));
        let id = join_token.digest().id();
        // The answer may have been lost.
        let is_repeated = known.is_some_and(|known| known.token == Some(id) && known.roots.first() == Some(root));
        let role = JoinRole::Datacenter(name.clone());
        let token = (!is_repeated).then(|| self.check_token(membership.roster, join_token, &role)).transpose()?;
        self.check_may_join(name, &membership).map_err(Refusal::denied)?;
        quorate_ca::Certificate::read(root).map_err(Refusal::denied)?;
        let entry = JoinedDatacenter { roots: vec![root.clone()], token: Some(id), ..JoinedDatacenter::default() };
        self.update_datacenters(leader, Some((name, entry)), token).await?;
        self.delete_token(leader, name, Purpose::Management).await?;
        self.provide(leader, name, Purpose::Management, management_token.clone()).await?;
        info!(datacenter = name, "a datacenter has joined");
        self.access_of(leader, name).await
    }

    pub(super) async fn take_report(
        &self,
        DatacenterReport { name, roots, servers, version }: &DatacenterReport,
        wait: LeaderWait,
    ) -> Result<FederationAccess, Refusal> {
        let leader = self.registrar(wait).await?.leader;
        let state = self.store.snapshot();
        if self.local.remote_primary(&state).is_some() {
            return Err(Refusal::NotPrimary);
        }
        let known = Membership::of(&state)?.roster.federation.as_ref().and_then(|it| it.datacenters.get(name));
        let known = known.filter(|known| !known.is_removed).ok_or(Refusal::NoPath)?;
        let reported = JoinedDatacenter { roots: roots.clone(), servers: servers.clone(), ..Default::default() };
        if reported != *known {
            self.update_datacenters(leader, Some((name, reported)), None).await?;
        }
        let mut access = self.access_of(leader, name).await?;
        if access.version == *version {
            access.datacenters.clear();
        }
        Ok(access)
    }

    /// On the primary, brings the list up to date, with this entry. `token` is a join token that pays for it.
    async fn update_datacenters(
        &self,
        leader: Leading<'_>,
        entry: Option<(&str, JoinedDatacenter)>,
        token: Option<Uuid>,
    ) -> Result<(), Refusal> {
        let own = self.local.datacenter();
        let state = self.store.snapshot();
        let membership = Membership::of(&state)?;
        let old = membership.roster.federation.clone().unwrap_or_default();
        let mut datacenters = old.datacenters.clone();
        // One that was readmitted has to join again, because its old CA may be in the wrong hands.
        datacenters.retain(|name, datacenter| {
            let is_removed = state.federation().is_some_and(|federation| federation.has_removed(name));
            !std::mem::replace(&mut datacenter.is_removed, is_removed) || is_removed
        });
        datacenters.insert(own.to_owned(), self.describe(&membership)?);
        datacenters.extend(entry.map(|(name, entry)| (name.to_owned(), entry)));
        let mut is_removal = false;
        for name in old.datacenters.keys() {
            let now = signing_root(&datacenters, name);
            let Some(root) = signing_root(&old.datacenters, name).filter(|root| now != Some(root)) else { continue };
            let of_datacenter = now.is_none().then_some(Purpose::Management);
            for purpose in [Purpose::Replication(root), Purpose::Dns(root)].into_iter().chain(of_datacenter) {
                self.delete_token(leader, name, purpose).await?;
            }
            is_removal |= name != own;
        }
        let version = if datacenters == old.datacenters { old.version } else { self.local.host.random.uuid() };
        let access = self.with_secrets(leader, own, version, datacenters).await?;
        if access != *old {
            let replaces = membership.roster.federation.as_ref().map(|old| old.version);
            change(leader, RosterOperation::Federate(Federate { replaces, access: access.into(), token, is_removal }))
                .await?;
        }
        Ok(())
    }

    /// What the primary grants a datacenter that is in its list.
    async fn access_of(&self, leader: Leading<'_>, name: &str) -> Result<FederationAccess, Refusal> {
        let own = Membership::of(&self.store.published())?.roster.federation.clone().unwrap_or_default();
        self.with_secrets(leader, name, own.version, own.datacenters.clone()).await
    }

    async fn with_secrets(
        &self,
        leader: Leading<'_>,
        name: &str,
        version: Uuid,
        datacenters: Datacenters,
    ) -> Result<FederationAccess, Refusal> {
        let gossip_keys = Membership::of(&self.store.published())?.keys.gossip.clone();
        let root = signing_root(&datacenters, name).ok_or(Refusal::NoPath)?;
        let replication_token = self.provide(leader, name, Purpose::Replication(root), Secret::default()).await?;
        let dns_token = self.provide(leader, name, Purpose::Dns(root), Secret::default()).await?;
        let primary = self.local.datacenter().to_owned();
        Ok(FederationAccess { primary, gossip_keys, replication_token, dns_token, version, datacenters })
    }

    /// The secret of a datacenter's token. A missing one is created with this `secret`, or a random one if that is empty.
    async fn provide(
        &self,
        leader: Leading<'_>,
        name: &str,
        purpose: Purpose<'_>,
        secret: Secret,
    ) -> Result<Secret, Refusal> {
        let accessor = purpose.accessor(name);
        if let Some(token) = self.store.published().token(accessor) {
            return Ok(token.secret.clone());
        }
        let management = self.acl.management_token(secret, &purpose.description(name));
        let mut token = Token { accessor, ..Arc::unwrap_or_clone(management) };
        if let Purpose::Dns(_) = purpose {
            token.grants = dns_grants();
        }
        let secret = token.secret.clone();
        commit(leader, AclOperation::Create(AclEntry::Token(token.into()))).await.map(|_| secret)
    }

    async fn delete_token(&self, leader: Leading<'_>, name: &str, purpose: Purpose<'_>) -> Result<(), Refusal> {
        let accessor = purpose.accessor(name);
        if self.store.published().token(accessor).is_some() {
            commit(leader, AclOperation::Delete(AclId::Token(accessor))).await?;
        }
        Ok(())
    }

    /// Tells the primary about this datacenter, and keeps its answer.
    async fn report(&self) -> Result<(), Refusal> {
        let name = self.local.datacenter();
        let state = self.store.snapshot();
        let Ok(membership) = Membership::of(&state) else { return Ok(()) };
        let is_removed = state.federation().is_some_and(|federation| federation.has_removed(name));
        let Some(old) = membership.roster.federation.clone().filter(|_| !is_removed) else { return Ok(()) };
        let leader = self.registrar(self.role.router().timeouts().leader_wait).await?.leader;
        let Some(primary) = self.local.remote_primary(&state).map(str::to_owned) else {
            return self.update_datacenters(leader, None, None).await;
        };
        let JoinedDatacenter { roots, servers, .. } = self.describe(&membership)?;
        // The call may take long, and a snapshot holds on to memory.
        drop(state);
        let report = DatacenterReport { name: name.to_owned(), roots, servers, version: old.version };
        let mut access = self.wan()?.link(&primary)?.call(calls::report_datacenter(report.into()).to(&primary)).await?;
        if access.version == old.version {
            access.datacenters.clone_from(&old.datacenters);
        }
        if access == *old {
            return Ok(());
        }
        let federate = Federate { replaces: Some(old.version), access: access.into(), token: None, is_removal: false };
        change(leader, RosterOperation::Federate(federate)).await
    }
}

/// The leader's duty: keeps the list of datacenters current.
pub(crate) struct Federator(pub(crate) Arc<Ca>);

impl Duty for Federator {
    fn run(&self, _: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut failures = 0_u32;
            loop {
                match self.0.report().await {
                    Ok(()) => failures = 0,
                    Err(refusal) => {
                        failures += 1;
                        // A single failure is usual while a link comes up, or the primary moves.
                        if failures % 60 == 5 {
                            warn!(%refusal, "can't exchange keys with the primary datacenter");
                        }
                    }
                }
                sleep(REPORT_INTERVAL).await;
            }
        })
    }
}
