//! What `check` says about a cluster, as far as the picture tells. It asks the same questions as a failover does.

use crate::{
    Cluster, Doubt, Duty, GroupKind, Instance, InstanceKey, Picture, Policy, Reach, RecoveryError, Symptom, Writes,
    forecast, outage,
};

/// The state of a cluster, and what should be mended. Each line names its server and a remedy.
#[derive(Clone, Debug)]
pub struct Review {
    /// Why it takes no writes.
    pub outage: Option<String>,
    /// The server that would be promoted if the primary died now, or why none would.
    pub successor: Result<InstanceKey, RecoveryError>,
    /// Whether it would get a new primary, from us or from its group.
    pub would_fail_over: bool,
    /// Whether a former primary or a replica may be taking writes too.
    pub is_unfenced: bool,
    /// What would make a failover fail, or lose what it is meant to keep.
    pub problems: Vec<String>,
    /// What would make it worse than it need be.
    pub risks: Vec<String>,
}

/// Reviews a cluster.
pub fn review(cluster: &Cluster, picture: &Picture, policy: &Policy) -> Review {
    let key = &cluster.primary;
    let successor = forecast(cluster, picture, policy);
    let servers = || picture.registry.servers_of(cluster.id).map(|(key, _)| key);
    let is_online = |key: &&InstanceKey| {
        picture.current(key).and_then(|it| it.group.as_ref()).is_some_and(|it| it.state == "ONLINE")
    };
    // A majority must be left.
    let would_elect =
        picture.group_kind(key) == Some(GroupKind::Replication) && servers().filter(is_online).count() >= 3;
    let mut review = Review {
        outage: outage(cluster, picture, policy),
        would_fail_over: successor.is_ok() || would_elect,
        successor,
        is_unfenced: servers().any(|key| picture.is_unfenced(key) || picture.is_second_writer(key, policy)),
        problems: Vec::new(),
        risks: Vec::new(),
    };
    for key in servers() {
        review.add_server(key, cluster, picture, policy);
    }
    if let Some(primary) = picture.current(key).filter(|it| it.group.is_none()) {
        review.add_primary(primary, cluster, picture);
        review.add_protection(primary, cluster);
        review.add_acknowledgers(cluster, picture);
        review.add_neighbours(cluster, picture, policy);
    }
    if let Some(alias) = cluster.declined_alias.as_ref().filter(|_| !cluster.is_alias_fixed) {
        review.risks.push(format!(
            "{key}: it would be called {alias}, but a different cluster had that alias. Remedy: set-cluster-alias"
        ));
    }
    review
}

impl Review {
    fn add_server(&mut self, key: &InstanceKey, cluster: &Cluster, picture: &Picture, policy: &Policy) {
        if picture.is_unfenced(key) {
            self.problems.push(format!(
                "{key}: it is a former primary, and may be taking writes. Remedy: let Quorate log in, or stop it"
            ));
        }
        let Some(instance) = picture.current(key) else {
            let error = picture.sightings.get(key).and_then(|it| it.error.as_ref());
            return self.problems.extend(error.map(|error| format!("{key}: probes fail: {error}")));
        };
        self.add_unseen_replicas(key, instance, picture);
        if *key == cluster.primary || instance.group.is_some() {
            return;
        }
        let rebuild = format!("quorate failover rebuild -i {key}");
        if let Some(doubt) = picture.doubt(key, Duty::Follow) {
            let by_hand = if doubt == Doubt::Diverged {
                ", or reconnect it during a maintenance if its data is right"
            } else {
                ""
            };
            self.risks.push(format!("{key}: {doubt}. Remedy: {rebuild}{by_hand}"));
        }
        match picture.doubt(key, Duty::Read) {
            Some(doubt @ (Doubt::IgnoresSource | Doubt::SharesServerId)) => {
                self.problems.push(format!("{key}: {doubt}, so it skips writes. Remedy: change that, then {rebuild}"));
            }
            Some(doubt @ Doubt::Filtered) if cluster.forbids_filters && !cluster.protection.is_on() => {
                self.problems.push(format!(
                    "{key}: {doubt}. Remedy: remove them, then {rebuild}. If all servers have the same, and what they leave out \
                     may be lost, list the cluster in allow_filters"
                ));
            }
            Some(doubt @ Doubt::Untrusted) => self.problems.push(format!(
                "{key}: {doubt}, so it is neither published nor promoted. Remedy: list it in trusted_hosts, or discover it"
            )),
            Some(doubt @ Doubt::HiddenDifferences) => self
                .problems
                .push(format!("{key}: {doubt}. Remedy: {rebuild}, or accept-data if you have compared the two")),
            _ => {}
        }
        if instance.semi_sync.lacks_acknowledgers() && instance.is_read_only {
            self.problems.push(format!(
                "{key}: its applier waits for semi-synchronous replicas of its own. Remedy: quorate failover \
                 disable-semi-sync-master -i {key}"
            ));
        }
        if picture.has_errant_data(key) {
            self.risks.push(format!("{key}: it has errant transactions ({}). Remedy: {rebuild}", picture.errant(key)));
        }
        if !instance.is_read_only && !picture.is_ruled_out(key, policy) {
            let list = if picture.is_second_writer(key, policy) { &mut self.problems } else { &mut self.risks };
            list.push(format!("{key}: it is writable, and not the primary. Remedy: SET GLOBAL read_only = ON"));
        }
        let successor =
            self.successor.as_ref().ok().filter(|it| *it != key && picture.channel(key, &cluster.primary).is_some());
        if let Some((successor, source)) = successor.and_then(|it| Some((it, picture.current(it)?))) {
            let obstacle = instance.obstacle_to_following(source);
            self.risks.extend(obstacle.map(|obstacle| format!("{key}: it could not follow {successor}: {obstacle}")));
        }
    }

