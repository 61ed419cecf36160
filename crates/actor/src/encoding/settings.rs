//! The settings of a system's encoding. serde passes no context, so they are in a thread-local while they apply.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

scoped_tls::scoped_thread_local!(static CURRENT: Settings);

/// How values are written. Give them to [`SystemBuilder::encoding`](crate::SystemBuilder::encoding).
///
/// They apply to all that the system's node sends, and to all that its actors and tasks encode, such as events and the
/// states of a grid. To use them elsewhere, call [`in_scope`](Self::in_scope) or [`scope`](Self::scope).
///
/// ```
/// use quorate_actor::encoding::{Settings, encode};
///
/// let upgrading = Settings::new().plain_only(true);
/// assert_ne!(upgrading.in_scope(|| encode(&Some(())))?, encode(&Some(()))?);
/// # Ok::<(), quorate_actor::encoding::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct Settings {
    is_plain_only: bool,
    /// The names of the types that may change.
    allowed: Arc<BTreeSet<&'static str>>,
}

impl Settings {
    /// The defaults: every value arrives as it was sent, or is refused.
    pub fn new() -> Self {
        Self::default()
    }

    /// Those that apply here. Use it to take them along to another thread.
    pub fn current() -> Self {
        if CURRENT.is_set() { CURRENT.with(Self::clone) } else { Self::new() }
    }

    /// Never writes the extended form, for a rolling upgrade from a release that can't read it.
    ///
    /// Such a release drops a message in that form as undecodable, and can't open a stream or a snapshot that has one. So
    /// if your values can hold `Some(None)`, `Some(())` or an infinite float, turn this on. Turn it off once all nodes
    /// are upgraded and you won't roll back.
    ///
    /// While it is on, values change as they do in that release, and those that can't be read back are refused.
    pub fn plain_only(self, is_on: bool) -> Self {
        Self { is_plain_only: is_on, ..self }
    }

    /// Lets values of type `T` be sent and stored even if they are read as different ones.
    ///
    /// Use it for a type whose `Deserialize` changes values on purpose, in a way that [looks like a wrong
    /// guess](super#what-is-up-to-the-type). It covers all that is inside a `T`. The error of a refused value names the type.
    pub fn allow_changes<T: ?Sized>(mut self) -> Self {
        Arc::make_mut(&mut self.allowed).insert(pointee(std::any::type_name::<T>()));
        self
    }

    /// Calls a function with these settings.
    #[inline]
    pub fn in_scope<T>(&self, call: impl FnOnce() -> T) -> T {
        let changes_nothing = !self.is_plain_only && self.allowed.is_empty() && !CURRENT.is_set();
        if changes_nothing { call() } else { self.set_for(call) }
    }

    #[cold]
    fn set_for<T>(&self, call: impl FnOnce() -> T) -> T {
        CURRENT.set(self, call)
    }

    /// Runs a future with these settings.
    pub async fn scope<F: Future>(self, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|task| self.in_scope(|| future.as_mut().poll(task))).await
    }
}

pub(super) fn is_plain_only() -> bool {
    CURRENT.is_set() && CURRENT.with(|it| it.is_plain_only)
}

/// The names of the types that may change here.
pub(super) fn allowed() -> Arc<BTreeSet<&'static str>> {
    Settings::current().allowed
}

/// serde looks through references and boxes.
pub(super) fn pointee(name: &str) -> &str {
    let inside = |pointer: &str| name.strip_prefix(pointer)?.strip_suffix('>');
    let inner = ["alloc::boxed::Box<", "alloc::sync::Arc<"].into_iter().find_map(inside);
    inner.or(name.strip_prefix('&')).map_or(name, pointee)
}
