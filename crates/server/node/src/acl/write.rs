//! Carries out changes to the ACL system at the leader: fills in ids and times, checks the entry, and commits it.

use std::sync::Arc;

use quorate_base::disk::OpenMode;
use quorate_protocol::{AclRequest, Permissions, Refusal, unexpected};
use quorate_state::{
    AclEntry, AclId, AclOperation, Grants, Index, Link, MANAGEMENT_POLICY, Operation, Response, Secret, Token,
};
use uuid::Uuid;

use super::{Acl, AclWriter, validate};
use crate::routing::LeaderWait;
use crate::server::Leading;

type Written = Result<Option<AclEntry>, Refusal>;

/// Commits a change, and returns the entry that it wrote.
pub(crate) async fn commit(leader: Leading<'_>, operation: AclOperation) -> Written {
    match leader.commit(&Operation::Acl(operation)).await? {
        Response::Acl(entry) => Ok(Some(entry)),
        Response::Done => Ok(None),
        other => Err(unexpected(&other)),
    }
}

impl Acl {
    /// A token without permissions, with a fresh accessor and secret.
    pub(crate) fn new_token(&self) -> Token {
        let random = &self.local.host.random;
        let created_ns = i64::try_from(self.now_ms()).unwrap_or(i64::MAX).saturating_mul(1_000_000);
        let secret = Secret { exposed: random.uuid().to_string() };
        Token { accessor: random.uuid(), secret, created_ns, ..Token::default() }
    }

    /// A token that may do everything. An empty secret is replaced by a fresh one.
    pub(crate) fn management_token(&self, secret: Secret, description: &str) -> Arc<Token> {
        let fresh = self.new_token();
        Arc::new(Token {
            secret: if secret.exposed.is_empty() { fresh.secret.clone() } else { secret },
            description: description.to_owned(),
            grants: Grants { policies: vec![Link::to(MANAGEMENT_POLICY)], ..Grants::default() },
            ..fresh
        })
    }
}

impl AclWriter {
    pub(crate) async fn change(&self, permissions: &Permissions, request: AclRequest, wait: LeaderWait) -> Written {
        // A client agent without ACLs leaves the decision to the servers.
        let leader = self.lead(wait).await?.by(permissions.author());
        match request {
            AclRequest::Bootstrap(secret) => self.bootstrap(leader, secret).await,
            AclRequest::CreateToken(token, ttl_ns) => {
                self.create_token(leader, Arc::unwrap_or_clone(token), ttl_ns).await
            }
            AclRequest::CloneToken(accessor, description) => self.clone_token(leader, accessor, description).await,
            AclRequest::Write(entry) => {
                let operation = self.checked(self.completed(entry)).await?;
                if let AclOperation::Create(entry) | AclOperation::Update(entry) = &operation {
                    self.check_for_logins(entry).await?;
                }
                commit(leader, operation).await
            }
            AclRequest::Delete(AclId::Token(accessor))
                if permissions.accessor() == Some(accessor) && permissions.caller().token().is_some() =>
            {
                Err(Refusal::Rejected("Deletion of the request's authorization token is not permitted".to_owned()))
            }
            AclRequest::Delete(AclId::Token(accessor)) if let Some(node) = self.joined_node(accessor) => {
                Err(Refusal::Rejected(format!(
                    "this is the token of the node {node:?}; `quorate cluster remove` shuts that out"
                )))
            }
            AclRequest::Delete(AclId::Token(id)) if self.is_only_a_secret(id) => Err(Refusal::Rejected(
                "Nothing was deleted: this is the SecretID of a token; give its AccessorID".to_owned(),
            )),
            AclRequest::Delete(id) => commit(leader, AclOperation::Delete(id)).await,
        }
    }

    fn is_only_a_secret(&self, id: Uuid) -> bool {
        let state = self.store.published();
        state.token(id).is_none() && state.token_with_secret_id(id).is_some()
    }

    /// The name of the node that has got this token by joining.
    fn joined_node(&self, accessor: uuid::Uuid) -> Option<String> {
        let state = self.acl.store.published();
        state.roster()?.nodes.values().find(|node| node.id == accessor).map(|node| node.name.clone())
    }

