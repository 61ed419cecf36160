//! The channels by which a primary replicates from outside its cluster, and whether its successor can take them over.

use crate::recovery::Feed;
use crate::{Action, Channel, Flavor, Instance, InstanceKey, Picture, RecoveryError, Resume};

impl Feed {
    /// What sets it up on a new primary.
    pub(crate) fn set_up(&self) -> [Action; 2] {
        let Self { channel, source, options } = self.clone();
        [Action::Follow { channel, source, from: Resume::Gtids, options }, Action::Start(self.channel.clone())]
    }
}

impl Picture {
    /// Each channel from outside that a primary uses; or why it can't be moved. One that somebody has stopped is left out.
    pub(crate) fn feeds(&self, primary: &InstanceKey) -> Vec<Result<Feed, RecoveryError>> {
        let Some(instance) = self.instance(primary) else { return Vec::new() };
        let used = instance.channels.iter().filter(|it| !it.is_unused());
        let feeds = used.filter_map(|channel| {
            let source = channel.source.as_ref()?;
            let source_key = self.registry.canonical(source);
            let cluster = |key| self.registry.server(key).map(|it| it.cluster);
            let is_outside = cluster(source_key) != cluster(primary) || !self.ancestors(source_key).contains(&primary);
            is_outside.then(|| match self.obstacle_to_moving(channel, primary, instance) {
                Some(obstacle) => Err(format!("{primary} replicates from {source}, and {obstacle}").into()),
                None => {
                    Ok(Feed { channel: channel.name.clone(), source: source.clone(), options: channel.options.clone() })
                }
            })
        });
        feeds.collect()
    }

    fn obstacle_to_moving(&self, channel: &Channel, key: &InstanceKey, primary: &Instance) -> Option<&'static str> {
        let cluster = || self.registry.cluster_of(key).into_iter().flat_map(|it| self.registry.servers_of(it.id));
        // MariaDB has one position for each domain, and the successor's would be that of this server's own writes.
        let own = primary.own_transactions();
        let mixed = channel.received.select_entries(|domain, origin, _| {
            own.last_in(domain) > 0 && cluster().all(|(_, server)| server.server_id != origin)
        });
        let has_same_filters = |key| self.instance(key).is_some_and(|it| it.filters.as_ref() == Some(&channel.filters));
        // The successor would ask for its own last transaction, which the source doesn't have yet.
        let is_ring =
            channel.source.as_ref().is_some_and(|it| self.ancestors(self.registry.canonical(it)).contains(&key));
        let obstacles = [
            (!channel.uses_gtids, "that channel does not use GTIDs"),
            (!channel.has_our_account, "that channel does not use database.replication_user"),
            (
                channel.has_filters && !cluster().all(|(key, _)| has_same_filters(key)),
                "that channel has filters that not all servers of the cluster have",
            ),
            (channel.delay_s > 0 || channel.is_paused(), "that channel is delayed or paused"),
            (!primary.relays(), "it does not log what it replicates"),
            (is_ring && primary.version.flavor == Flavor::Mariadb, "that source replicates from this cluster in turn"),
            (!mixed.is_empty(), "both write in one GTID domain"),
        ];
        obstacles.into_iter().find_map(|(applies, obstacle)| applies.then_some(obstacle))
    }
}