    /// A replica that has never answered is in no cluster. One that doesn't even refuse us may only read the binary log.
    fn add_unseen_replicas(&mut self, source: &InstanceKey, instance: &Instance, picture: &Picture) {
        for key in instance.replicas.iter().map(|name| picture.registry.canonical(name)) {
            let is_unseen = picture.registry.cluster_of(key).is_none() && picture.current(key).is_none();
            let error = picture.sightings.get(key).and_then(|it| it.error.as_ref());
            if let Some(error) = error.filter(|_| is_unseen) {
                let list = if error.symptom == Symptom::Refusing { &mut self.problems } else { &mut self.risks };
                list.push(format!("{key}: {source} lists it as a replica, but probes fail: {error}"));
            }
        }
    }

    fn add_protection(&mut self, primary: &Instance, cluster: &Cluster) {
        let sync = &primary.semi_sync;
        let (list, text) = match cluster.is_synchronous {
            true if !sync.is_available => (
                &mut self.problems,
                "it has no semi-synchronous replication. Remedy: load its plugins on every server, or list the cluster in \
                 failover.asynchronous",
            ),
            true if !cluster.protection.is_on() => (
                &mut self.problems,
                "no replica acknowledges its commits. Remedy: let one replicate that can be promoted and, on MySQL, has the \
                 semi-sync plugins",
            ),
            true => return,
            false if !sync.is_source_enabled => (
                &mut self.risks,
                "a failover loses the commits that no replica has received yet. Remedy: select the cluster in \
                 recover_primaries, and not in asynchronous. After an upgrade, finalize it",
            ),
            false if !sync.is_source_active => (
                &mut self.problems,
                "semi-synchronous replication has lapsed, so a failover loses commits. Remedy: let a replica acknowledge",
            ),
            false => return,
        };
        list.push(format!("{}: {text}", cluster.primary));
    }

    /// Under `require_semi_sync`, a successor commits nothing until it has replicas that acknowledge.
    fn add_acknowledgers(&mut self, cluster: &Cluster, picture: &Picture) {
        let Some(key) = self.successor.as_ref().ok().filter(|_| cluster.requires_semi_sync) else { return };
        let Some(successor) = picture.current(key) else { return };
        let replicas = picture.replicas(&cluster.primary).iter().chain(picture.replicas(key));
        let able = replicas.filter(|it| {
            let can_follow = picture.current(it).is_some_and(|it| it.obstacle_to_following(successor).is_none());
            can_follow && (picture.may_acknowledge(it) || picture.is_last_resort(it))
        });
        if able.count() < successor.semi_sync.wait_count.max(1) as usize {
            self.problems.push(format!(
                "{key}: as the primary it would commit nothing, since too few replicas could acknowledge. Remedy: add one"
            ));
        }
    }

