//! Operators' changes to the federation, at a leader: amendments, and moving the primary.

use std::sync::Arc;
use std::time::Duration;

use quorate_mesh::Kind;
use quorate_protocol::{ACLS_TAG, Amendment, Caller, LinkState, Refusal, calls, unexpected};
use quorate_state::{Federation, Feed, OwnedPrefix, Response, Topic};
use tokio::time::Instant;
use uuid::Uuid;

use super::Datacenters;
use crate::routing::link::Link;
use crate::routing::members::Member;
use crate::routing::{LeaderWait, next_try};
use crate::server::accepted;

/// The most replicated prefixes. Each has a request waiting at its owner, from every other datacenter.
const PREFIXES_MAX: usize = 64;

/// The most names of removed datacenters.
const REMOVED_MAX: usize = 1_024;

/// The longest prefix. The federation travels in heartbeats.
const PREFIX_BYTES_MAX: usize = 255;

/// How long a change may take to come back from the primary, and a new federation to be founded.
const SPREADING: Duration = Duration::from_secs(3);

/// How long an operator waits for a planned move, or a merge.
const HANDOVER: Duration = Duration::from_secs(20);

impl Datacenters {
    /// The newest federation that this leader has heard of.
    async fn federation(&self, wait: LeaderWait) -> Result<Arc<Federation>, Refusal> {
        let leader = self.role.lead(wait).await?;
        self.until(&[Topic::Federation], SPREADING, |state| state.federation().is_some() || self.links().is_empty())
            .await;
        if let Some(newer) = self.newer_federation() {
            _ = leader.server.commit(&self.adoption(newer), None, wait).await?;
        }
        let own = self.store.published().federation().filter(|it| !it.has_removed(&self.local.datacenter)).cloned();
        own.ok_or_else(|| {
            Refusal::Conflict(
                "this datacenter is not in a federation: it has not joined one, was removed, or a \
                 server's retry_join_wan has not answered yet"
                    .to_owned(),
            )
        })
    }

    /// Commits an amendment, or has the primary do so.
    pub(super) async fn amend(&self, caller: &Caller, amendment: &Amendment, wait: LeaderWait) -> Result<(), Refusal> {
        loop {
            let old = self.federation(wait).await?;
            if old.primary != self.local.datacenter {
                self.amend_in_primary(&old, caller, amendment).await?;
                break;
            }
            if self.commit(self.amended(&old, amendment)?, wait).await? {
                break;
            }
        }
        if let Amendment::Merge(id) = amendment { self.until_announced(*id).await } else { Ok(()) }
    }

    /// The other federation refuses a join as long as any server here announces the old id.
    async fn until_announced(&self, id: Uuid) -> Result<(), Refusal> {
        let deadline = Instant::now() + HANDOVER;
        while let Some(Member { name, .. }) = self.wan()?.not_announcing(id).pop() {
            if Instant::now() >= deadline {
                return Err(Refusal::Failed(format!(
                    "{name:?} has not heard of the merge yet; run this again when it is back"
                )));
            }
            next_try(deadline).await;
        }
        Ok(())
    }

    async fn amend_in_primary(&self, old: &Federation, caller: &Caller, amendment: &Amendment) -> Result<(), Refusal> {
        let link = self.wan()?.link(&old.primary)?;
        if link.is_adapted() {
            return Err(Refusal::Conflict(format!("the primary {:?} runs Consul; migrate it first", old.primary)));
        }
        // A datacenter that doesn't know yet that it is the primary would send it back.
        if link.state() == LinkState::Up
            && link.heartbeat().and_then(|it| it.federation).is_some_and(|it| it.primary == self.local.datacenter)
        {
            return Err(Refusal::NotPrimary);
        }
        let amend = calls::amend(amendment.clone()).by(self.acl.for_remote(caller.clone())).to(&old.primary);
        amend.via(|request| link.ask(request)).await.map_err(|refusal| match refusal {
            Refusal::Remote(reason) => {
                Refusal::Remote(format!("{reason}; if the primary is lost for good, use promote -force"))
            }
            other => other,
        })?;
        // It is done in any case. This only lets the operator's next command see it.
        self.until(&[Topic::Federation], SPREADING, |state| state.federation().is_some_and(|new| **new != *old)).await;
        Ok(())
    }

    /// Returns false if a different change came first.
    async fn commit(&self, federation: Federation, wait: LeaderWait) -> Result<bool, Refusal> {
        match accepted(
            self.role.commit(&quorate_state::Author::Cluster.into(), &self.adoption(federation), None, wait).await?,
        )? {
            Response::Flag(is_adopted) => Ok(is_adopted),
            other => Err(unexpected(&other)),
        }
    }

