//! Logging in, with a bearer token or through OIDC, and logging out.

use quorate_api::acl as api;
use quorate_protocol::{Body, Login, LoginStep, Reply};
use quorate_state::AclEntry;
use serde::de::DeserializeOwned;

use crate::call::Call;
use crate::reply::{Outcome, Refused};
use crate::routes::{Action, HandlerFuture};
use crate::{acl, ask};

pub(crate) const LOGIN: Action = Action::Do(|call| Box::pin(login(call)) as HandlerFuture);
pub(crate) const OIDC_AUTH_URL: Action = Action::Do(|call| Box::pin(oidc_auth_url(call)) as HandlerFuture);
pub(crate) const OIDC_CALLBACK: Action = Action::Do(|call| Box::pin(oidc_callback(call)) as HandlerFuture);
pub(crate) const LOGOUT: Action = Action::Do(|call| Box::pin(logout(call)) as HandlerFuture);

async fn login(mut call: Call) -> Result<Outcome, Refused> {
    let api::Login { auth_method, bearer_token, meta } = take(&mut call).await?;
    let step = LoginStep::Bearer((&*bearer_token).into());
    serve(&call, Body::Login(Login { method: auth_method, meta, step }.into())).await
}

async fn oidc_auth_url(mut call: Call) -> Result<Outcome, Refused> {
    let api::OidcAuthUrlRequest { auth_method, redirect_uri, client_nonce, meta } = take(&mut call).await?;
    let step = LoginStep::StartOidc { redirect_uri, client_nonce: (&*client_nonce).into() };
    serve(&call, Body::Login(Login { method: auth_method, meta, step }.into())).await
}

async fn oidc_callback(mut call: Call) -> Result<Outcome, Refused> {
    let api::OidcCallback { auth_method, state, code, client_nonce, meta } = take(&mut call).await?;
    let [state, code, client_nonce] = [state, code, client_nonce].map(|secret| (&*secret).into());
    let step = LoginStep::FinishOidc { state, code, client_nonce };
    serve(&call, Body::Login(Login { method: auth_method, meta, step }.into())).await
}

async fn logout(call: Call) -> Result<Outcome, Refused> {
    serve(&call, Body::Logout).await
}

async fn take<T: DeserializeOwned + Send + 'static>(call: &mut Call) -> Result<T, Refused> {
    call.refuse_namespace()?;
    let sent: Option<T> = call.take_without_namespace("Failed to decode request body").await?;
    sent.ok_or_else(|| Refused::internal("Invalid Login request: Missing auth parameters"))
}

async fn serve(call: &Call, body: Body) -> Result<Outcome, Refused> {
    call.server.requests.increment();
    Ok(Outcome::Ready(match call.serve_now(body).await? {
        Reply::Acl(Some(AclEntry::Token(token))) => call.json(&acl::token(&token)),
        Reply::AuthUrl(url) => call.json(&api::OidcAuthUrl { auth_url: url.exposed }),
        Reply::Done => call.json(&true),
        other => return Err(ask::unexpected(&other)),
    }))
}
