//! Drives a leader's heartbeats, and notices when it and its followers stop hearing each other. Counts heartbeats, not
//! time, so that a process that was frozen listens before it draws conclusions.

use std::sync::Weak;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;

use crate::config::Config;
use crate::handle::Server;
use crate::raft::chores::Stop;

/// For how many heartbeats the newest sign of life has been the same.
struct Silence<T> {
    newest: T,
    beats: u64,
}

impl<T: PartialEq> Silence<T> {
    fn count(&mut self, newest: T) -> u64 {
        self.beats = if newest == self.newest { self.beats + 1 } else { 0 };
        self.newest = newest;
        self.beats
    }
}

/// After how many silent heartbeats a follower reports its leader gone. openraft would start an election only a little
/// later, but at random, so that two followers may split the vote.
fn missed_after(config: &Config) -> u64 {
    ((config.election_ms_min + config.election_ms_max) / config.heartbeat_ms).saturating_sub(2).max(1)
}

/// Sends heartbeats as a leader, and checks after each one whether the others can still be heard.
pub(crate) async fn listen(server: Weak<Server>, heartbeat: Duration, mut stop: Stop) {
    let mut silence = Silence { newest: (None, None, None), beats: 0 };
    let mut may_run = None;
    loop {
        tokio::select! {
            _ = stop.changed() => return,
            () = tokio::time::sleep(heartbeat) => {}
        }
        let Some(server) = server.upgrade() else { return };
        let leading = {
            let metrics = server.metrics.borrow_watched();
            server.leads(&metrics).then_some((metrics.current_term, metrics.last_quorum_acked))
        };
        match leading {
            Some((term, acked)) => server.listen_to_followers(term, silence.count((Some(term), acked, None))).await,
            None => {
                let may_run_now = server.is_fit_to_lead() && !server.awaits_first_leader();
                // Each call wakes openraft.
                if may_run.replace(may_run_now) != Some(may_run_now) {
                    server.raft.runtime_config().elect(may_run_now);
                }
                server.listen_to_leader(silence.count((None, None, server.promise.contact()))).await;
            }
        }
    }
}

impl Server {
    async fn listen_to_followers(&self, term: u64, silent_beats: u64) {
        let is_alone = self.status.borrow().members.is_sole_voter(self.config.id);
        if silent_beats * self.config.heartbeat_ms >= self.config.election_ms_max && !is_alone {
            self.resign(term).await;
        }
        // An error means that the server has stopped.
        let _ = self.raft.trigger().heartbeat().await;
    }

    /// A silent leader is either gone or no longer talking to this server.
    async fn listen_to_leader(&self, silent_beats: u64) {
        if silent_beats == 0 || !silent_beats.is_multiple_of(missed_after(&self.config)) || self.is_removed() {
            return;
        }
        let leader = self.current_vote();
        if leader.committed {
            self.candidates.report(leader);
        }
        self.ask_whether_removed().await;
    }
}
