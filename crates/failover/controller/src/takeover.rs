//! A graceful takeover that is planned first, and begins only if the plan still holds.

use futures_util::future::{join, join_all};
use quorate_topology::{Cluster, InstanceKey, Kind, Picture, Recovery, Refused, Request, requested};

use crate::controller::Controller;
use crate::error::Error;
use crate::plan::Plan;

impl Controller {
    /// What a takeover by this successor, or by the best one, would do. Only probes.
    pub async fn plan_takeover(&self, cluster: &Cluster, successor: Option<&InstanceKey>) -> Result<Plan, Error> {
        self.picture().registry.check_idle(cluster.id)?;
        self.probe_with_replicas(&cluster.primary).await?;
        Ok(self.decide_takeover("", cluster, successor, &self.picture())?.1)
    }

    /// Begins a takeover if its plan has the `confirmed` id. Returns the id of the recovery.
    pub async fn begin_takeover(
        &self,
        who: &str,
        cluster: &Cluster,
        successor: Option<&InstanceKey>,
        confirmed: &str,
    ) -> Result<u64, Error> {
        // Once the recovery is recorded, it keeps other changes away itself.
        let _reservation = self.reserve(cluster.id)?;
        self.probe_with_replicas(&cluster.primary).await?;
        self.begin_recovery(|picture| {
            let decide = |successor| self.decide_takeover(who, cluster, successor, picture);
            // Under load, the best of equal replicas changes with each probe. The one that was confirmed counts.
            let mut replicas = picture.replicas(&cluster.primary).iter();
            let successor = successor
                .or_else(|| replicas.find(|it| decide(Some(*it)).is_ok_and(|(_, plan)| plan.id() == confirmed)));
            let (recovery, plan) = decide(successor)?;
            plan.check(confirmed).map(|()| recovery)
        })
        .await
    }

    fn decide_takeover(
        &self,
        who: &str,
        cluster: &Cluster,
        successor: Option<&InstanceKey>,
        picture: &Picture,
    ) -> Result<(Recovery, Plan), Refused> {
        let key = cluster.primary.clone();
        let candidate = successor.cloned();
        let request = Request { kind: Kind::Takeover, key, candidate, runs_hooks: true, who: who.to_owned() };
        let mut recovery = requested(&request, picture, self.policy())?;
        let has_hooks = |kind| !self.hooks(kind).is_empty();
        let (successor, steps) =
            recovery.clone().plan_takeover(picture, self.policy(), has_hooks).map_err(Refused::from)?;
        recovery.designated = Some(successor.clone());
        Ok((recovery, Plan { steps, successor: Some(successor) }))
    }

    /// Fails only if the primary does not answer.
    async fn probe_with_replicas(&self, primary: &InstanceKey) -> Result<(), Error> {
        self.probe_inherited(primary).await;
        let picture = self.picture();
        let replicas: Vec<_> = picture.replicas(primary).iter().map(|key| self.probe(key)).collect();
        join(self.probe(primary), join_all(replicas)).await.0.map(drop)
    }
}