    fn amended(&self, old: &Federation, amendment: &Amendment) -> Result<Federation, Refusal> {
        if let Some(successor) = &old.successor {
            return Err(Refusal::Conflict(format!(
                "the primary is moving to {successor:?}; wait for that, or end it with promote -force"
            )));
        }
        self.check_suits_consul(amendment)?;
        let exists = |name: &str| match !old.datacenters.iter().any(|it| it == name) && self.lacks(name) {
            true => Err(Refusal::NotFound(format!("there is no datacenter {name:?}"))),
            false => Ok(()),
        };
        let revision = old.revision.checked_add(1).ok_or_else(|| Refusal::Conflict("this epoch is full".to_owned()))?;
        let mut new = Federation { revision, ..old.clone() };
        match amendment {
            Amendment::HandOver(name) => {
                exists(name)?;
                if self.acl.config().is_some() && self.acl.tokens.replication().token().is_none() {
                    return Err(Refusal::Conflict(format!(
                        "{:?} could not replicate afterwards; set acl.tokens.replication on its servers first",
                        old.primary
                    )));
                }
                new.successor = Some(name.clone()).filter(|name| *name != old.primary);
            }
            Amendment::Remove(name) if old.has_removed(name) => {}
            Amendment::Remove(name) => exists(name).and_then(|()| remove(&mut new, name))?,
            Amendment::Readmit(name) if !old.has_removed(name) => {
                return Err(Refusal::Conflict(format!("datacenter {name:?} was not removed")));
            }
            Amendment::Readmit(name) => new.removed.retain(|removed| removed != name),
            Amendment::Replicate(owned) if old.prefixes.contains(owned) => {}
            Amendment::Replicate(owned) => exists(&owned.owner).and_then(|()| replicate(&mut new, owned))?,
            Amendment::StopReplicating(prefix) if old.owner_of(prefix).is_none() => {
                return Err(Refusal::NotFound("this prefix is not replicated".to_owned()));
            }
            Amendment::StopReplicating(prefix) => new.prefixes.retain(|owned| owned.prefix != *prefix),
            Amendment::Merge(id) => new.merges_into = Some(*id).filter(|id| *id != old.id),
        }
        Ok(new)
    }

    /// Consul's datacenters know nothing of the record, so no change may depend on them.
    fn check_suits_consul(&self, amendment: &Amendment) -> Result<(), Refusal> {
        for link in self.links().iter().filter(|link| link.is_adapted()) {
            let consequence = match amendment {
                Amendment::HandOver(_) => "which would not follow a new primary; migrate it first",
                Amendment::Replicate(owned) if owned.owner == link.datacenter => "whose keys can't be replicated",
                Amendment::Remove(name) if *name == link.datacenter && !matches!(link.state(), LinkState::Down(_)) => {
                    "which would stay in the WAN pool; stop its servers first"
                }
                _ => continue,
            };
            return Err(Refusal::Conflict(format!("{:?} runs Consul, {consequence}", link.datacenter)));
        }
        Ok(())
    }

    /// Asks the primary to hand over. The leader's duty does the rest, so the move survives this request.
    pub(super) async fn promote(&self, caller: &Caller, wait: LeaderWait) -> Result<(), Refusal> {
        let old = self.federation(wait).await?;
        let own = self.local.datacenter();
        if old.is_led_by(own) {
            return Ok(());
        }
        if old.successor.as_deref() != Some(own) {
            self.check_suits_consul(&Amendment::HandOver(own.to_owned()))?;
            self.check_can_be_primary(&old)?;
            if !self.local.connect && self.store.published().config_entries_of(Kind::Intentions.word()).next().is_some()
            {
                return Err(Refusal::Conflict(format!("{own:?} needs connect.enabled to take over the intentions")));
            }
            for feed in Feed::OF_PRIMARY {
                if let Some(error) = self.copies.lasting_error(&feed, SPREADING).await {
                    return Err(Refusal::Conflict(format!(
                        "{own:?} can't take over without -force while its replication fails: {error}"
                    )));
                }
            }
            self.amend(caller, &Amendment::HandOver(own.to_owned()), wait).await?;
        }
        if self
            .until(&[Topic::Federation], HANDOVER, |state| state.federation().is_some_and(|it| it.primary == own))
            .await
        {
            self.spread().await;
            return Ok(());
        }
        Err(Refusal::Failed("the move has begun but not ended; see quorate operator datacenters".to_owned()))
    }

