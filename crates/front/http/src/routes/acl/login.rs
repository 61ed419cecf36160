//! Logging in, with a bearer token or through OIDC, and logging out.

use quorate_api::acl as api;
use quorate_protocol::{Login, LoginOutcome, LoginStep, Refusal, calls};
use quorate_state::AclEntry;
use serde::de::DeserializeOwned;

use crate::acl;
use crate::call::Call;
use crate::reply::{Outcome, Refused};

pub(crate) async fn login(mut call: Call) -> Result<Outcome, Refused> {
    let api::Login { auth_method, bearer_token, meta } = take(&mut call).await?;
    let step = LoginStep::Bearer((&*bearer_token).into());
    serve(&call, Login { method: auth_method, meta, step }).await
}

pub(crate) async fn oidc_auth_url(mut call: Call) -> Result<Outcome, Refused> {
    let api::OidcAuthUrlRequest { auth_method, redirect_uri, client_nonce, meta } = take(&mut call).await?;
    let step = LoginStep::StartOidc { redirect_uri, client_nonce: (&*client_nonce).into() };
    serve(&call, Login { method: auth_method, meta, step }).await
}

pub(crate) async fn oidc_callback(mut call: Call) -> Result<Outcome, Refused> {
    let api::OidcCallback { auth_method, state, code, client_nonce, meta } = take(&mut call).await?;
    let [state, code, client_nonce] = [state, code, client_nonce].map(|secret| (&*secret).into());
    let step = LoginStep::FinishOidc { state, code, client_nonce };
    serve(&call, Login { method: auth_method, meta, step }).await
}

pub(crate) async fn logout(call: Call) -> Result<Outcome, Refused> {
    call.server.requests.increment();
    call.ask(calls::log_out()).await?;
    Ok(Outcome::Ready(call.json(&true)))
}

async fn take<T: DeserializeOwned + Send + 'static>(call: &mut Call) -> Result<T, Refused> {
    let sent: Option<T> = call.take_without_namespace("Failed to decode request body").await?;
    sent.ok_or_else(|| Refused::internal("Invalid Login request: Missing auth parameters"))
}

async fn serve(call: &Call, login: Login) -> Result<Outcome, Refused> {
    call.server.requests.increment();
    Ok(Outcome::Ready(match call.ask(calls::log_in(login.into())).await? {
        LoginOutcome::Token(AclEntry::Token(token)) => call.json(&acl::token(&token)),
        LoginOutcome::Token(_) => return Err(Refusal::wrong_reply().into()),
        LoginOutcome::AuthUrl(url) => call.json(&api::OidcAuthUrl { auth_url: url.exposed }),
    }))
}
