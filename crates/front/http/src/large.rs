//! How much memory large answers take until the last client has read them.
//!
//! A client may ask for a lot and read nothing, on many connections and many HTTP/2 streams. A large answer counts in
//! the server's [`Account`] for as long as it exists, once no matter how many clients share it; past the limit, no
//! further large answer is produced. What each client has not read also counts against its own share. A write is never
//! refused for this: it has already taken place when its answer is produced.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use bytes::Bytes;
use quorate_base::account::{Account, COUNTED_BYTES_MIN, Charge, NoRoom};
use quorate_base::panics::OrAbort as _;

use crate::stream::Peer;

/// The large answers of a server.
pub(crate) struct LargeAnswers {
    account: Arc<Account>,
    /// What is on its way to blocking queries. Bounded by their number.
    unread: Arc<UnreadAnswers>,
}

/// A client, and the address and the length of a body. No other body has these while the [`Unread`] lives.
type Key = (Peer, usize, usize);
type UnreadAnswers = Mutex<HashMap<Key, Weak<Unread>>>;

/// A body that some blocking queries of one client have yet to read.
struct Unread {
    body: Bytes,
    key: Key,
    listed_in: Arc<UnreadAnswers>,
}

impl Drop for Unread {
    fn drop(&mut self) {
        let mut listed = self.listed_in.lock().or_abort();
        // A later query may have listed it again.
        if listed.get(&self.key).is_some_and(|unread| unread.strong_count() == 0) {
            listed.remove(&self.key);
        }
    }
}

impl LargeAnswers {
    /// No answers yet.
    pub(crate) fn new(account: Arc<Account>) -> Self {
        Self { account, unread: Arc::default() }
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

    /// Like [`Self::send`], but a body that a client's blocking queries share counts once. The client doesn't choose
    /// how many of them one write answers at the same moment.
    pub(crate) fn send_to_watcher(&self, client: Peer, body: Bytes) -> Result<Bytes, NoRoom> {
        struct Reader(Arc<Unread>);
        impl AsRef<[u8]> for Reader {
            fn as_ref(&self) -> &[u8] {
                &self.0.body
            }
        }
        if body.len() < COUNTED_BYTES_MIN {
            return Ok(body);
        }
        let key = (client, body.as_ptr().addr(), body.len());
        let mut listed = self.unread.lock().or_abort();
        if let Some(unread) = listed.get(&key).and_then(Weak::upgrade) {
            return Ok(Bytes::from_owner(Reader(unread)));
        }
        let unread = Arc::new(Unread { body: self.send(client, body)?, key, listed_in: self.unread.clone() });
        listed.insert(key, Arc::downgrade(&unread));
        Ok(Bytes::from_owner(Reader(unread)))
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
    fn a_body_that_watchers_share_counts_once_until_all_have_read_it() {
        let large = large(400_000);
        let client = Some([10, 0, 0, 1].into());
        let body = || Bytes::from(vec![1; 70_000]);
        let shared = body();
        let first = large.send_to_watcher(client, shared.clone()).unwrap();
        let second = large.send_to_watcher(client, shared).unwrap();
        drop(first);
        assert!(large.send_to_watcher(client, body()).is_err());
        drop(second);
        assert!(large.unread.lock().unwrap().is_empty() && large.send_to_watcher(client, body()).is_ok());
    }

    #[test]
    fn small_answers_are_not_counted() {
        let large = large(1);
        let _small = large.count(vec![1; COUNTED_BYTES_MIN - 1].into());
        assert_eq!(large.account.bytes(), 0);
    }
}
