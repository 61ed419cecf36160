//! The built-in CA, for operators: `/v1/operator/ca/`. These routes are Quorate's own.

use quorate_api::CaRoot;
use quorate_protocol::{Body, CaRequest, Reply};

use super::{Action, HandlerFuture};
use crate::call::Call;
use crate::reply::{Outcome, Refused};
use crate::stream::ClientAddress;
use crate::{ask, date};

pub(super) const ROOTS: Action = Action::Do(|call| Box::pin(roots(call, CaRequest::Roots)) as HandlerFuture);
pub(super) const ROTATE: Action = Action::Do(|call| {
    tracing::info!(client = %ClientAddress(call.peer), "rotation of the certificate authority requested over HTTP");
    Box::pin(roots(call, CaRequest::Rotate))
});

/// Answers with the roots that are trusted after a request.
async fn roots(call: Call, request: CaRequest) -> Result<Outcome, Refused> {
    let roots = match call.serve_now(Body::Ca(request)).await? {
        Reply::Roots(roots) => roots,
        other => return Err(ask::unexpected(&other)),
    };
    let roots = roots.into_iter().enumerate().map(|(position, root)| CaRoot {
        root_cert: root.certificate,
        active: position == 0,
        trusted_until: date::json_text(root.trusted_until_ms),
    });
    Ok(Outcome::Ready(call.json(&roots.collect::<Vec<_>>())))
}
