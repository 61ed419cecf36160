//! Virtual actors that are called through a trait.
//!
//! Write a trait with async methods and put [`#[grain]`](macro@super::grain) on it. Implement the trait, give the
//! cluster its kind, and call it from any member:
//!
//! ```
//! use quorate_actor::System;
//! use quorate_actor::cluster::grain::CallError;
//! use quorate_actor::cluster::{Cluster, grain, providers::Test};
//! use quorate_actor::remote::Remote;
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Debug, PartialEq, Serialize, Deserialize)]
//! struct SoldOut;
//!
//! #[grain]
//! trait Stock {
//!     async fn add(&mut self, count: u32);
//!     async fn take(&mut self, count: u32) -> Result<u32, SoldOut>;
//! }
//!
//! struct Shelf(u32);
//!
//! impl Stock for Shelf {
//!     async fn add(&mut self, count: u32) {
//!         self.0 += count;
//!     }
//!
//!     async fn take(&mut self, count: u32) -> Result<u32, SoldOut> {
//!         self.0 = self.0.checked_sub(count).ok_or(SoldOut)?;
//!         Ok(self.0)
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let remote = Remote::builder(&System::new()).listen("127.0.0.1:0").start().await?;
//! let cluster = Cluster::builder(&remote, Test::new()).kind(StockActor::kind(|_| Shelf(0))).start().await?;
//!
//! let pears = StockClient::new(&cluster, "pears");
//! pears.add(3).await?;
//! assert_eq!(pears.take(1).await, Ok(2));
//! assert_eq!(pears.take(5).await, Err(CallError::Refused(SoldOut)));
//! # Ok(()) }
//! ```
//!
//! # What the macro writes
//!
//! | for `trait Stock` | what it is |
//! |---|---|
//! | `StockClient` | the same methods for callers; `new(&cluster, identity)`; `KIND`; converts from and into an [`Address`] |
//! | `StockActor<G>` | the [`Actor`] around an implementation; `kind(produce)` for a cluster, `props(produce)` without one |
//! | `StockContext<G>` | that actor's [`Context`] |
//! | `StockMessage` | its message type, a [`Protocol`](crate::remote::Protocol) with a variant for each method |
//! | `StockMock` | a stand-in for tests: `on_take(closure)` for each method, then `spawn(&system)` |
//!
//! The trait also gets the hooks `activated` and `deactivated`. They do nothing unless you implement them.
//!
//! # Answers and errors
//!
//! | the method returns | the caller gets | |
//! |---|---|---|
//! | `T` | `Result<T, AskError>` | |
//! | `Result<T, E>` | `Result<T, CallError<E>>` | `E` is an answer like any other: it travels, and the grain goes on |
//! | `Result<X, Failure>` | as for `X` | a [`Failure`] goes to the grain's supervisor; the caller gets [`AskError::Unanswered`] |
//!
//! So a method that can both refuse and fail returns `Result<Result<T, E>, Failure>`. The macro goes by these names as
//! they are written, and does not see through aliases.
//!
//! A call is sent when the method is called, at most once, and is never repeated for you. It waits for
//! [5 seconds](crate::ASK_TIMEOUT), or for its own `.timeout(..)`. A grain handles one call at a time, so two grains
//! that await each other both time out: let one use [`Context::reenter`].
//!
//! # The context and the hooks
//!
//! A method gets the context if it names it right after `self`. Callers don't see that argument.
//!
//! ```
//! use quorate_actor::Failure;
//! use quorate_actor::cluster::grain;
//! use quorate_actor::persistence::Durable;
//!
//! #[grain(kind = "visits")]
//! trait Visits {
//!     async fn count(&mut self) -> Result<u64, Failure>;
//!     #[grain(one_way)]
//!     async fn sleep(&mut self, cx: &mut VisitsContext<Self>);
//! }
//!
//! struct Page { name: String, visits: Durable<u64> }
//!
//! impl Visits for Page {
//!     async fn activated(&mut self, cx: &mut VisitsContext<Self>) -> Result<(), Failure> {
//!         Ok(self.visits.open(format!("visits/{}", self.name), cx.epoch()).await?)
//!     }
//!
//!     async fn count(&mut self) -> Result<u64, Failure> {
//!         Ok(*self.visits.update(|visits| *visits += 1).await?)
//!     }
//!
//!     async fn sleep(&mut self, cx: &mut VisitsContext<Self>) {
//!         cx.poison();
//!     }
//! }
//! ```
//!
//! # Attributes
//!
//! | where | attribute | meaning |
//! |---|---|---|
//! | trait | `#[grain(kind = "stock")]` | the name of the kind; by default that of the trait |
//! | method | `#[grain(one_way)]` | nobody waits for an answer: the client returns a [`Delivery`](crate::Delivery) |
//! | method | `#[grain(bare)]` | its only argument is the whole payload, as protobuf and [topics](super::pubsub) need it |
//! | both | `#[protocol(..)]` | wire names and formats, as for any [`Protocol`](crate::remote::Protocol) |
//! | argument | `#[serde(..)]` | arguments travel by name, so a new one with `#[serde(default)]` suits old callers |
//!
//! The kind is part of each grain's identity, and is stored with its reminders and subscriptions. So when you rename the
//! trait, keep the kind and the wire names: `#[grain(kind = "OldName")]` and `#[protocol(name = "OldNameMessage")]`. Old
//! and new builds then [understand each other](crate::remote::Protocol#changing-a-protocol).
//!
//! # Tests without a cluster
//!
//! ```
//! # use quorate_actor::{System, cluster::grain};
//! #[grain]
//! trait Prices {
//!     async fn of(&self, article: String) -> u32;
//! }
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let prices: PricesClient = PricesMock::default().on_of(|_| 99).spawn(&System::new())?;
//! assert_eq!(prices.of("pears".into()).await?, 99);
//! # Ok(()) }
//! ```
//!
//! For a real implementation, use `PricesClient::from(system.spawn(PricesActor::props(..))?)`.

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{self, Poll};
use std::time::Duration;

