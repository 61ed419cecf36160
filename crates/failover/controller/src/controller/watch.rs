//! The controller's two main loops. One looks at the picture and starts what it calls for, and never waits for anything. The
//! other keeps the registry in step with the picture.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use quorate_topology::{
    Finding, Hindrance, Picture, Registry, Verdict, analyse, assign, hindrance, outage, problems, upkeep,
};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

use super::Controller;
use crate::error::Error;
use crate::lease;

/// The pause between looks while all is well. A vote that changes ends it.
const CALM_PAUSE: Duration = Duration::from_secs(1);
/// The pause while a server with replicas is down, and what they say may change at any moment.
const ALERT_PAUSE: Duration = Duration::from_millis(50);
/// The shortest pause, as a multiple of the time that the last look took. So looking takes a tenth of a core at most.
const REST_FACTOR: u32 = 9;
/// The pause between updates of the registry.
const FOLLOW_PAUSE: Duration = Duration::from_millis(500);
/// What each database server adds to that, so that updates take no more than a hundredth of a core.
const FOLLOW_PAUSE_EACH: Duration = Duration::from_millis(1);
/// How many changes of findings are kept.
const CHANGELOG_MAX: usize = 1_000;

impl Controller {
    /// Does the leader's work until dropped.
    pub(crate) async fn run(&self) {
        tokio::join!(self.keep_looking(), self.keep_following(), self.keep_reviewing());
    }

    async fn keep_looking(&self) {
        loop {
            let began = Instant::now();
            let pause = self.look_at(&self.picture());
            sleep(began.elapsed() * REST_FACTOR).await;
            let _ = timeout(pause, self.0.news.notified()).await;
        }
    }

    /// Returns how soon to look again.
    fn look_at(&self, picture: &Picture) -> Duration {
        let findings = analyse(picture, self.policy());
        self.give_orders(picture);
        self.note_findings(&findings, picture);
        self.note_outages(picture);
        self.resume_recoveries(picture);
        findings.iter().filter(|it| it.remedy.is_some()).for_each(|finding| self.react_to(finding, picture));
        self.start_chores(upkeep(picture, &findings, self.policy()), picture);
        self.start_due_rebuilds(picture);
        self.note_problems(&findings, picture);
        let is_troubled = |it: &Finding| it.counts.connected > 0 && picture.verdict(&it.key) != Verdict::Fine;
        if findings.iter().any(is_troubled) { ALERT_PAUSE } else { CALM_PAUSE }
    }

    fn give_orders(&self, picture: &Picture) {
        let observers = self.observers();
        self.metrics().observers.set(observers.len() as f64);
        self.metrics().servers.set(picture.registry.servers().count() as f64);
        let digest = |targets: &[_]| BuildHasherDefault::<DefaultHasher>::default().hash_one(targets);
        let orders = assign(picture, &observers, self.node().id().as_u128(), self.policy()).into_iter();
        self.memory().orders = orders.map(|(observer, targets)| (observer, (digest(&targets), targets))).collect();
    }

    fn note_findings(&self, findings: &[Finding], picture: &Picture) {
        let new: BTreeMap<_, _> = findings.iter().filter_map(|it| Some((it.key.clone(), it.code?))).collect();
        let is_hindered = |it: &&Finding| {
            !matches!(hindrance(it, picture, self.policy()), None | Some(Hindrance::Busy(_) | Hindrance::Delayed(_)))
        };
        self.metrics().findings.set(new.len() as f64);
        let may_write = |key| picture.is_unfenced(key) || picture.is_second_writer(key, self.policy());
        self.metrics().unfenced.set(picture.registry.servers().filter(|(key, _)| may_write(key)).count() as f64);
        self.metrics().hindered.set(findings.iter().filter(is_hindered).count() as f64);
        let mut memory = self.memory();
        let old = std::mem::replace(&mut memory.findings, new.clone());
        let ended = old.keys().filter(|key| !new.contains_key(key));
        for key in new.keys().filter(|key| old.get(key) != new.get(key)).chain(ended) {
            let error = picture.sightings.get(key).and_then(|it| it.error.as_ref()).map(|it| it.message.as_str());
            match new.get(key) {
                Some(code) => warn!(server = %key, finding = code.name(), error, "{}", code.description()),
                None => info!(server = %key, "database server is healthy again"),
            }
            if memory.changelog.len() == CHANGELOG_MAX {
                memory.changelog.pop_front();
            }
            memory.changelog.push_back((picture.now_ms, key.clone(), new.get(key).copied()));
        }
    }

