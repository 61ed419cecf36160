//! How a host reports its troubles, and collects those of the others.

use std::collections::BTreeSet;
use std::mem;
use std::time::Duration;

use tokio::time::Instant;
use tracing::warn;

use super::Control;
use crate::deployment::{Trouble, TroubleKind};
use crate::hosts::messages::{FEEDERS, Phase, Registration};
use crate::hosts::post::TICK;
use crate::hosts::retry::OUTAGE_MAX;
use crate::hosts::troubles::Problem;
use crate::lock;

/// After how long without a tick a subsystem is reported as hung.
const HUNG_AFTER: Duration = Duration::from_secs(10);

/// How many troubles a host reports. They are part of each registration and status.
const TROUBLES_MAX: usize = 16;

impl Control {
    pub(super) fn review_health(&mut self) {
        self.review_own();
        self.overtake_fence();
        if self.surveyed.elapsed() >= TICK / 2 {
            self.surveyed = Instant::now();
            self.survey();
        }
    }

    /// A different provider may have left fences that are far ahead. The starts that they refuse are ordered again, in
    /// the new view.
    fn overtake_fence(&mut self) {
        self.raising.take_if(|task| task.is_finished());
        let fence = lock(&self.post.troubles.fence).take();
        if let Some(fence) = fence.filter(|fence| fence.view > self.me.view && self.raising.is_none()) {
            let membership = self.membership.clone();
            let raise = async move {
                if let Err(error) = membership.raise_epoch(fence).await {
                    warn!(%error, "can't raise the epoch above a fence in the journal");
                }
            };
            self.raising = Some(self.post.remote.system().spawn_task(raise).into());
        }
    }

    /// Publishes the troubles and the builds of all hosts to the tasks of this one.
    fn survey(&mut self) {
        let hosts = Vec::from_iter(self.nodes.iter().filter_map(|node| self.current(node)));
        let mut all = Vec::from_iter(hosts.iter().flat_map(|host| &host.troubles).cloned());
        if hosts.len() == self.nodes.len() {
            all.extend(self.missing(&hosts));
            let is_able =
                |it: &&&Registration| !it.is_leaving && self.me.descriptor.iter().any(|wanted| wanted.names(&it.name));
            let builds = Some(hosts.iter().filter(is_able).map(|host| host.build).collect());
            self.post.guidance.send_if_modified(|it| mem::replace(&mut it.builds, builds) != it.builds);
            let wire_min = hosts.iter().map(|host| host.wire).min().unwrap_or_default();
            self.post.guidance.send_if_modified(|it| mem::replace(&mut it.wire_min, wire_min) != wire_min);
        }
        let outdated = hosts.iter().filter(|host| host.wire == 0).map(|host| host.node.clone()).collect();
        self.post.guidance.send_if_modified(|it| mem::replace(&mut it.outdated, outdated) != it.outdated);
        self.post.troubles.all.send_if_modified(|known| mem::replace(known, all) != *known);
    }

    fn review_own(&mut self) {
        let Registration { held, authors, troubles, .. } = &mut self.me;
        let post = &self.post;
        authors.clear();
        for held in &*held {
            let (silence, author) = post.last_heard(held).unwrap_or_default();
            authors.extend(author.map(|author| (held.path.clone(), author)));
            if held.phase == Phase::Running && silence > HUNG_AFTER {
                let message = format!("a link or a full connection has held it up for more than {HUNG_AFTER:?}");
                post.troubles.note(&held.path, &Problem::new(TroubleKind::Hung, message));
                post.troubles.escalate(&held.path, TroubleKind::Hung, OUTAGE_MAX);
            } else {
                post.troubles.clear(&held.path, TroubleKind::Hung);
            }
        }
        *troubles = post.troubles.own(|name| held.iter().any(|it| it.path == if name == FEEDERS { "/" } else { name }));
        // An instance that has failed is not held until its next start is ordered.
        let is_here =
            |name: &str| held.iter().any(|it| it.path == name) || troubles.iter().any(|it| it.subsystem == name);
        lock(&post.watermarks).retain(|name, _| is_here(name));
        troubles.extend(self.failed_moves.troubles());
        troubles.sort_by_key(|it| (!it.is_stuck, it.kind));
        troubles.truncate(TROUBLES_MAX);
    }

    /// The instances that no host has, though their callers need them.
    fn missing(&self, hosts: &[&Registration]) -> Vec<Trouble> {
        let missing = |name: &str, message| Problem::new(TroubleKind::Missing, message).of(name);
        let Some(descriptor) = &self.me.descriptor else {
            return vec![missing("/", "there is no descriptor".to_owned())];
        };
        let held = BTreeSet::from_iter(hosts.iter().flat_map(|host| &host.held).map(|held| &held.path));
        let callees = hosts.iter().flat_map(|host| host.held.iter().filter_map(|held| host.callees.get(&held.path)));
        let needed = BTreeSet::from_iter(callees.flatten().map(String::as_str).chain(["/"]));
        let absent =
            needed.into_iter().flat_map(|path| descriptor.instances_of(path)).filter(|it| !held.contains(&it.0));
        absent.map(|(name, place)| missing(&name, format!("no host runs it; its place is host {place}"))).collect()
    }
}
