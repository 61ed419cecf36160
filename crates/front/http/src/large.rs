//! How much memory large answers take until the last client has read them.
//!
//! A client may ask for a lot and read nothing, on many connections and many HTTP/2 streams. A large answer counts in
//! the server's [`Account`] for as long as it exists, once no matter how many clients share it; past the limit, no
//! further large answer is produced. What each client has not read also counts against its own share. A write is never
//! refused for this: it has already taken place when its answer is produced.

use std::sync::Arc;

use bytes::Bytes;
use quorate_base::account::{Account, COUNTED_BYTES_MIN, Charge, NoRoom};

use crate::stream::Peer;

/// The large answers of a server.
pub(crate) struct LargeAnswers {
    account: Arc<Account>,
}

impl LargeAnswers {
    /// No answers yet.
    pub(crate) fn new(account: Arc<Account>) -> Self {
        Self { account }
    }

    /// Counts an answer against the client until it is sent.
    pub(crate) fn send(&self, client: Peer, body: Bytes) -> Result<Bytes, NoRoom> {
        if body.len() < COUNTED_BYTES_MIN {
            return Ok(body);
        }
        let mut charge = self.account.open(client);
        charge.add_share(body.len())?;
        Ok(charged(body, charge))
    }

    /// Counts a large answer for as long as it exists. Refused if clients already hold as much memory as they may.
    pub(crate) fn count(&self, body: Bytes) -> Result<Bytes, NoRoom> {
        if body.len() >= COUNTED_BYTES_MIN {
            self.account.check_room()?;
        }
        Ok(self.count_written(body))
    }

    /// Counts a large answer for as long as it exists, even over the memory limit: the answer to a write must be sent.
    pub(crate) fn count_written(&self, body: Bytes) -> Bytes {
        if body.len() < COUNTED_BYTES_MIN {
            return body;
        }
        let charge = self.account.count(body.len());
        charged(body, charge)
    }
}

/// Bytes that are charged until the last reference to them is dropped.
fn charged(body: Bytes, charge: Charge) -> Bytes {
    struct Charged {
        body: Bytes,
        _charge: Charge,
    }
    impl AsRef<[u8]> for Charged {
        fn as_ref(&self) -> &[u8] {
            &self.body
        }
    }
    Bytes::from_owner(Charged { body, _charge: charge })
}

#[cfg(test)]
mod tests {
    use quorate_base::metrics::Registry;

    use super::*;

    fn large(bytes_max: usize) -> LargeAnswers {
        LargeAnswers::new(Account::new(bytes_max, &Registry::default()))
    }

    #[test]
    fn an_answer_counts_once_until_its_last_reference_is_gone() {
        let large = large(100_000);
        let body = || Bytes::from(vec![1; 70_000]);
        let first = large.count(body());
        let shared = first.clone();
        let second = large.count(body());
        assert!(second.is_ok() && large.count(body()).is_err());
        let written = large.count_written(body());
        assert_eq!(large.account.bytes(), 210_000);
        drop((first, second, written));
        assert_eq!(large.account.bytes(), 70_000);
        drop(shared);
        assert_eq!(large.account.bytes(), 0);
    }

    #[test]
    fn unread_answers_count_against_their_client() {
        let large = large(400_000);
        let one = Some([10, 0, 0, 1].into());
        let other = Some([10, 0, 0, 2].into());
        let body = || Bytes::from(vec![1; 70_000]);
        let sent = large.send(one, body());
        assert!(sent.is_ok() && large.send(one, body()).is_err());
        assert!(large.send(other, body()).is_ok() && large.send(None, body()).is_ok());
        assert!(large.send(one, Bytes::from(vec![1; 10])).is_ok());
        drop(sent);
        assert!(large.send(one, body()).is_ok());
    }

    #[test]
    fn small_answers_are_not_counted() {
        let large = large(1);
        let _small = large.count(vec![1; COUNTED_BYTES_MIN - 1].into());
        assert_eq!(large.account.bytes(), 0);
    }
}
