//! A subscriber that checks each batch against a fresh evaluation.

use quorate_protocol::feed::{Batch, Cursor, Patch, Subscription};
use quorate_protocol::{Answer, Evaluator, FilterText, HealthQuery, Indexed, NodeMeta, Query, Tags};
use quorate_state::upgrade;

use super::SITE;
use super::history::Cluster;
use super::mirror::Mirror;

/// The lists of each subscriber. Between them they have every kind of list, and every way to narrow one down.
pub(super) fn lists() -> [Vec<Query>; 8] {
    let keys = |prefix: &str| Query::Keys(prefix.into());
    let of = |service: &str| HealthQuery { service: service.into(), ..HealthQuery::default() };
    let health = |query: HealthQuery| Query::Health(query.into());
    let instances = |HealthQuery { service, tags, meta, filter, .. }| Query::Instances { service, tags, meta, filter };
    let in_mesh =
        |HealthQuery { service, tags, meta, filter, .. }| Query::MeshInstances { service, tags, meta, filter };
    let tagged = || HealthQuery { tags: Tags::new(["v1"].into_iter()), ..of("web") };
    let in_rack = || HealthQuery { meta: NodeMeta([("rack".to_owned(), "a".to_owned())].into()), ..of("web") };
    [
        vec![keys("")],
        vec![health(of("web"))],
        vec![Query::MeshHealth(of("web").into()), instances(in_rack())],
        vec![instances(of("Web")), keys("a/"), keys("c/")],
        vec![health(HealthQuery { only_passing: true, ..of("WEB") }), health(of("db"))],
        vec![health(tagged()), in_mesh(of("web"))],
        vec![health(in_rack()), keys("a/b")],
        vec![health(HealthQuery { filter: FilterText::new(b"Service.Port == 0"), ..of("web") }), in_mesh(tagged())],
    ]
}

/// How a subscriber got its new rows.
pub(super) enum Sent {
    Delta,
    Snapshot,
    /// They are the same as before.
    SameRows,
}

pub(super) struct Subscriber {
    subscription: Subscription,
    cursor: Option<Cursor>,
    lists: Vec<List>,
    /// The cluster as it was at the cursor.
    seen: Cluster,
}

struct List {
    evaluator: Evaluator,
    answer: Indexed,
    mirror: Mirror,
}

impl Subscriber {
    pub(super) fn new(lists: Vec<Query>, cluster: &Cluster) -> Self {
        let subscription = Subscription::new(lists.clone()).unwrap();
        let lists = lists.into_iter().map(|query| {
            let evaluator = Evaluator::new(query).unwrap();
            List { answer: evaluate(&evaluator, cluster), evaluator, mirror: Mirror::new() }
        });
        let mut subscriber = Self { subscription, cursor: None, lists: lists.collect(), seen: cluster.clone() };
        subscriber.catch_up(cluster);
        subscriber
    }

    pub(super) fn catch_up(&mut self, now: &Cluster) -> Sent {
        let query = Evaluator::new(self.subscription.after(self.cursor)).unwrap();
        let Answer::Changes(batch) = evaluate(&query, now).answer else { panic!("expected a batch") };
        let Batch { cursor, is_snapshot, patches } = *batch;
        assert!(!is_snapshot || self.may_need_snapshot(now), "a needless snapshot for {:?}", query.query);
        assert_eq!(patches.len(), self.lists.len());
        let mut sent = Sent::SameRows;
        for (list, patch) in self.lists.iter_mut().zip(&patches) {
            let fresh = evaluate(&list.evaluator, now);
            if is_snapshot {
                assert_eq!(*patch.written, fresh, "a snapshot of {:?}", list.evaluator.query);
                list.mirror = Mirror::new();
            } else {
                list.check_delta(patch, &fresh);
            }
            names_no_hidden_row(patch, &self.seen);
            list.mirror.follow(&list.evaluator, patch, &fresh);
            if self.seen.generation == now.generation && self.seen.permissions == now.permissions {
                list.check_update(now, &fresh);
            }
            if list.answer.answer != fresh.answer {
                sent = if is_snapshot { Sent::Snapshot } else { Sent::Delta };
            }
            list.answer = fresh;
        }
        // Programs keep it as text.
        self.cursor = Some(cursor.to_string().parse().unwrap());
        self.seen = now.clone();
        sent
    }

    fn may_need_snapshot(&self, now: &Cluster) -> bool {
        let is_mesh = |list: &Query| matches!(list, Query::MeshHealth(_) | Query::MeshInstances { .. });
        let lacks_journal = self.seen.state.format() < upgrade::MESH && self.subscription.lists().iter().any(is_mesh);
        self.cursor.is_none() || self.seen.gaps < now.gaps || lacks_journal
    }
}

impl List {
    fn check_delta(&self, patch: &Patch, fresh: &Indexed) {
        let query = &self.evaluator.query;
        assert_eq!(patch.apply(&self.answer).unwrap(), *fresh, "{query:?} after {patch:?}");
        assert!(patch.is_empty() || fresh.index > self.answer.index, "{query:?} is unchanged, but got {patch:?}");
    }

    fn check_update(&self, now: &Cluster, fresh: &Indexed) {
        let query = &self.evaluator.query;
        let updated = self.evaluator.update(&self.answer, &now.state, SITE, &now.permissions).unwrap();
        assert_eq!(updated, *fresh, "an update of {query:?}");
        // This decides whether a blocking query wakes.
        assert_eq!(updated.fingerprint(), fresh.fingerprint(), "the fingerprint of {query:?}");
    }
}

fn evaluate(evaluator: &Evaluator, cluster: &Cluster) -> Indexed {
    evaluator.evaluate(&cluster.state, SITE, &cluster.permissions).unwrap()
}

/// Removals name only what the subscriber could read at its cursor. A hidden row that is written shows in the answer.
fn names_no_hidden_row(patch: &Patch, Cluster { state, permissions, .. }: &Cluster) {
    let acl_filter = quorate_protocol::AclFilter::new(permissions);
    assert!(patch.removed_keys().all(|key| acl_filter.key(key)), "{patch:?} names a hidden key");
    for (name, id) in patch.removed_instances() {
        let (node, service) = state.node(name).zip(state.service_on(name, id)).expect("a removed instance existed");
        assert_eq!((&*node.name, &*service.id), (name, id), "a removal is spelt as the subscriber knows it");
        assert!(acl_filter.instance(node, service), "{patch:?} names a hidden instance");
    }
}
