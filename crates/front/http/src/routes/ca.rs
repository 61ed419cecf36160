//! The built-in CA, for operators: `/v1/operator/ca/`. These routes are Quorate's own.

use quorate_api::CaRoot;
use quorate_protocol::{self as protocol, calls};
use quorate_state::Root;

use super::Action;
use crate::call::Call;
use crate::date;
use crate::reply::{Outcome, Refused};
use crate::stream::ClientAddress;

pub(super) const ROOTS: Action = Action::Do(|call| Box::pin(roots(call, calls::agent_roots())));
pub(super) const ROTATE: Action = Action::Do(|call| {
    tracing::info!(client = %ClientAddress(call.peer), "rotation of the certificate authority requested over HTTP");
    Box::pin(roots(call, calls::rotate_agent_root()))
});

/// Answers with the roots that are trusted after a request.
async fn roots(call: Call, request: protocol::Call<Vec<Root>>) -> Result<Outcome, Refused> {
    let roots = call.ask(request).await?;
    let roots = roots.into_iter().enumerate().map(|(position, root)| CaRoot {
        root_cert: root.certificate,
        active: position == 0,
        trusted_until: date::json_text(root.trusted_until_ms),
    });
    Ok(Outcome::Ready(call.json(&roots.collect::<Vec<_>>())))
}