use crate::{
    Actor, Address, Ask, AskError, Context, Directive, Explained, Failure, Props, SpawnError, Strategy, System, lock,
};

/// Why a method that returns a `Result` gave no value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError<E> {
    /// The method ran, and returned this error.
    #[error("{0}")]
    Refused(E),
    /// No answer came. The reason says whether the method may have run.
    #[error(transparent)]
    NoAnswer(#[from] AskError),
}

pin_project_lite::pin_project! {
    /// The outcome of a method that returns `Result<T, E>`. The call has been sent; the time runs from when this is
    /// first awaited.
    #[must_use = "await it to get the answer"]
    pub struct Call<T, E> {
        #[pin]
        ask: Ask<Result<T, E>>,
    }
}

impl<T, E> Call<T, E> {
    /// Waits for this long instead of [5 seconds](crate::ASK_TIMEOUT).
    pub fn timeout(self, timeout: Duration) -> Self {
        self.ask.timeout(timeout).into()
    }

    /// Makes the lack of an answer name the grain, its kind, its node and the cause. The method's own result is inside.
    pub async fn explained(self) -> Result<Result<T, E>, Explained<AskError>> {
        self.ask.explained().await
    }
}

impl<T, E> From<Ask<Result<T, E>>> for Call<T, E> {
    fn from(ask: Ask<Result<T, E>>) -> Self {
        Self { ask }
    }
}

impl<T, E> Future for Call<T, E> {
    type Output = Result<T, CallError<E>>;

    fn poll(self: Pin<&mut Self>, task: &mut task::Context<'_>) -> Poll<Self::Output> {
        self.project().ask.poll(task).map(|answer| answer?.map_err(CallError::Refused))
    }
}

impl<T, E> fmt::Debug for Call<T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Call").field(&self.ask).finish()
    }
}

/// What the mock of a grain runs as.
struct Mock<M>(Arc<Mutex<Handle<M>>>);

type Handle<M> = Box<dyn FnMut(M) -> Result<(), Failure> + Send>;

impl<M: Send + 'static> Actor for Mock<M> {
    type Message = M;

    async fn receive(&mut self, _: &mut Context<Self>, call: M) -> Result<(), Failure> {
        lock(&self.0)(call)
    }
}

/// Starts the mock of a grain. It is public for the code that the macro writes.
#[doc(hidden)]
pub fn spawn_mock<M: Send + 'static>(
    system: &System,
    handle: impl FnMut(M) -> Result<(), Failure> + Send + 'static,
) -> Result<Address<M>, SpawnError> {
    let handle = Arc::new(Mutex::new(Box::new(handle) as Handle<M>));
    let props = Props::new(move || Mock(handle.clone())).supervised(Strategy::one_for_one().always(Directive::Resume));
    system.spawn_prefixed("mock", props)
}
