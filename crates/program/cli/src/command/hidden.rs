//! Finds out whether ACLs have hidden a part of what a command has read.
//!
//! An agent says so in a header, but not to a caller without a token. Such a caller asks what it may do instead.

use quorate_api::acl::{Authorization, AuthorizationRequest};
use quorate_api::client::{Client, Error, Query};
use serde::Deserialize;

use super::output::note;

/// The status of the ACL routes while ACLs are off.
const ACLS_OFF: u16 = 401;

/// Why an answer can't be taken as complete.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(super) enum Hidden {
    #[error("ACLs hide some results from this token")]
    FromToken,
    #[error("ACLs may hide some results, since the request has no token")]
    FromAnonymous,
}

/// Warns if a list that this client has read is cut. Without a token, that is assumed unless the caller may read the
/// resource with this name, which is the empty one for a list of all.
pub(super) async fn warn(client: &Client, resource: &str, name: &str) {
    if !warn_if_reported(client)
        && !client.has_token()
        && matches!(allows(client, resource, "read", name).await, Ok(false))
    {
        note(format_args!("Warning: {}", Hidden::FromAnonymous));
    }
}

/// Warns, and returns true, if the agent has said that an answer to this client is cut.
pub(super) fn warn_if_reported(client: &Client) -> bool {
    let is_cut = client.has_filtered_answers();
    if is_cut {
        note(format_args!("Warning: {}", Hidden::FromToken));
    }
    is_cut
}

/// Why the keys that this client has read under a prefix may not be all; `None` if it is certain that they are.
pub(super) async fn among_keys(client: &Client, prefix: &str) -> Option<Hidden> {
    if client.has_filtered_answers() {
        return Some(Hidden::FromToken);
    }
    // Only the permission to write can be asked for a whole prefix. It includes reading.
    let is_complete =
        is_told_of_filters(client).await || matches!(allows(client, "key", "write-prefix", prefix).await, Ok(true));
    (!is_complete).then_some(Hidden::FromAnonymous)
}

/// Whether ACLs are off, or the requests have a token, which may be the agent's default one.
async fn is_told_of_filters(client: &Client) -> bool {
    #[derive(Deserialize)]
    struct Own {
        #[serde(rename = "AccessorID")]
        accessor: String,
    }
    match client.raw_get("/v1/acl/token/self", &[], &Query::default()).await {
        Ok(answer) if answer.status == 200 => quorate_json::from_slice::<Own>(&answer.body)
            .is_ok_and(|own| own.accessor != quorate_state::ANONYMOUS_TOKEN.to_string()),
        Ok(answer) => answer.status == ACLS_OFF,
        Err(_) => false,
    }
}

/// Whether the client's requests have a permission.
pub(super) async fn allows(client: &Client, resource: &str, access: &str, name: &str) -> Result<bool, Error> {
    const ROUTE: &str = "/v1/internal/acl/authorize";
    let unreadable = |error: &dyn ToString| Error::Answer { url: ROUTE.to_owned(), problem: error.to_string() };
    let asked = [AuthorizationRequest { resource: resource.into(), segment: name.into(), access: access.into() }];
    let answer = client.raw_post(ROUTE, serde_json::to_vec(&asked).map_err(|error| unreadable(&error))?).await?;
    if answer.status == ACLS_OFF {
        return Ok(true);
    }
    let [decision]: [Authorization; 1] =
        quorate_json::from_slice(&answer.success()?).map_err(|error| unreadable(&error))?;
    Ok(decision.allow)
}
