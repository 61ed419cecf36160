//! Logging in and out, at the leader: a third party's credential is exchanged for a token.
//!
//! Anybody may ask for this. Each auth method limits its own work, and only a verified identity gets as far as the
//! binding rules and the log.

use std::sync::Arc;

use quorate_auth::{Identity, Meta, Method, Started, check_rule};
use quorate_protocol::{Busy, Caller, Denial, Login, LoginStep, Refusal, Reply, bytes_of};
use quorate_state::{AclEntry, AclId, AclOperation, AuthMethod, BindingRule, Grants, Token};

use super::AclWriter;
use super::write::commit;
use crate::routing::LeaderWait;

/// The most bytes in a login, apart from its bearer token. The metadata ends up in the state.
const LOGIN_BYTES_MAX: usize = 8 << 10;

impl AclWriter {
    pub(crate) async fn log_in(&self, login: &Login, wait: LeaderWait) -> Result<Reply, Refusal> {
        check_size(login)?;
        let leader = self.lead(wait).await?;
        let unknown =
            || Refusal::Denied(Denial::Other(format!("ACL not found: auth method {:?} not found", login.method)));
        let (stored, method) = self.auth_method(&login.method)?.ok_or_else(unknown)?;
        let (identity, description) = match &login.step {
            LoginStep::Bearer(token) => (
                method.verify(&token.exposed).await.map_err(refusal)?,
                description("token created via login", &login.meta),
            ),
            LoginStep::StartOidc { redirect_uri, client_nonce } => {
                let started = Started { redirect_uri, client_nonce: &client_nonce.exposed, meta: &login.meta };
                return Ok(Reply::AuthUrl(method.start_oidc(started).await.map_err(refusal)?.as_str().into()));
            }
            LoginStep::FinishOidc { state, code, client_nonce } => {
                let (identity, mut meta) =
                    method.finish_oidc(&state.exposed, &code.exposed, &client_nonce.exposed).await.map_err(refusal)?;
                meta.extend(login.meta.clone());
                (identity, description("token created via OIDC login", &meta))
            }
        };
        let name = super::token_name::of(&stored, &identity);
        let grants = self.grants(&stored, identity).await?;
        let fresh = self.acl.new_token();
        let token = Token {
            name,
            description,
            grants,
            is_local: stored.token_locality != "global",
            auth_method: stored.name.clone(),
            expires_ns: (stored.token_ttl_ns != 0).then(|| fresh.created_ns.saturating_add(stored.token_ttl_ns)),
            ..fresh
        };
        Ok(Reply::Acl(commit(leader, AclOperation::Create(AclEntry::Token(token.into()))).await?))
    }

    /// Deletes the caller's own token, which needs no permission.
    pub(crate) async fn log_out(&self, caller: &Caller, wait: LeaderWait) -> Result<Reply, Refusal> {
        let leader = self.lead(wait).await?;
        let token = self.store.published().token_by_secret(&caller.digest()).cloned();
        let token = token.filter(|_| caller.token().is_some()).ok_or_else(Refusal::unknown_token)?;
        if token.auth_method.is_empty() {
            return Err(Refusal::denied("token wasn't created via login"));
        }
        commit(leader, AclOperation::Delete(AclId::Token(token.accessor))).await?;
        Ok(Reply::Done)
    }

    /// Checks what only its auth method can say about an entry that is about to be written.
    pub(super) async fn check_for_logins(&self, entry: &AclEntry) -> Result<(), Refusal> {
        match entry {
            // The state refuses a change of the type, and that is the more helpful error.
            AclEntry::AuthMethod(new) if self.changes_type(new) => Ok(()),
            AclEntry::AuthMethod(new) => self.check_auth_method(new).await,
            AclEntry::BindingRule(rule) => self.check_binding_rule(rule.clone()).await,
            _ => Ok(()),
        }
    }

    fn changes_type(&self, new: &AuthMethod) -> bool {
        self.store.published().auth_method(&new.name).is_some_and(|old| old.kind != new.kind)
    }