    fn note_outages(&self, picture: &Picture) {
        let old = std::mem::take(&mut self.memory().outages);
        let mut new = BTreeSet::new();
        for cluster in picture.registry.clusters() {
            let reason = outage(cluster, picture, self.policy());
            match (&reason, old.contains(&cluster.id)) {
                (Some(reason), false) => warn!(cluster = cluster.alias, reason, "cluster takes no writes"),
                (None, true) => info!(cluster = cluster.alias, "cluster takes writes again"),
                _ => {}
            }
            new.extend(reason.map(|_| cluster.id));
        }
        self.metrics().outages.set(new.len() as f64);
        self.memory().outages = new;
    }

    fn note_problems(&self, findings: &[Finding], picture: &Picture) {
        let problems: Vec<_> = problems(findings, picture, self.policy()).collect();
        self.note_readiness(&problems, picture);
        let onsets = self.onsets().after(problems.into_iter().map(|(_, problem)| problem), picture.now_ms);
        self.memory().onsets = onsets.into();
    }

    async fn keep_following(&self) {
        let mut seeds = &self.settings().seeds[..];
        loop {
            let add_seeds =
                self.change(|registry, now_ms| seeds.iter().try_for_each(|seed| registry.add(seed, now_ms)));
            if !seeds.is_empty() && add_seeds.await.is_ok() {
                seeds = &[];
                self.0.news.notify_one();
            }
            if let Err(error) = self.follow().await {
                debug!(%error, "the registry of database servers was not updated");
            }
            sleep(FOLLOW_PAUSE_EACH * self.registry().names().count() as u32).await;
            let _ = timeout(FOLLOW_PAUSE, self.0.progress.notified()).await;
        }
    }

    /// Updates the registry with what has been seen, and what is published with it.
    pub(crate) async fn follow(&self) -> Result<(), Error> {
        let before = self.registry();
        let followed = self.change_with_state(|registry, state, now_ms| {
            // Taken here, so that it is no older than the last step of any recovery.
            let mut sightings = self.sightings(now_ms);
            // What observers saw before this term may be older than what the last leader did.
            sightings.retain(|_, sighting| !sighting.is_up || sighting.seen_ms >= self.0.clock.1);
            let lost =
                |registry: &Registry| registry.recoveries().map(|it| it.lost_transactions).fold(0, u64::saturating_add);
            let lost_before = lost(registry);
            registry.note_leases(|key| lease::has_closed(key, state));
            registry.follow(&sightings, self.policy(), now_ms);
            registry.expire(now_ms, self.policy().forget_after_ms);
            registry.abandon_rebuilds(self.0.term);
            lost(registry).saturating_sub(lost_before)
        });
        if let count @ 1.. = followed.await? {
            warn!(count, "a former primary has more transactions that its successor lacks");
            self.metrics().lost_transactions.add(count as f64);
        }
        let registry = self.registry();
        let has_new_protection = report_protection(&before, &registry);
        let now_ms = self.now_ms();
        let mut memory = self.memory();
        memory.observations.retain(|key| registry.server(key).is_some(), now_ms);
        memory.chores.retain(|_, not_before_ms| *not_before_ms > now_ms);
        memory.rebuilds.retain(|_, not_before_ms| *not_before_ms > now_ms);
        if has_new_protection || registry.names().count() != before.names().count() {
            self.0.news.notify_one();
        }
        Ok(())
    }
}

/// Logs when failovers become safe or unsafe. Returns whether any protection has changed.
fn report_protection(before: &Registry, after: &Registry) -> bool {
    let mut has_changed = false;
    for (old, new) in after.clusters().filter_map(|new| Some((before.cluster(new.id)?, new))) {
        has_changed |= old.protection != new.protection;
        match (old.protection.is_on(), new.protection.is_on()) {
            (false, true) => info!(cluster = new.alias, "commits wait for a replica; a failover loses none"),
            (true, false) => warn!(cluster = new.alias, "commits no longer wait for a replica"),
            _ => {}
        }
    }
    has_changed
}
