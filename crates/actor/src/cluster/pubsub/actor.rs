//! The virtual actor of a topic: it puts batches in order, and sends each once to every member that wants it.
//!
//! It does not know the plain subscribers, only the members that have said that they have none. A new activation knows
//! nothing, and so sends to all. That is why no subscription is lost, even for a moment, when a topic moves.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::Topics;
use super::messages::{
    DELIVERIES, Delivered, KIND, MemberMessage, Published, Refusal, TopicMessage, VIRTUAL_SUBSCRIBERS_MAX, Virtual,
};
use super::subscribers::{pour_into_all, virtual_sink};
use crate::cluster::membership::Member;
use crate::cluster::{Activation, Cluster};
use crate::persistence::{Durable, PersistenceError, STREAM_NAME_BYTES_MAX};
use crate::remote::Payload;
use crate::{Actor, Ask, AskError, Context, Failure, SendError};

/// How much longer than for its subscribers a topic waits for a member: time for the way there and back.
const TRAVEL_TIME: Duration = Duration::from_secs(1);

pub(super) struct TopicActor {
    name: String,
    cluster: Cluster,
    subscriber_timeout: Duration,
    /// The ids of the members that have no subscribers of their own.
    deaf: BTreeSet<String>,
    virtuals: Option<Durable<BTreeSet<Virtual>>>,
}

impl Actor for TopicActor {
    type Message = TopicMessage;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        let Some(virtuals) = &mut self.virtuals else { return Ok(()) };
        Ok(virtuals.open(stream_of(&self.name), cx.epoch()).await?)
    }

    async fn receive(&mut self, _: &mut Context<Self>, message: TopicMessage) -> Result<(), Failure> {
        match message {
            TopicMessage::Publish { batch, reply } => reply.send(self.publish(batch).await?),
            TopicMessage::Listen { member, view, reply } => {
                self.deaf.remove(&member);
                // Otherwise the next batch could miss a member that has just joined.
                if self.catch_up(view).await {
                    reply.send(());
                }
            }
            TopicMessage::Subscribe { subscriber, reply } => {
                reply.send(self.change(|all| all.insert(subscriber)).await?)
            }
            TopicMessage::Unsubscribe { subscriber, reply } => {
                reply.send(self.change(|all| all.remove(&subscriber)).await?);
            }
        }
        Ok(())
    }
}

impl TopicActor {
    pub(super) fn new(activation: &Activation, settings: &Topics) -> Self {
        // Otherwise it would wait for ever for the journal to take the name.
        let is_storable = stream_of(activation.identity()).len() <= STREAM_NAME_BYTES_MAX;
        Self {
            name: activation.identity().to_owned(),
            cluster: activation.cluster().clone(),
            subscriber_timeout: settings.subscriber_timeout,
            deaf: BTreeSet::new(),
            // Each write has an asker, who learns of its failure.
            virtuals: settings
                .journal
                .clone()
                .filter(|_| is_storable)
                .map(|it| Durable::new(it).retry_for(Duration::ZERO)),
        }
    }

    async fn publish(&mut self, batch: Vec<Payload>) -> Result<Published, PersistenceError> {
        let view = self.cluster.membership().view();
        self.deaf.retain(|id| view.member(id).is_some());
        let mut by_home = self.virtuals_by_home()?;
        let mut deliveries = Vec::new();
        for member in view.members.iter().filter(|member| takes_deliveries(member)) {
            let virtuals = by_home.remove(&Some(member.id.clone())).unwrap_or_default();
            if !virtuals.is_empty() || !self.deaf.contains(&member.id) {
                let answer = self.deliver(member, batch.clone(), virtuals.clone());
                deliveries.push(async move { (member, virtuals, answer.await) });
            }
        }
        // The virtual actors that no member has taken the batch for. The cluster holds their messages if need be.
        let mut rest: Vec<_> = by_home.into_values().flatten().collect();
        let mut published = Published::default();
        for (member, virtuals, answer) in join_all(deliveries).await {
            match answer {
                Ok(delivered) => {
                    published += delivered.published;
                    self.deaf.extend((!delivered.is_listening).then(|| member.id.clone()));
                    continue;
                }
                Err(AskError::Undelivered(reason)) if reason != SendError::ConnectionLost => rest.extend(virtuals),
                Err(_) => {}
            }
            published.members_missed += 1;
        }
        let sinks: Vec<_> = rest.into_iter().map(|subscriber| virtual_sink(self.cluster.clone(), subscriber)).collect();
        published += pour_into_all(&batch, &sinks, self.subscriber_timeout).await;
        Ok(published)
    }

    fn deliver(&self, member: &Member, batch: Vec<Payload>, virtuals: Vec<Virtual>) -> Ask<Delivered> {
        let address = self.cluster.remote().address(&member.node, format!("{DELIVERIES}{}", self.name));
        let ask = address.ask(|reply| MemberMessage::Deliver { batch, virtuals, reply });
        ask.timeout(self.subscriber_timeout.saturating_add(TRAVEL_TIME))
    }

    /// The virtual subscribers by the id of their home.
    fn virtuals_by_home(&self) -> Result<BTreeMap<Option<String>, Vec<Virtual>>, PersistenceError> {
        let mut by_home = BTreeMap::<_, Vec<_>>::new();
        let Some(virtuals) = &self.virtuals else { return Ok(by_home) };
        for subscriber @ (kind, identity) in virtuals.state()? {
            by_home.entry(self.cluster.home(kind, identity).map(|home| home.id)).or_default().push(subscriber.clone());
        }
        Ok(by_home)
    }

    /// Waits until this member has read the view with this number. False if that takes longer than a lease.
    async fn catch_up(&self, view: u64) -> bool {
        let membership = self.cluster.membership();
        if membership.view().number < view {
            membership.refresh();
        }
        let mut standing = membership.standing();
        matches!(timeout(membership.lease(), standing.wait_for(|it| it.view.number >= view)).await, Ok(Ok(_)))
    }

    /// Stores the virtual subscribers, if `change` says that it has changed them.
    async fn change(
        &mut self,
        change: impl FnOnce(&mut BTreeSet<Virtual>) -> bool,
    ) -> Result<Result<(), Refusal>, PersistenceError> {
        let Some(virtuals) = &mut self.virtuals else { return Ok(Err(Refusal::NoJournal)) };
        let mut all = virtuals.state()?.clone();
        if !change(&mut all) {
            return Ok(Ok(()));
        }
        if all.len() > VIRTUAL_SUBSCRIBERS_MAX {
            return Ok(Err(Refusal::TooMany));
        }
        match virtuals.save(all).await {
            Err(PersistenceError::TooLarge { .. }) => Ok(Err(Refusal::TooMany)),
            saved => saved.map(|_| Ok(())),
        }
    }
}

fn stream_of(topic: &str) -> String {
    format!("{KIND}/{topic}")
}

fn takes_deliveries(member: &Member) -> bool {
    !member.is_foreign && member.kinds.iter().any(|kind| kind == KIND)
}