    pub(super) async fn force_promote(&self, wait: LeaderWait) -> Result<(), Refusal> {
        let old = self.federation(wait).await?;
        let own = self.local.datacenter();
        if old.is_led_by(own) {
            return Ok(());
        }
        if self.is_up(&old.primary) && self.wan()?.link(&old.primary)?.is_adapted() {
            return Err(Refusal::Conflict(format!(
                "{:?} runs Consul, which would go on as a second primary; migrate it, or stop its servers",
                old.primary
            )));
        }
        let mut primaries = old.primaries.clone();
        match self.check_can_be_primary(&old) {
            // With ACLs of its own, it takes over the federation only. Everybody's ACLs stay where their configuration
            // says.
            Err(_) if !self.acl.is_secondary() && primaries.len() == 1 => primaries.clear(),
            checked => checked?,
        }
        // A successor may be taking over right now, and this must win.
        let epoch = old.successor.as_ref().map_or(old.epoch, |successor| old.moved_to(successor).epoch);
        if !self.commit(Federation { epoch, primaries, ..Federation::clone(&old) }.moved_to(own), wait).await? {
            return Err(Refusal::NotPrimary);
        }
        tracing::warn!(old = old.primary, "this datacenter was made the primary by force");
        self.spread().await;
        Ok(())
    }

    /// Gives the datacenters that are up a moment to learn of a move, so that the operator's next write finds the
    /// primary.
    async fn spread(&self) {
        let deadline = Instant::now() + SPREADING;
        let knows = |link: &Arc<Link>| {
            link.state() != LinkState::Up
                || link.is_adapted()
                || link.heartbeat().and_then(|it| it.federation).is_some_and(|it| it.primary == self.local.datacenter)
        };
        while !self.links().iter().all(knows) && Instant::now() < deadline {
            next_try(deadline).await;
        }
    }

    /// A primary that lacks the federation's tokens would delete them everywhere.
    fn check_can_be_primary(&self, federation: &Federation) -> Result<(), Refusal> {
        let state = self.store.published();
        let own = self.local.datacenter();
        let follows = self.local.remote_primary(&state).unwrap_or(own) == federation.primary;
        let has_tokens = state.cursor(&Feed::Acls).map_or(federation.was_primary(own), |cursor| cursor.has_tokens);
        let enforces = |member: Member| {
            member.datacenter() == federation.primary && member.tags.get(ACLS_TAG).is_some_and(|it| it == "1")
        };
        let has_acls = self.acl.config().is_some() || self.wan().is_ok_and(|wan| wan.members().any(enforces));
        if !has_acls || follows && has_tokens {
            return Ok(());
        }
        Err(Refusal::Conflict(format!(
            "{own:?} has no copy of the primary's tokens; it needs primary_datacenter, acl.enable_token_replication \
             and a replication token"
        )))
    }
}

fn remove(federation: &mut Federation, name: &str) -> Result<(), Refusal> {
    if name == federation.primary {
        return Err(Refusal::Conflict(format!("{name:?} is the primary; promote a different datacenter first")));
    }
    if federation.removed.len() >= REMOVED_MAX {
        return Err(Refusal::Conflict(format!(
            "{REMOVED_MAX} datacenters were removed, which is the limit; readmit some"
        )));
    }
    federation.removed.push(name.to_owned());
    federation.datacenters.retain(|other| other != name);
    federation.prefixes.retain(|owned| owned.owner != name);
    Ok(())
}

fn replicate(federation: &mut Federation, owned: &OwnedPrefix) -> Result<(), Refusal> {
    let prefix = owned.prefix.as_bytes();
    if !(1..=PREFIX_BYTES_MAX).contains(&prefix.len()) {
        return Err(Refusal::Invalid(format!("a replicated prefix has 1 to {PREFIX_BYTES_MAX} bytes")));
    }
    let overlaps = |other: &&OwnedPrefix| {
        other.prefix.as_bytes().starts_with(prefix) || prefix.starts_with(other.prefix.as_bytes())
    };
    if let Some(OwnedPrefix { prefix, owner }) = federation.prefixes.iter().find(overlaps) {
        return Err(Refusal::Conflict(format!(
            "it overlaps {:?}, which is replicated from {owner:?}; stop that first",
            String::from_utf8_lossy(prefix.as_bytes())
        )));
    }
    if federation.prefixes.len() >= PREFIXES_MAX {
        return Err(Refusal::Conflict(format!("{PREFIXES_MAX} prefixes are replicated, which is the limit")));
    }
    federation.prefixes.push(owned.clone());
    Ok(())
}
