//! The memory that one node may make another hold.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_base::Account;
use quorate_base::account::{Charge, NoRoom};

use crate::error::Refusal;

/// Messages up to this length are not charged, unless there are many. Most messages are shorter.
const FREE_BYTES_MAX: usize = 1 << 10;
/// Up to this many calls may be in progress on a connection before each one is charged in full. With the maximum number
/// of connections, uncharged memory stays below 2 GB.
const FREE_CALLS_MAX: usize = 64;

/// Why there is no memory for a message.
#[derive(Debug, thiserror::Error)]
pub(super) enum OverBudget {
    #[error("messages between nodes take {bytes} bytes here, and the limit is {limit}; try again later")]
    InTotal { bytes: usize, limit: usize },
    #[error("messages of {node} take {bytes} bytes here, and the limit for one node is {limit}; try again later")]
    OfNode { node: IpAddr, bytes: usize, limit: usize },
}

impl From<OverBudget> for Refusal {
    fn from(error: OverBudget) -> Self {
        Self::Busy(error.to_string())
    }
}

/// Where the messages of one connection are charged.
#[derive(Clone, Debug)]
pub(crate) struct Budget {
    account: Arc<Account>,
    node: IpAddr,
    charges_all: bool,
}

impl Budget {
    pub(crate) fn new(account: Arc<Account>, node: IpAddr) -> Self {
        Self { account, node, charges_all: false }
    }

    /// Sets how many calls are in progress.
    pub(super) fn set_calls(&mut self, calls: usize) {
        self.charges_all = calls > FREE_CALLS_MAX;
    }

    /// Charges `bytes` more to `charge`, unless the total is hardly worth it. The error is a sentence.
    pub(super) fn pay(&self, charge: &mut Option<Charge>, bytes: usize) -> Result<(), OverBudget> {
        if charge.is_none() && bytes <= FREE_BYTES_MAX && !self.charges_all {
            return Ok(());
        }
        let charge = charge.get_or_insert_with(|| self.account.open(Some(self.node)));
        charge.add(bytes).map_err(|error| match error {
            NoRoom::InTotal { bytes, limit } => OverBudget::InTotal { bytes, limit },
            NoRoom::InShare { bytes, limit } => OverBudget::OfNode { node: self.node, bytes, limit },
        })
    }
}
