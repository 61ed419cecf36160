//! The routes that only read. Each is a pure function of the leader's picture.

pub(crate) mod clusters;
pub(crate) mod recoveries;
pub(crate) mod servers;

use quorate_topology::{Code, InstanceKey, Picture, Policy, Refused, Registry, Server};

use crate::arguments::Arguments;
use crate::wire::Instances;

/// All that a read can see.
pub(crate) struct Scene<'a> {
    pub(crate) picture: &'a Picture,
    pub(crate) policy: &'a Policy,
    /// When the finding for a server has changed under this leader, oldest first.
    pub(crate) changelog: &'a [(u64, InstanceKey, Option<Code>)],
}

impl<'a> Scene<'a> {
    fn registry(&self) -> &'a Registry {
        &self.picture.registry
    }

    /// The servers of `{cluster}`; all if the path names none.
    fn servers(
        &self,
        arguments: &Arguments,
    ) -> Result<impl Iterator<Item = (&'a InstanceKey, &'a Server)> + use<'a>, Refused> {
        let cluster = arguments.cluster_if_any(self.registry())?.map(|cluster| cluster.id);
        Ok(self.registry().servers().filter(move |(_, server)| cluster.is_none() || server.cluster == cluster))
    }

    fn instances(&self, keys: impl IntoIterator<Item = &'a InstanceKey>) -> Instances<'a> {
        Instances { keys: keys.into_iter().collect(), picture: self.picture, policy: self.policy }
    }
}