    async fn check_auth_method(&self, new: &AuthMethod) -> Result<(), Refusal> {
        let blank = self.methods.check(new).await.map_err(Refusal::rejected)?;
        super::token_name::check_claims(new, &blank)?;
        // A rule that is broken already must not keep anybody from replacing a key.
        let Ok(Some((_, old))) = self.auth_method(&new.name) else { return Ok(()) };
        let old = old.blank_identity();
        let rules = Vec::from_iter(self.store.published().binding_rules_of(&new.name).cloned());
        let check = move || {
            let mut working = rules.iter().filter(|rule| check_rule(rule, &old).is_ok());
            working.try_for_each(|rule| {
                check_rule(rule, &blank).map_err(|problem| {
                    let id = rule.id;
                    format!(
                        "Invalid Auth Method: this would break binding rule {id}; change or delete it first ({problem})"
                    )
                })
            })
        };
        self.workers.run(check).await?.map_err(Refusal::rejected)
    }

    async fn check_binding_rule(&self, rule: Arc<BindingRule>) -> Result<(), Refusal> {
        let unknown = || Refusal::Rejected(format!("cannot find auth method with name {:?}", rule.auth_method));
        let blank = self.auth_method(&rule.auth_method)?.ok_or_else(unknown)?.1.blank_identity();
        self.workers.run(move || check_rule(&rule, &blank)).await?.map_err(Refusal::rejected)
    }

    /// An auth method as it is stored, and ready for use.
    fn auth_method(&self, name: &str) -> Result<Option<Found>, Refusal> {
        let state = self.store.published();
        let Some(stored) = state.auth_method(name) else { return Ok(None) };
        Ok(Some((stored.clone(), self.methods.get(stored, &state).map_err(Refusal::rejected)?)))
    }

    /// What the binding rules grant. Selectors are compiled for it, so this runs on another thread.
    async fn grants(&self, stored: &Arc<AuthMethod>, identity: Identity) -> Result<Grants, Refusal> {
        let store = self.store.clone();
        let local = self.local.clone();
        let stored = stored.clone();
        let bind = move || {
            let state = store.snapshot();
            // The provider may have taken seconds, and an operator may have stopped trusting it meanwhile.
            if state.auth_method(&stored.name).is_none_or(|now| now.config != stored.config) {
                return Err("the auth method was changed during this login; try again".into());
            }
            quorate_auth::bind(&stored.name, &identity, &state, local.datacenter())
        };
        let grants = self.workers.run(bind).await?.map_err(Refusal::rejected)?;
        if grants == Grants::default() { Err(Refusal::denied_without_reason()) } else { Ok(grants) }
    }
}

type Found = (Arc<AuthMethod>, Arc<Method>);

fn check_size(login: &Login) -> Result<(), Refusal> {
    let token_bytes = if let LoginStep::Bearer(token) = &login.step { token.exposed.len() } else { 0 };
    match bytes_of(login) - token_bytes {
        ..=LOGIN_BYTES_MAX => Ok(()),
        bytes => Err(Refusal::TooCostly(format!("this login has {bytes} bytes, and the limit is {LOGIN_BYTES_MAX}"))),
    }
}

/// The description of a token, with the client's metadata as Go would encode it.
fn description(origin: &str, meta: &Meta) -> String {
    if meta.is_empty() {
        return origin.to_owned();
    }
    let escape = |text: String, special: char| text.replace(special, &format!("\\u{:04x}", u32::from(special)));
    ['<', '>', '&', '\u{2028}', '\u{2029}'].into_iter().fold(format!("{origin}: {}", serde_json::json!(meta)), escape)
}

fn refusal(error: quorate_auth::Error) -> Refusal {
    match error {
        quorate_auth::Error::Refused(reason) => Refusal::Rejected(reason),
        quorate_auth::Error::Busy { limit } => Busy { limit }.into(),
    }
}
