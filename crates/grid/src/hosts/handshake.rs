//! Whether a host that has just joined may work with those of other builds.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_actor::cluster::membership::{Membership, View};
use tokio::time::{Instant, sleep};

use super::messages::{Introduction, ToHost};
use super::post::{Post, TICK};
use crate::Descriptor;
use crate::deployment::{BuildId, Layout, check, first_difference, obstacles};

/// A host of a different build, and why this one can't work with it.
pub(super) struct Refusal {
    pub(super) node: String,
    pub(super) reason: String,
}

/// The kind of a host among the members of a cluster.
pub(super) fn kind(layout: &Layout) -> String {
    format!("grid:{}:{}", layout.schema().name, BuildId::of(layout.schema()))
}

/// The node and the build of each host of this system.
pub(super) fn hosts_in<'a>(view: &'a View, system: &'a str) -> impl Iterator<Item = (&'a String, BuildId)> {
    let build = move |kind: &String| kind.strip_prefix("grid:")?.strip_prefix(system)?.strip_prefix(':')?.parse().ok();
    view.natives().filter_map(move |member| Some((&member.node, member.kinds.iter().find_map(build)?)))
}

/// Returns when all other builds in the view are allowed, with the descriptor that allows them.
///
/// After all hosts of the last build have stopped, the view still lists them. Only a member can evict them, so this one
/// has to stay and wait for that.
pub(super) async fn meet_other_builds(
    post: &Post,
    membership: &Membership,
    timeout: Duration,
) -> Result<Option<Descriptor>, Refusal> {
    let began = Instant::now();
    let mut heard = Heard::default();
    loop {
        let view = membership.view();
        let hosts =
            Vec::from_iter(hosts_in(&view, &post.layout.schema().name).filter(|it| **it.0 != **post.remote.node()));
        let others = Vec::from_iter(hosts.iter().copied().filter(|(_, build)| *build != post.build));
        // Those of this build are asked too, since a host that has just started may lack the descriptor.
        let ask = async |&(node, build): &(&String, BuildId)| (build, post.host_at(node).ask(ToHost::Introduce).await);
        let mut answers = FuturesUnordered::from_iter(hosts.iter().map(ask));
        while !others.iter().all(|(_, build)| heard.verdict(post, *build) == Verdict::Allowed) {
            match answers.next().await {
                Some((build, Ok(introduction))) => heard.add(build, introduction),
                Some(_) => {}
                None => break,
            }
        }
        let worst = others.iter().map(|(node, build)| (heard.verdict(post, *build), (*node).clone())).max();
        match worst {
            None | Some((Verdict::Allowed, _)) => return Ok(heard.descriptor),
            Some((Verdict::Unknown, _)) if began.elapsed() < timeout => sleep(TICK).await,
            Some((Verdict::Unknown, node)) => return Err(Refusal { node, reason: "it does not answer".into() }),
            Some((Verdict::Refused(reason), node)) => return Err(Refusal { node, reason }),
        }
    }
}

/// Whether this host may work with a different build. The later ones are worse.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Allowed,
    /// No host of that build has answered.
    Unknown,
    Refused(String),
}

/// What the other hosts have said.
#[derive(Default)]
struct Heard {
    layouts: BTreeMap<BuildId, Layout>,
    /// The newest.
    descriptor: Option<Descriptor>,
}

impl Heard {
    fn add(&mut self, build: BuildId, Introduction { schema, descriptor }: Introduction) {
        self.layouts.entry(build).or_insert_with(|| Layout::new(&schema));
        self.descriptor = self.descriptor.take().into_iter().chain(descriptor).max_by_key(|it| it.version);
    }

    fn verdict(&self, post: &Post, build: BuildId) -> Verdict {
        let Some(theirs) = self.layouts.get(&build) else { return Verdict::Unknown };
        let ours = post.build;
        let obstacles = obstacles(theirs, &post.layout);
        let allowing = self.descriptor.as_ref().filter(|it| it.builds.contains(&ours) && it.builds.contains(&build));
        let advice = match allowing.map(|descriptor| check(&post.layout, descriptor)) {
            _ if !obstacles.is_empty() => format!("The two can't work together:\n{}", obstacles.join("\n")),
            None if self.descriptor.is_none() => "No host has a descriptor yet that could allow both builds".into(),
            None => format!("For a rolling change, apply a descriptor with builds = [\"{build}\", \"{ours}\"] first"),
            Some(Err(problems)) => format!("The descriptor does not fit this build:\n{problems}"),
            Some(Ok(())) => return Verdict::Allowed,
        };
        Verdict::Refused(format!("{}\n{advice}", first_difference(post.layout.schema(), theirs.schema())))
    }
}
