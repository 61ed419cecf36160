//! Routes of Consul that Quorate does not serve yet. The answer names the route, so that nobody takes it for a wrong
//! path or an empty result.

use hyper::StatusCode;

use super::{Action, HandlerFuture};
use crate::reply::Refused;

/// A route that is not served yet.
pub(super) const NOT_YET: Action = Action::Do(|call| {
    Box::pin(async move {
        let text = format!(
            "{} {} is a Consul route that this version of Quorate does not serve yet",
            call.head.method,
            call.head.uri.path()
        );
        Err(Refused { status: StatusCode::NOT_IMPLEMENTED, text: text.into() })
    }) as HandlerFuture
});