    pub(super) async fn lead(&self, wait: LeaderWait) -> Result<Leading<'_>, Refusal> {
        if self.acl.role.is_server() && self.acl.config().is_none() {
            return Err(Refusal::AclsDisabled);
        }
        Ok(self.acl.lead(wait).await?)
    }

    async fn bootstrap(&self, leader: Leading<'_>, secret: Secret) -> Written {
        let is_repeated = self.store.published().bootstrapped().is_some();
        let reset = if is_repeated { self.reset_index().await } else { None };
        let refused = |reason| if reset.is_none() { Refusal::denied(reason) } else { Refusal::from(reason) };
        self.store.published().check_bootstrap(reset).map_err(refused)?;
        if !secret.exposed.is_empty() {
            validate::chosen_id("SecretID", &secret.exposed)?;
        }
        let token = self.acl.management_token(secret, "Bootstrap Token (Global Management)");
        let written = commit(leader, AclOperation::Bootstrap(token, reset)).await?;
        tracing::info!("ACL bootstrap completed");
        if let Some(path) =
            self.acl.config().and_then(|config| config.bootstrap_reset_file.clone()).filter(|_| is_repeated)
        {
            let disk = self.local.host.disk.clone();
            // A file that stays does no harm: its index is no longer the right one.
            self.local.host.offload(move || disk.remove(&path)).await;
        }
        Ok(written)
    }

    /// The index that an operator wrote into the reset file.
    async fn reset_index(&self) -> Option<Index> {
        let path = self.acl.config()?.bootstrap_reset_file.clone()?;
        let disk = self.local.host.disk.clone();
        let read = move || {
            let mut bytes = [0; 32];
            let length = disk.open(&path, OpenMode::Read).ok()?.read_at(&mut bytes, 0).ok()?;
            let index = std::str::from_utf8(&bytes[..length]).ok().and_then(|text| text.trim().parse().ok());
            if index.is_none() {
                tracing::error!(path = %path.display(), "invalid ACL bootstrap reset file; it must contain only the reset index");
            }
            index
        };
        self.local.host.offload(read).await?
    }

    async fn create_token(&self, leader: Leading<'_>, mut token: Token, ttl_ns: i64) -> Written {
        let fresh = self.acl.new_token();
        token.created_ns = fresh.created_ns;
        match token.accessor.is_nil() {
            true => token.accessor = fresh.accessor,
            false => validate::chosen_id("AccessorID", &token.accessor.to_string())?,
        }
        match &*token.secret.exposed {
            "" => token.secret = fresh.secret,
            chosen => validate::chosen_id("SecretID", chosen)?,
        }
        validate::expiry(&mut token, ttl_ns)?;
        if !token.auth_method.is_empty() {
            return Err(Refusal::Rejected("AuthMethod field is disallowed outside of login".to_owned()));
        }
        commit(leader, self.checked(AclOperation::Create(AclEntry::Token(token.into()))).await?).await
    }

    async fn clone_token(&self, leader: Leading<'_>, accessor: Uuid, description: String) -> Written {
        let original = {
            let state = self.store.published();
            state.acl_entry(&AclId::Token(accessor)).map(|entry| state.acl_named(entry))
        };
        let original = match original {
            Some(AclEntry::Token(token)) if !token.has_expired(self.acl.now_ms()) => Arc::unwrap_or_clone(token),
            _ => return Err(Refusal::unknown_token()),
        };
        if !original.auth_method.is_empty() {
            return Err(Refusal::Rejected("Cannot clone a token created from an auth method".to_owned()));
        }
        let description = if description.is_empty() { original.description.clone() } else { description };
        self.create_token(
            leader,
            Token { accessor: Uuid::nil(), secret: Secret::default(), description, ..original },
            0,
        )
        .await
    }

    /// Fills in what a client may leave out, which also decides whether the entry is new.
    fn completed(&self, mut entry: AclEntry) -> AclOperation {
        let state = self.store.published();
        let fresh = |id: &mut Uuid| id.is_nil().then(|| *id = self.local.host.random.uuid()).is_some();
        let is_new = match &mut entry {
            AclEntry::Token(_) => false,
            AclEntry::Policy(policy) => fresh(&mut Arc::make_mut(policy).id),
            AclEntry::Role(role) => fresh(&mut Arc::make_mut(role).id),
            AclEntry::AuthMethod(method) => {
                let old = state.auth_method(&method.name);
                if let Some(old) = old.filter(|_| method.kind.is_empty()) {
                    Arc::make_mut(method).kind.clone_from(&old.kind);
                }
                old.is_none()
            }
            AclEntry::BindingRule(rule) => {
                let rule = Arc::make_mut(rule);
                if let Some(AclEntry::BindingRule(old)) = state.acl_entry(&AclId::BindingRule(rule.id))
                    && rule.auth_method.is_empty()
                {
                    rule.auth_method.clone_from(&old.auth_method);
                }
                fresh(&mut rule.id)
            }
        };
        if is_new { AclOperation::Create(entry) } else { AclOperation::Update(entry) }
    }

    /// Validates the entry of an operation. A policy is validated on another thread.
    async fn checked(&self, mut operation: AclOperation) -> Result<AclOperation, Refusal> {
        use AclOperation::{Create, Update};
        if let Create(entry) | Update(entry) = &operation
            && let Some(grants) = entry.grants()
        {
            let state = self.store.published();
            state.check_no_placeholders(grants)?;
            validate::links(grants, &state)?;
        }
        let is_long = matches!(operation, Create(AclEntry::Policy(_)) | Update(AclEntry::Policy(_)));
        let check = move || {
            if let Create(entry) | Update(entry) = &mut operation {
                validate::entry(entry)?;
            }
            Ok(operation)
        };
        self.workers.run_if_long(is_long, check).await?
    }
}
