//! What a client agent has instead of a state: cached copies of requested data (`views`), its outstanding blocking
//! queries (`waits`), the indices of recent answers (`marks`), and whether servers are responding (`contact`).
//! [`client_answers`](crate::client_answers) uses them.

mod contact;
mod lookups;
mod marks;
mod rate;
mod views;
mod waits;

use quorate_base::Host;
use quorate_base::host::Task;
use quorate_base::metrics::{Counter, Registry};
use tokio::sync::mpsc;

use crate::error::Refusal;
use contact::Contact;
use lookups::Lookups;
use marks::Marks;
use rate::Throttle;
use views::Views;
use waits::Waits;

pub use rate::RequestRate;
pub use views::Subject;
#[cfg(test)]
pub(crate) use views::VIEWS_MAX;
pub(crate) use views::{Known, Part, Sight, Use};
pub(crate) use waits::{Answer, Key};

/// See the module's description.
pub(crate) struct Client {
    pub(crate) contact: Contact,
    pub(crate) marks: Marks,
    pub(crate) waits: Waits,
    pub(crate) views: Views,
    pub(crate) lookups: Lookups,
    throttle: Option<Throttle>,
    /// Requests refused by the throttle.
    throttled: Counter,
    /// Spawns tasks on the node's runtime regardless of the calling thread, because the DNS runtime may stop first.
    tasks: mpsc::UnboundedSender<Task>,
}

impl Client {
    /// For a client agent that starts on the current runtime.
    pub(crate) fn new(host: &Host, rate: Option<RequestRate>, registry: &Registry) -> Self {
        // Each task is short, or belongs to a view, whose number is limited.
        let (tasks, mut wanted) = mpsc::unbounded_channel::<Task>();
        let there = host.clone();
        host.spawn(async move {
            while let Some(task) = wanted.recv().await {
                there.spawn(task);
            }
        });
        let throttle = rate.map(Throttle::new);
        Self {
            contact: Contact::default(),
            marks: Marks::default(),
            waits: Waits::default(),
            views: Views::default(),
            lookups: Lookups::default(),
            throttle,
            throttled: registry.counter("consul.client.rpc.exceeded"),
            tasks,
        }
    }

    /// Whether one more request may be sent to a server now.
    pub(crate) fn admit(&self) -> Result<(), Refusal> {
        self.throttle.as_ref().map_or(Ok(()), Throttle::admit).inspect_err(|_| self.throttled.increment())
    }

    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // An error means that the node has stopped.
        let _ = self.tasks.send(Box::pin(task));
    }
}
