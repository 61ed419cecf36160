//! The builds of the workload's program. They differ as after a refactoring: in the names of types, and in added fields.

use std::time::Duration;

use quorate_actor::Reply;
use quorate_actor::persistence::EventSourced;
use quorate_actor::remote::Protocol;
use serde::{Deserialize, Serialize};

/// A message, in whichever build. A call has its number.
pub(crate) enum Order {
    Tell(u64),
    /// The answer is the new count.
    Ask(u64, Reply<u64>),
    /// The counter fails.
    Poison,
    /// The counter stashes all messages for this long.
    Pause(Duration),
    Resume,
}

/// What a process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Build {
    First,
    Second,
    /// The second, but it has also changed the unit of a stored field.
    Careless,
}

/// The messages of one build.
pub(crate) trait Message: Protocol + From<Order> + Into<Order> {}

impl<M: Protocol + From<Order> + Into<Order>> Message for M {}

/// The stored state of one build.
pub(crate) trait State: EventSourced<Event: Send + Sync> + Send + Sync + 'static {
    fn event(call: u64) -> Self::Event;
    fn count(&self) -> u64;
}

/// Both builds convert their variants alike. `$added` are the fields that a build adds to a call.
macro_rules! convert {
    ($message:ident $(, $added:ident: $value:expr)*) => {
        impl From<Order> for $message {
            fn from(order: Order) -> Self {
                match order {
                    Order::Tell(call) => Self::Tell { call, $($added: $value),* },
                    Order::Ask(call, reply) => Self::Ask { call, reply, $($added: $value),* },
                    Order::Poison => Self::Poison,
                    Order::Pause(time) => Self::Pause(time),
                    Order::Resume => Self::Resume,
                }
            }
        }

        impl From<$message> for Order {
            fn from(message: $message) -> Self {
                match message {
                    $message::Tell { call, .. } => Self::Tell(call),
                    $message::Ask { call, reply, .. } => Self::Ask(call, reply),
                    $message::Poison => Self::Poison,
                    $message::Pause(time) => Self::Pause(time),
                    $message::Resume => Self::Resume,
                }
            }
        }
    };
}

#[derive(Protocol)]
pub(crate) enum Add {
    Tell {
        call: u64,
    },
    Ask {
        call: u64,
        reply: Reply<u64>,
    },
    Poison,
    Pause(Duration),
    #[protocol(local)]
    Resume,
}

convert!(Add);

#[derive(Serialize, Deserialize)]
pub(crate) struct Added {
    pub(crate) call: u64,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Count {
    count: u64,
}

impl EventSourced for Count {
    type Event = Added;

    fn apply(&mut self, _: &Added) {
        self.count += 1;
    }
}

impl State for Count {
    fn event(call: u64) -> Added {
        Added { call }
    }

    fn count(&self) -> u64 {
        self.count
    }
}

/// [`Add`] in the second build.
#[derive(Protocol)]
#[protocol(name = "Add")]
pub(crate) enum Increment {
    Tell {
        call: u64,
        #[serde(default)]
        note: String,
    },
    Ask {
        call: u64,
        #[serde(default)]
        note: String,
        reply: Reply<u64>,
    },
    Poison,
    Pause(Duration),
    #[protocol(local)]
    Resume,
}

convert!(Increment, note: "second".into());

/// [`Added`] in the second build.
#[derive(Serialize, Deserialize)]
pub(crate) struct Incremented {
    #[serde(default)]
    build: u8,
    call: u64,
}

/// [`Count`] in the second build.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    #[serde(default)]
    last_call: u64,
    #[serde(rename = "count")]
    total: u64,
}

impl EventSourced for Tally {
    type Event = Incremented;

    fn apply(&mut self, event: &Incremented) {
        *self = Self { last_call: event.call, total: self.total + 1 };
    }
}

impl State for Tally {
    fn event(call: u64) -> Incremented {
        Incremented { build: 2, call }
    }

    fn count(&self) -> u64 {
        self.total
    }
}

/// [`Count`] in the careless build. It counts in hundredths, and has no migration.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Total {
    count: u64,
}

impl EventSourced for Total {
    type Event = Added;

    fn apply(&mut self, _: &Added) {
        self.count += 100;
    }
}

impl State for Total {
    fn event(call: u64) -> Added {
        Added { call }
    }

    fn count(&self) -> u64 {
        self.count / 100
    }
}
