//! Waiting for user events.

use std::net::IpAddr;

use quorate_state::{Key, Topic};
use tokio::time::Instant;

use crate::caller::Caller;
use crate::error::Refusal;
use crate::events::EventList;
use crate::handle::Handle;
use crate::request::{AskEvents, Wait};
use crate::watch::Woken;

impl Handle {
    /// Waits until the list of events changes, the whole state is replaced, or the wait times out.
    pub(crate) async fn wait_for_events(
        &self,
        client: Option<IpAddr>,
        caller: &Caller,
        ask: &AskEvents,
        wait: Wait,
    ) -> Result<EventList, Refusal> {
        let _place = self.parked().take_place(client)?;
        let deadline = Instant::now() + wait.at_most;
        let mut news = self.events().news.subscribe();
        let nudges = news.borrow_and_update().nudges;
        // No command writes the empty key, so only the replacement of the whole state triggers that topic.
        let topics = self.rights(caller).await?.topics().chain([Topic::Key(Key::from(""))]);
        let mut restores = self.watch(&topics.collect::<Vec<_>>())?;
        loop {
            // The signal is cleared first, so that an event from a different thread is in the list or sets it again.
            let is_nudged = news.borrow_and_update().nudges != nudges;
            let list = self.events().list(&ask.name, &self.rights(caller).await?);
            if list.index != wait.seen || is_nudged {
                return Ok(list);
            }
            let is_over = tokio::select! {
                changed = news.changed() => changed.is_err(),
                woken = restores.changed() => woken == Woken::Replaced,
                () = self.time_to_look_again() => false,
                () = tokio::time::sleep_until(deadline) => true,
            };
            if is_over {
                return Ok(self.events().list(&ask.name, &self.rights(caller).await?));
            }
        }
    }
}
