//! A static, typed dataflow graph that is checked before it runs, and gives the same results wherever it runs.
//!
//! A *system* has [contacts](Contact), which are typed points, and *links* between them, which are closures. A value on
//! a contact is a *signal*. You wire a system with a [`Builder`], which checks it and makes a [`StaticSystem`]. That
//! holds no data; a [`Runner`] does. There is a page for those who [know SynapseGrid, Akka Streams or
//! timely](guide::coming_from).
//!
//! ```
#![doc = include_str!("../examples/word_count.rs")]
//! ```
//!
//! | to | see | feature |
//! |---|---|---|
//! | use all cores | [`ParallelRunner`] | |
//! | divide states by key | [`Contact::partition`] | |
//! | run inner systems as actors, with streams and async links | `actors`, `flow` | `actors` |
//! | work with event time, windows, joins and timers | [`guide::streams`], [`time`] | |
//! | read and write files and Kafka | [`guide::connectors`], `connect` | `files`, `kafka` |
//! | spread a system over hosts | `hosts` | `hosts` |
//! | change stored states, or keep large ones | `guide::states`, [`StateMap`] | `hosts` |
//! | run the hosts in a Quorate cluster | `hosts::Host::follow_kv` | `consul` |
//! | check and plan a deployment without its code | `deployment` | `deployment` |
//! | look at it | [`picture`], [`Runner::trace`], [`schema`] | |

#![warn(missing_docs)]

#[cfg(feature = "actors")]
pub mod actors;
mod build;
mod check;
mod codec;
#[cfg(feature = "actors")]
pub mod connect;
mod distinct;
mod engine;
#[cfg(feature = "actors")]
pub mod flow;
pub mod guide;
#[cfg(feature = "hosts")]
pub mod hosts;
mod key;
#[cfg(feature = "actors")]
mod lags;
mod lane;
mod link;
mod parallel;
mod reach;
mod records;
mod runner;
mod signals;
mod slots;
mod state_map;
mod system;
pub mod time;
mod value;

pub use build::{Builder, Contact, Fused, Partitioned, State, Stop, Switch};
pub use check::{Fault, Faults, Problem};
pub use key::KeyHash;
pub use parallel::ParallelRunner;
#[cfg(feature = "deployment")]
#[doc(inline)]
pub use quorate_grid_model::{Descriptor, deployment};
#[doc(inline)]
pub use quorate_grid_model::{picture, schema};
pub use runner::{Runner, Step, Trace};
pub use signals::{Port, Signals};
pub use state_map::StateMap;
pub use system::{Limits, NoSuchPort, StaticSystem};
pub use value::{Error, Value};

// Their types appear in this crate's functions, so a program need not match their versions.
#[cfg(feature = "consul")]
#[doc(no_inline)]
pub use quorate_actor::{Client, api};
pub use serde;
#[cfg(feature = "actors")]
pub use {futures_util, quorate_actor as actor};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

/// Locks a mutex even after a panic. A runner in which a link has panicked refuses further signals by itself.
#[expect(clippy::disallowed_methods, reason = "a library must not abort its program")]
fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
