//! Decides who a request is from, and whether it may go on. Pure.
//!
//! Only the leader knows which cluster a server is in, so the right to a cluster is checked there.

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::http::request::Parts;
use hyper::{HeaderMap, Method, StatusCode, header};
use quorate_topology::Refused;

use crate::answer::Answer;
use crate::arguments::Arguments;
use crate::call::Call;
use crate::routes::{self, Handler};
use crate::settings::{Access, Credential, Secret, Settings, TOKEN_HEADER, User};

/// The name in the audit where there are no users.
pub(crate) const ANONYMOUS: &str = "anonymous";
/// The longest name that a proxy may give. An e-mail address is shorter.
const NAME_BYTES_MAX: usize = 256;

/// A request that may go on.
pub(crate) struct Admitted {
    pub(crate) handler: Handler,
    pub(crate) arguments: Arguments,
    /// What the leader gets, if it is asked.
    pub(crate) call: Call,
}

/// Who has proved to be asking.
#[derive(Clone, Copy)]
struct Identity<'a> {
    name: &'a str,
    user: &'a User,
}

/// Routes a request and checks it, or gives the answer that refuses it.
pub(crate) fn admit(request: &Parts, peer: IpAddr, settings: &Settings) -> Result<Admitted, Answer> {
    let target = target(request, settings).unwrap_or_default();
    let route = routes::find(&target);
    let is_open = matches!(&route, Ok(Some((handler, _))) if handler.needs_no_credential());
    let identity = identify(&request.headers, peer, settings);
    // Also for unknown paths: orchestrator's client asks for `/api` to learn whether it needs a credential.
    if identity.is_none() && !is_open && !settings.users.is_empty() {
        return Err(refusal(StatusCode::UNAUTHORIZED, "Unauthorized: the password or token is missing or wrong"));
    }
    let unknown = || refusal(StatusCode::NOT_FOUND, &format!("there is no route {}", request.uri.path()));
    let (handler, arguments) = route.map_err(Answer::error)?.ok_or_else(unknown)?;
    check_method(&request.method, handler, settings)?;
    let clusters = handler.is_mutation().then(|| changeable(&request.headers, identity, settings)).transpose();
    let clusters = clusters.map_err(|reason| refusal(StatusCode::FORBIDDEN, &format!("Unauthorized: {reason}")))?;
    let user = identity.map_or(ANONYMOUS, |identity| identity.name).to_owned();
    Ok(Admitted { handler, arguments, call: Call { target, user, clusters: clusters.unwrap_or_default() } })
}

fn refusal(status: StatusCode, message: &str) -> Answer {
    Answer::error(message).with_status(status)
}

/// What follows `/api/`, with the query.
fn target(request: &Parts, settings: &Settings) -> Option<String> {
    if request.uri.path() == settings.status_path {
        return Some("status".to_owned());
    }
    let rest = request.uri.path_and_query()?.as_str().strip_prefix(settings.url_prefix.trim_end_matches('/'))?;
    rest.strip_prefix("/api/").map(str::to_owned)
}

fn check_method(method: &Method, handler: Handler, settings: &Settings) -> Result<(), Answer> {
    let reason = match *method {
        Method::POST => return Ok(()),
        // HAProxy's checks use OPTIONS unless they name a method.
        Method::GET | Method::HEAD | Method::OPTIONS if !handler.is_mutation() => return Ok(()),
        Method::GET if settings.allows_get_mutations => return Ok(()),
        Method::GET => {
            "this route changes something and needs POST; for old scripts, set failover.api.allow_get_mutations"
        }
        _ => "use GET to read, and POST to change something",
    };
    Err(refusal(StatusCode::METHOD_NOT_ALLOWED, reason))
}

/// The filters for the clusters that a request may change, or why it may change nothing.
fn changeable(headers: &HeaderMap, identity: Option<Identity>, settings: &Settings) -> Result<Vec<String>, Refused> {
    // A browser adds a stored password or a proxy's cookie to whatever a page makes it send.
    // Over plain HTTP, only its language shows that a GET comes from a browser.
    let is_plain_browser = headers.contains_key(header::ACCEPT_LANGUAGE) && !headers.contains_key("sec-fetch-mode");
    let is_from_page = headers.contains_key(header::ORIGIN)
        || headers.get("sec-fetch-site").map_or(is_plain_browser, |site| site != "none");
    let all = || vec!["*".to_owned()];
    match identity {
        _ if settings.is_read_only => Err(Refused("failover.api.read_only is set on this server".to_owned())),
        _ if is_from_page => Err(Refused("a web page may not change anything".to_owned())),
        None if settings.allows_anonymous_mutations => Ok(all()),
        None => Err(Refused(
            "changes need a user in failover.api, or else failover.api.allow_anonymous_mutations".to_owned(),
        )),
        Some(Identity { name, user }) if user.access == Access::Read => Err(Refused(format!("{name} may only read"))),
        Some(Identity { user, .. }) if user.clusters.is_empty() => Ok(all()),
        Some(Identity { user, .. }) => Ok(user.clusters.iter().map(|filter| filter.text().to_owned()).collect()),
    }
}

fn identify<'a>(headers: &'a HeaderMap, peer: IpAddr, settings: &'a Settings) -> Option<Identity<'a>> {
    let by_secret = presented(headers).find_map(|(name, secret)| {
        settings.users.iter().find(|user| match &user.credential {
            Credential::Password(password) => password.equals(&secret) & (name.as_ref() == Some(&user.name)),
            Credential::Token(token) => token.equals(&secret),
            Credential::Proxy => false,
        })
    });
    by_secret.map(|user| Identity { name: &user.name, user }).or_else(|| vouched_for(headers, peer, settings))
}

/// The secrets in a request, each with the name that came with it.
fn presented(headers: &HeaderMap) -> impl Iterator<Item = (Option<String>, Secret)> {
    let text = |name: &str| headers.get(name)?.to_str().ok();
    let authorization = text("authorization").and_then(|value| match value.split_once(' ')? {
        (scheme, token) if scheme.eq_ignore_ascii_case("bearer") => Some((None, token.trim().to_owned())),
        (scheme, encoded) if scheme.eq_ignore_ascii_case("basic") => {
            let pair = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
            pair.split_once(':').map(|(name, password)| (Some(name.to_owned()), password.to_owned()))
        }
        _ => None,
    });
    let all = authorization.into_iter().chain(text(TOKEN_HEADER).map(|token| (None, token.to_owned())));
    all.filter(|(_, secret)| !secret.is_empty()).map(|(name, secret)| (name, Secret::new(&secret)))
}

/// The user that a trusted proxy names.
fn vouched_for<'a>(headers: &'a HeaderMap, peer: IpAddr, settings: &'a Settings) -> Option<Identity<'a>> {
    let proxy = settings.proxy.as_ref()?;
    let mut names = headers.get_all(proxy.header.as_str()).iter();
    let name = names.next()?.to_str().ok().filter(|name| (1..=NAME_BYTES_MAX).contains(&name.len()))?;
    // Of two such headers, one may be the client's own.
    if names.next().is_some() || !proxy.trusted.iter().any(|trusted| trusted.to_canonical() == peer.to_canonical()) {
        return None;
    }
    let named = |name| settings.users.iter().find(|it| matches!(it.credential, Credential::Proxy) && it.name == name);
    named(name).or_else(|| named("*")).map(|user| Identity { name, user })
}