    /// If the primary's datacenter is lost, so are the commits that only a replica there has acknowledged.
    fn add_neighbours(&mut self, cluster: &Cluster, picture: &Picture, policy: &Policy) {
        let Picture { registry, sightings, .. } = picture;
        let primary = &cluster.primary;
        let datacenter = |key| registry.server(key).map_or("", |server| &server.place.datacenter);
        let (near, far): (Vec<_>, Vec<_>) =
            picture.replicas(primary).iter().partition(|key| datacenter(key) == datacenter(primary));
        let can_move = policy.reach == Reach::Anywhere && far.iter().any(|key| !datacenter(key).is_empty());
        for key in near.into_iter().filter(|_| can_move && cluster.protection.is_on()) {
            if registry.may_have_acknowledged_more(key, sightings, |_| true) {
                self.risks.push(format!(
                    "{key}: it acknowledges commits in the primary's datacenter, so losing that would take force. Remedy: let \
                     a replica elsewhere acknowledge"
                ));
            }
        }
    }

    fn add_primary(&mut self, primary: &Instance, cluster: &Cluster, picture: &Picture) {
        let key = &cluster.primary;
        let sync = &primary.semi_sync;
        let mut problem = |text: String| self.problems.push(format!("{key}: {text}"));
        if picture.before_rewind(key).is_some() {
            return problem(
                "it has come back with fewer transactions than it had. Remedy: start a replica that has them. To accept the \
                 loss: force-master-failover, or begin-maintenance, set-writeable and end-maintenance"
                    .to_owned(),
            );
        }
        if let Some(replica) = picture.replica_ahead_of(key) {
            problem(format!("it has lost transactions that {replica} has. Remedy: force-master-failover"));
        } else if let Some(replica) = picture.registry.missing_witness(key, &picture.sightings) {
            problem(format!(
                "it has restarted, and {replica} may have transactions that it has lost. Remedy: start that \
                 replica. To accept the risk: set-writeable, and rebuild that replica"
            ));
        } else if primary.is_read_only {
            problem(format!("it is read-only. Remedy: quorate failover set-writeable -i {key}"));
        }
        if let Writes::Refused(reason) = &primary.writes {
            problem(format!("a hang would go unnoticed, since heartbeat writes fail: {reason}"));
        }
        for replica in picture.silent_acknowledgers(cluster) {
            problem(format!(
                "{replica} does not answer, but may be acknowledging commits, so a failover may wait for it. Remedy: if it is \
                 down, kill its Binlog Dump thread here"
            ));
        }
        if let count @ 1.. = picture.undiscovered_acknowledgers(key) {
            problem(format!(
                "it has more replicas that acknowledge commits than Quorate knows ({count} more), so a failover may wait. Remedy: \
                 discover them, or turn off their semi-synchronous replication"
            ));
        }
        for replica in picture.replicas(key).iter().filter(|_| sync.is_source_enabled) {
            let acknowledges = picture.current(replica).is_some_and(|it| it.semi_sync.is_replica_active);
            if let Some(doubt) = picture.doubt(replica, Duty::Lend).filter(|_| acknowledges) {
                problem(format!(
                    "{replica} acknowledges commits that a failover can't get from there, since {doubt}. \
                     Remedy: quorate failover disable-semi-sync-replica -i {replica}"
                ));
            }
        }
        for channel in primary.channels.iter().filter(|it| it.is_unused() && picture.co_primary(key).is_none()) {
            let name = &channel.name;
            self.risks.push(format!("{key}: its channel {name:?} is stopped, so its successor would not get it"));
        }
        for error in primary.channels.iter().filter_map(|it| it.receiver_error.as_ref().or(it.applier_error.as_ref())) {
            let is_fed = picture.co_primary(key).is_none();
            self.problems.extend(is_fed.then(|| format!("{key}: a channel from outside has failed: {}", error.text)));
        }
        let immovable = picture.feeds(key).into_iter().filter_map(Result::err);
        self.problems
            .extend(immovable.map(|obstacle| format!("{obstacle}, so its successor would not replicate from there")));
    }
}
