//! Lets a guarded link set aside one part of its work, such as one of the many timers that a watermark fires.
//!
//! The guard can only undo a whole signal. Each later watermark would meet the same timer, and so none would ever fire
//! again. A link that uses this undoes the part by itself, and the guard reports it.

use std::any::Any;
use std::cell::RefCell;

/// A part that has panicked, and has left no trace.
#[cfg_attr(not(feature = "hosts"), expect(dead_code, reason = "only hosts guard links"))]
pub(crate) struct Part {
    pub(crate) name: String,
    pub(crate) panic: Box<dyn Any + Send>,
}

thread_local! {
    /// Those of the link that is firing, if it is guarded.
    static SET_ASIDE: RefCell<Option<Vec<Part>>> = const { RefCell::new(None) };
}

/// Whether the link that is firing should catch the panics of its parts.
pub(crate) fn is_guarded() -> bool {
    SET_ASIDE.with_borrow(Option::is_some)
}

pub(crate) fn set_aside(part: Part) {
    SET_ASIDE.with_borrow_mut(|parts| parts.as_mut().expect("the link is guarded").push(part));
}

/// Fires a link. Returns the parts that it has set aside, or the panic that has ended it.
#[cfg(feature = "hosts")]
pub(crate) fn guarded(fire: impl FnOnce()) -> std::thread::Result<Vec<Part>> {
    let outer = SET_ASIDE.replace(Some(Vec::new()));
    let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(fire));
    let parts = SET_ASIDE.replace(outer);
    outcome.map(|()| parts.unwrap_or_default())
}
