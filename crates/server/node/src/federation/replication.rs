//! Keeps one copy up to date: pulls changes from its source, and commits them here.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_base::Backoff;
use quorate_protocol::{Caller, Delta, Pull, Refusal, ReplicationStatus, Update, calls};
use quorate_state::{
    ANONYMOUS_TOKEN, Change, Cursor, FederationOperation, Feed, Index, Operation, Response, Revocation, State, Topic,
};
use tokio::time::{Instant, sleep};

use super::Datacenters;
use super::progress::Listed;
use crate::leader::Leader;
use crate::routing::link::{Link, Source};
use crate::routing::pages::{PAGE_BYTES, take_page};

/// How long a pull waits for a change. After a failure, the lag is too high by this much at most.
const PULL_WAIT: Duration = Duration::from_secs(5);

/// For failed rounds. News from a link, a new token or consent end a pause.
const BACKOFF: Backoff = Backoff::from_millis(50, 10_000);

/// How often the log repeats that replication fails.
const REMINDER: Duration = Duration::from_secs(60);

/// How many conflicts are named. The others are only counted.
const NAMED_MAX: usize = 20;

/// See the module's description.
pub(super) struct Replicator<'a> {
    node: &'a Datacenters,
    leader: &'a Leader,
    source: String,
    /// The index of the federation that names this source.
    federation_changed: Index,
    /// The next pull. Its cursor runs ahead of the stored one while nothing changes.
    pull: Pull,
    /// The source's state, if the last round was held for consent.
    held_at: Option<Cursor>,
    extension: Option<Box<dyn Source>>,
    progress: Listed<'a>,
}

impl Datacenters {
    pub(super) fn replicator<'a>(&'a self, leader: &'a Leader, feed: Feed, source: &str) -> Replicator<'a> {
        let state = self.store.published();
        let cursor = state.cursor(&feed).cloned();
        let wants_tokens = feed == Feed::Acls && self.acl.replicates_tokens();
        let copied_ms = state.replica(&feed).filter(|_| cursor.is_some()).map(|replica| replica.copied_ms);
        let progress = self.copies.list(ReplicationStatus {
            feed: feed.clone(),
            source: source.to_owned(),
            has_tokens: wants_tokens,
            index: cursor.as_ref().map_or(0, |cursor| cursor.index),
            lag: Duration::ZERO,
            last_success_ms: copied_ms,
            last_error: None,
            is_failing: false,
            conflicts: Vec::new(),
        });
        let pull = Pull { feed, cursor, wants_tokens, wait: Duration::ZERO };
        Replicator {
            node: self,
            leader,
            source: source.to_owned(),
            federation_changed: state.last_change(&Topic::Federation),
            pull,
            held_at: None,
            extension: self.wan.as_ref().and_then(|wan| wan.new_source()),
            progress,
        }
    }
}

