//! The tokens that were deleted, so that no restore brings one back, and an undo can.

use uuid::Uuid;

use super::{Set, Table};
use crate::{DeletedToken, Index, Secret, Token, TokenRecord};

/// How many are remembered. It is part of the format.
const TOKENS_MAX: usize = 65_536;

/// See the module's description. A token is known by its secret, because that is what grants access.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct DeletedTokens {
    by_secret: Table<Uuid, DeletedToken>,
    ordered: Set<DeletedToken>,
    /// The secrets of those whose deletion can be undone, by its index. They are here because the history, which
    /// clients can read, must have no place for them.
    pub(crate) secrets: Table<Index, Secret>,
}

impl DeletedTokens {
    pub(crate) fn contains(&self, token: &Token) -> bool {
        self.by_secret.get(&token.secret.digest().id()).is_some()
    }

    pub(crate) fn add(&mut self, token: &Token, index: Index) {
        self.put(DeletedToken {
            was_static: token.auth_method.is_empty(),
            index,
            secret_id: token.secret.digest().id(),
        });
    }

    pub(crate) fn put(&mut self, deleted: DeletedToken) {
        self.forget(deleted.secret_id);
        self.by_secret.insert(deleted.secret_id, deleted);
        self.ordered.insert(deleted, ());
        if let Some((first, ())) = self.ordered.first().filter(|_| self.ordered.len() > TOKENS_MAX) {
            self.forget(first.secret_id);
        }
    }

    /// Notes that a token's secret is in use again.
    pub(crate) fn remove(&mut self, token: &Token) {
        self.forget(token.secret.digest().id());
    }

    fn forget(&mut self, secret_id: Uuid) {
        if let Some(deleted) = self.by_secret.remove(&secret_id) {
            self.ordered.remove(&deleted);
        }
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = TokenRecord> + use<'_> {
        let secrets = self.secrets.iter().map(|(index, secret)| TokenRecord::Secret(*index, secret.clone()));
        self.ordered.keys().copied().map(TokenRecord::Deleted).chain(secrets)
    }
}
