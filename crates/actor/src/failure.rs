//! Why an actor has failed: an error that it returned, or a panic.

use std::any::Any;
use std::error::Error;
use std::fmt;
use std::future::ready;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::Either;

/// An error that a handler returned, or a panic in it. The actor's [`Strategy`](crate::Strategy) decides what follows.
///
/// Handlers can use `?` on every error, also on `Box<dyn Error + Send + Sync>`, `anyhow::Error` and strings. A failure
/// is cheap to clone.
///
/// ```
/// use quorate_actor::Failure;
///
/// let failure = Failure::from("x".parse::<u8>().unwrap_err());
/// assert!(failure.downcast_ref::<std::num::ParseIntError>().is_some());
/// assert_eq!(Failure::new("out of paper").to_string(), "out of paper");
/// ```
#[derive(Clone)]
pub struct Failure(Arc<Cause>);

enum Cause {
    Error(Box<dyn Error + Send + Sync>),
    Panic(String),
}

/// The last clone of a failure may be dropped anywhere, such as in the task of a connection.
impl Drop for Cause {
    fn drop(&mut self) {
        if let Self::Error(error) = self {
            let error = std::mem::replace(error, Box::new(fmt::Error));
            drop(caught(|| drop(error)));
        }
    }
}

impl Failure {
    /// Makes a failure from a text or a boxed error.
    pub fn new(error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self(Arc::new(Cause::Error(error.into())))
    }

    fn from_panic(panic: Box<dyn Any + Send>) -> Self {
        let text = panic.downcast_ref::<&str>().copied().or(panic.downcast_ref::<String>().map(String::as_str));
        let text = text.unwrap_or("no message").to_owned();
        // What was thrown can panic when it is dropped, and so could what that throws.
        if let Err(another) = catch_unwind(AssertUnwindSafe(|| drop(panic))) {
            std::mem::forget(another);
        }
        Self(Arc::new(Cause::Panic(text)))
    }

    /// Whether it was a panic. The actor's state may then be half changed, so resuming it is rarely right.
    pub fn is_panic(&self) -> bool {
        matches!(*self.0, Cause::Panic(_))
    }

    /// The error, if it has this type.
    pub fn downcast_ref<E: Error + 'static>(&self) -> Option<&E> {
        match &*self.0 {
            Cause::Error(error) => error.downcast_ref(),
            Cause::Panic(_) => None,
        }
    }
}

impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::new(error)
    }
}

/// Two failures are equal if one is a clone of the other.
impl PartialEq for Failure {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Failure {}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.0 {
            Cause::Error(error) => {
                caught(|| error.fmt(f)).unwrap_or_else(|panic| write!(f, "the error can't be shown: {panic}"))
            }
            Cause::Panic(text) => write!(f, "panic: {text}"),
        }
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Failure({self})")
    }
}

/// Calls a user's function, and turns a panic into a failure.
pub(crate) fn caught<T>(call: impl FnOnce() -> T) -> Result<T, Failure> {
    catch_unwind(AssertUnwindSafe(call)).map_err(Failure::from_panic)
}

/// Runs a user's future, and turns a panic in it, or in the call that makes it, into a failure.
pub(crate) fn guarded<T, F>(
    call: impl FnOnce() -> F,
) -> Either<impl Future<Output = F::Output>, std::future::Ready<F::Output>>
where
    F: Future<Output = Result<T, Failure>>,
{
    match caught(call) {
        Ok(future) => Either::Left(flattened(future)),
        Err(failure) => Either::Right(ready(Err(failure))),
    }
}

fn flattened<T, F: Future<Output = Result<T, Failure>>>(future: F) -> impl Future<Output = F::Output> {
    AssertUnwindSafe(future).catch_unwind().map(|outcome| outcome.unwrap_or_else(|it| Err(Failure::from_panic(it))))
}