impl Replicator<'_> {
    pub(super) async fn run(mut self) {
        loop {
            self.catch_up().await;
            self.pull.wait = PULL_WAIT;
        }
    }

    /// Tries until a round succeeds.
    pub(super) async fn catch_up(&mut self) {
        let mut backoff = BACKOFF;
        loop {
            let pause = backoff.fail();
            let mut tokens = self.node.acl.tokens.changes();
            let mut news = self.node.wan().ok().map(|wan| wan.news());
            let tried_at = self.node.store.published().index().max(1);
            match self.round().await {
                Ok(cursor) => return self.succeeded(cursor),
                // The source hears of a change of the federation within a heartbeat or two.
                Err(Refusal::NotPrimary | Refusal::NoPath) if pause < Duration::from_secs(1) => {
                    self.progress.update(|it| it.is_behind = true)
                }
                Err(refusal) => self.failed(refusal.to_string()),
            }
            self.pull.wait = Duration::ZERO;
            tokio::select! {
                biased;
                () = self.progress.accepted() => {}
                Ok(()) = tokens.changed() => {}
                Some(()) = async { news.as_mut()?.changed().await.ok() } => sleep(BACKOFF.after(0)).await,
                () = sleep(pause) => {}
            }
            self.wait_if_held(tried_at).await;
        }
    }

    /// Each try downloads a full copy, so this waits for consent, or for a change on either side.
    async fn wait_if_held(&mut self, tried_at: Index) {
        if let Some(cursor) = self.held_at.take().filter(|_| self.progress.update(|it| it.held != it.accepted)) {
            // The anonymous token may show that both sides have the same origin.
            let topics = [self.pull.feed.topics(), vec![Topic::Token(ANONYMOUS_TOKEN)]].concat();
            let has_changed = |state: &State| topics.iter().any(|topic| state.last_change(topic) > tried_at);
            tokio::select! {
                biased;
                () = self.progress.accepted() => {}
                _ = self.node.until(&topics, REMINDER, has_changed) => {}
                _ = self.source_changed(cursor) => {}
            }
        }
    }

    async fn source_changed(&self, since: Cursor) -> Result<(), Refusal> {
        let link = self.node.wan()?.link(&self.source)?;
        while self
            .fetch(&link, Pull { cursor: Some(since.clone()), wait: PULL_WAIT, ..self.pull.clone() })
            .await?
            .is_empty()
        {}
        Ok(())
    }

    fn caller(&self) -> Caller {
        self.node.acl.for_remote(self.node.acl.tokens.replication())
    }

    async fn fetch(&self, link: &Link, pull: Pull) -> Result<Delta, Refusal> {
        let caller = self.caller();
        match link.call(calls::pull(pull).by(caller.clone()).to(&self.source)).await {
            Err(Refusal::Denied(reason)) => {
                if self.pull.feed == Feed::Acls {
                    self.revoke_if_deleted(link, &caller).await?;
                }
                Err(Refusal::Denied(
                    reason.reworded(|it| format!("{it} (acl.tokens.replication, in {:?})", self.source)),
                ))
            }
            outcome => outcome,
        }
    }

    /// A token that somebody has deleted in the primary must not wait for consent.
    async fn revoke_while_held(&self, update: &Update) -> Result<(), Refusal> {
        let state = self.node.store.snapshot();
        let tokens = update.changes.iter().filter_map(|change| match change {
            Change::Revoked(token) if state.token(token.accessor).is_some() && !state.is_revoked(token) => Some(*token),
            _ => None,
        });
        let tokens: Vec<_> = tokens.take(PAGE_BYTES / size_of::<Revocation>()).collect();
        if !tokens.is_empty() && state.has_read_only_acls() {
            self.leader.propose(&Operation::Federation(FederationOperation::Revoke(tokens).into())).await?;
        }
        Ok(())
    }

    async fn round(&mut self) -> Result<Cursor, Refusal> {
        let caller = self.caller();
        if self.pull.feed == Feed::Acls && caller.token().is_none() {
            return Err(Refusal::Failed("the leader has no global token in acl.tokens.replication".to_owned()));
        }
        let link = self.node.wan()?.link(&self.source)?;
        self.node.store.published().federation().ok_or(Refusal::NotPrimary)?;
        if let Some(extension) = &mut self.extension {
            extension.prepare(&link).await?;
        }
        let delta = self.fetch(&link, self.pull.clone()).await?;
        let cursor = delta.cursor.clone();
        if delta.is_empty() {
            return Ok(cursor);
        }
        self.progress.update(|progress| {
            if !std::mem::replace(&mut progress.is_behind, true) {
                progress.confirmed = Instant::now();
            }
        });
        let update = self.plan(&link, delta).await?;
        #[cfg(feature = "simulator")]
        let update = crate::hooks::hooks().before_replication(update);
        if let Err(refusal) = self.check_consent(&update) {
            self.held_at = Some(cursor);
            self.revoke_while_held(&update).await?;
            return Err(refusal);
        }
        self.report_revocations(&link, caller, &update.to_revoke).await?;
        self.commit(update).await.map(|()| cursor)
    }

    async fn plan(&mut self, link: &Link, mut delta: Delta) -> Result<Update, Refusal> {
        let is_adapted = delta.lineage.is_nil();
        if let Some(extension) = self.extension.as_mut().filter(|_| is_adapted) {
            extension.complete(link, &mut delta).await?;
        }
        let feed = self.pull.feed.clone();
        let state = self.node.store.snapshot();
        if state.last_change(&Topic::Federation) != self.federation_changed {
            return Err(Refusal::NotPrimary);
        }
        let is_continued = match &self.extension {
            Some(extension) => extension.continues_copy(link, &feed, &delta, &state).await?,
            None => false,
        };
        let mut update = self
            .node
            .workers
            .run_always(move || Update::plan(&feed, delta, &state))
            .await
            .ok_or_else(Refusal::stopping)?;
        if is_continued {
            update.conflicts.clear();
        }
        if is_adapted {
            // Such a primary keeps no revocations.
            update.to_revoke.clear();
        }
        Ok(update)
    }

    /// The deletion of the replication token itself can't be pulled any more.
    async fn revoke_if_deleted(&self, link: &Link, caller: &Caller) -> Result<(), Refusal> {
        let Some(token) = self.node.store.published().token_by_secret(&caller.digest()).map(|it| Revocation::of(it))
        else {
            return Ok(());
        };
        let is_deleted = if link.is_adapted() {
            let lineage = self.node.store.published().lineage(&Feed::Acls);
            link.adapter()?.has_deleted(link, caller, lineage).await?
        } else {
            link.call(calls::is_revoked(token).to(&self.source)).await?
        };
        if is_deleted && self.node.store.published().has_read_only_acls() {
            self.leader.propose(&Operation::Federation(FederationOperation::Revoke(vec![token]).into())).await?;
        }
        Ok(())
    }

    fn check_consent(&self, Update { conflicts, end, .. }: &Update) -> Result<(), Refusal> {
        let may_go_on = conflicts.is_empty()
            || self.progress.update(|progress| {
                progress.held = Some(end.lineage);
                progress.status.conflicts = conflicts.iter().take(NAMED_MAX).cloned().collect();
                progress.accepted == progress.held
            });
        if may_go_on {
            return Ok(());
        }
        Err(Refusal::Failed(format!(
            "waiting for consent: replication would delete or overwrite {} of this datacenter's entries; see \
             quorate operator datacenters accept",
            conflicts.len()
        )))
    }

    async fn report_revocations(&self, link: &Link, caller: Caller, tokens: &[Revocation]) -> Result<(), Refusal> {
        for tokens in tokens.chunks(PAGE_BYTES / size_of::<Revocation>()) {
            match link.call(calls::revoke(tokens.to_vec()).by(caller.clone()).to(&self.source)).await {
                // A token that only copies policies may not write.
                Err(refusal @ Refusal::Denied(_)) if !self.pull.wants_tokens => {
                    tracing::warn!(%refusal, count = tokens.len(), "could not report deleted tokens to the primary");
                }
                outcome => outcome?,
            }
        }
        Ok(())
    }

    async fn commit(&self, Update { changes, end, .. }: Update) -> Result<(), Refusal> {
        let mut rest = VecDeque::from(changes);
        for step in 0.. {
            let changes = take_page(&mut rest).into();
            let copy = FederationOperation::Copy {
                feed: self.pull.feed.clone(),
                step,
                changes,
                end: rest.is_empty().then(|| end.clone()),
            };
            match self.leader.propose(&Operation::Federation(copy.into())).await? {
                Response::Flag(true) if rest.is_empty() => break,
                Response::Flag(true) => {}
                Response::Refused(refusal) => return Err(refusal.into()),
                _ => return Err(Refusal::Failed("the data here changed while it was being copied".to_owned())),
            }
        }
        Ok(())
    }

    fn succeeded(&mut self, cursor: Cursor) {
        self.progress.update(|progress| {
            (progress.confirmed, progress.is_behind, progress.held, progress.accepted) =
                (Instant::now(), false, None, None);
            let status = &mut progress.status;
            (status.index, status.lag, status.conflicts) = (cursor.index, Duration::ZERO, Vec::new());
            status.last_success_ms = Some(self.node.acl.now_ms());
            if std::mem::take(&mut status.is_failing) {
                tracing::info!(what = %status.feed, source = self.source, "replication has caught up");
            }
        });
        self.pull.cursor = Some(cursor);
    }

    fn failed(&self, error: String) {
        let now_ms = self.node.acl.now_ms();
        self.progress.update(|progress| {
            let status = &mut progress.status;
            let is_new =
                status.last_error.as_ref().is_none_or(|(_, last)| last.split(':').next() != error.split(':').next());
            if is_new || !status.is_failing || progress.confirmed.elapsed() > REMINDER {
                let what = &status.feed;
                tracing::warn!(%what, source = self.source, error, "replication failed and will be retried");
                // A new leader knows only when the copy last changed.
                let since_success =
                    status.last_success_ms.map(|then_ms| Duration::from_millis(now_ms.saturating_sub(then_ms)));
                status.lag = since_success.unwrap_or_default().max(status.lag + progress.confirmed.elapsed());
                progress.confirmed = Instant::now();
            }
            (status.last_error, status.is_failing, progress.is_behind) = (Some((now_ms, error)), true, true);
        });
    }
}
