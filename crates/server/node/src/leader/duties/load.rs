//! Samples how busy the servers are, for the plots of the web UI.

use std::time::Duration;

use quorate_protocol::ServerHealth;
use quorate_protocol::history::LoadSample;
use tokio::time::{Instant, sleep};

use super::Leader;

/// How long a sample covers.
const INTERVAL: Duration = Duration::from_secs(10);
/// An hour of samples.
const SAMPLES_MAX: usize = 360;

pub(super) async fn run(leader: Leader) {
    leader.state.load().clear();
    let commit_time = &leader.store.metrics.commit_time;
    loop {
        let began = Instant::now();
        let (commits_before, total_ms_before) = commit_time.totals();
        sleep(INTERVAL).await;
        let (commits, total_ms) = commit_time.totals();
        let commits = (commits - commits_before) as f64;
        let sample = LoadSample {
            time_ms: leader.local.host.wall.now_ms(),
            writes_per_second: commits / began.elapsed().as_secs_f64(),
            commit_ms: (commits > 0.0).then(|| (total_ms - total_ms_before) / commits),
            lags: lags(&leader.state.servers_health()),
        };
        let mut samples = leader.state.load();
        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back(sample);
    }
}

fn lags(servers: &[ServerHealth]) -> Vec<(String, u64)> {
    let last_index = |server: &ServerHealth| server.last_log.map_or(0, |last| last.index);
    let newest = servers.iter().map(last_index).max().unwrap_or(0);
    servers.iter().map(|server| (server.name.clone(), newest - last_index(server))).collect()
}
