//! The open file limit, and how much of it is left for clients. Each connection uses a file descriptor, and a server
//! that runs out can't write its log.

use tracing::{info, warn};

/// Files reserved for everything except HTTP clients: the log and the snapshots, listening sockets, standard output,
/// and connections that are just being refused because there are too many.
const FILES_RESERVED: usize = 128;

/// Additional files reserved for DNS: enough for its maximum number of connections and of pending recursor queries.
const FILES_RESERVED_FOR_DNS: usize = 2_048;

/// Checks may use one in this many files for connections, and the same share for commands.
const CHECKS_PART: usize = 8;

/// How many files each check command uses.
const FILES_OF_COMMAND: usize = 3;

/// The most files that check commands use, at the agent's default concurrency limit.
const FILES_OF_COMMANDS_MAX: usize = 1_024 * FILES_OF_COMMAND;

/// How many connections checks may have, up to `wanted`.
pub(super) fn share_of_checks(wanted: usize) -> usize {
    part_of_checks().map_or(wanted, |files| wanted.min(files))
}

/// How many commands checks may run at the same time, up to `wanted`.
pub(super) fn commands_of_checks(wanted: usize) -> usize {
    part_of_checks().map_or(wanted, |files| wanted.min(files / FILES_OF_COMMAND))
}

fn part_of_checks() -> Option<usize> {
    current_limit().map(|limit| limit / CHECKS_PART)
}

/// How many connections xDS may have. A host rarely has more than a hundred proxies.
pub(super) fn share_of_xds() -> usize {
    const CONNECTIONS_MAX: usize = 4_096;
    const PART: usize = 16;
    current_limit().map_or(CONNECTIONS_MAX, |limit| CONNECTIONS_MAX.min(limit / PART))
}

/// How many sockets the routes to databases may have.
pub(super) fn share_of_routes() -> usize {
    const SOCKETS_MAX: usize = 32_768;
    const PART: usize = 4;
    current_limit().map_or(SOCKETS_MAX, |limit| SOCKETS_MAX.min(limit / PART))
}

/// How many connections DNS may have, and how many pending queries to recursors.
pub(super) fn share_of_dns() -> usize {
    dns_sockets_max(current_limit().unwrap_or(usize::MAX))
}

/// With a low limit, HTTP has half of it and checks have a quarter.
fn dns_sockets_max(limit: usize) -> usize {
    /// Enough for one connection of each of a few clients.
    const FILES_MIN: usize = 16;
    (limit / 4).saturating_sub(FILES_RESERVED).clamp(FILES_MIN, FILES_RESERVED_FOR_DNS) / 2
}

fn current_limit() -> Option<usize> {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current?;
    Some(usize::try_from(limit).unwrap_or(usize::MAX))
}

/// Raises the open file limit as far as allowed, since each client uses a file. Returns the resulting limit.
pub(super) fn raise_limit() -> Option<u64> {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    let before = limit.current;
    limit.current = limit.maximum;
    match setrlimit(Resource::Nofile, limit) {
        Ok(()) => limit.current,
        Err(error) => {
            warn!(%error, "the limit on open files could not be raised; it limits the number of clients");
            before
        }
    }
}

/// How many connections HTTP may have, up to `wanted`, leaving enough files for the server itself and for checks. If
/// the limit is too low for that reserve, HTTP gets half of it.
fn connections_max(wanted: usize, file_limit: Option<u64>, serves_dns: bool) -> usize {
    let Some(limit) = file_limit else { return wanted };
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let for_dns = if serves_dns { FILES_RESERVED_FOR_DNS } else { 0 };
    let for_checks = limit / CHECKS_PART;
    let reserve = FILES_RESERVED + for_dns + for_checks + for_checks.min(FILES_OF_COMMANDS_MAX);
    wanted.min(limit - reserve.min(limit / 2))
}

/// Fewer connections than this are worth a warning: a host of clients that keep one open each needs more.
const CONNECTIONS_FEW: usize = 1_024;

/// [`connections_max`], logged if it is less than wanted.
pub(super) fn bound_connections(wanted: usize, file_limit: Option<u64>, serves_dns: bool) -> usize {
    let bound = connections_max(wanted, file_limit, serves_dns);
    let open_files = file_limit.unwrap_or_default();
    if bound < wanted.min(CONNECTIONS_FEW) {
        warn!(
            open_files,
            connections = bound,
            "the limit on open files leaves few connections for HTTP; raise it (ulimit -n)"
        );
    } else if bound < wanted {
        info!(open_files, connections = bound, "the open-file limit restricts HTTP connections");
    }
    bound
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_shares_together_fit_into_the_limit() {
        for limit in [1_024, 4_096, 8_192, 20_000, 65_536] {
            let http = connections_max(usize::MAX, Some(limit as u64), true);
            let checks = limit / CHECKS_PART + (limit / CHECKS_PART).min(FILES_OF_COMMANDS_MAX);
            assert!(http + checks + 2 * dns_sockets_max(limit) + FILES_RESERVED <= limit, "{limit}");
        }
        assert_eq!(dns_sockets_max(65_536), 1_024);
    }

    #[test]
    fn connections_leave_files_for_the_server() {
        assert_eq!(connections_max(32_768, None, true), 32_768);
        assert_eq!(connections_max(32_768, Some(1 << 20), true), 32_768);
        assert_eq!(connections_max(32_768, Some(20_000), true), 20_000 - 128 - 2_048 - 2_500 - 2_500);
        assert_eq!(connections_max(32_768, Some(1_024), false), 1_024 - 128 - 128 - 128);
        assert_eq!(connections_max(32_768, Some(120), false), 60);
        assert_eq!(connections_max(32_768, Some(120), true), 60);
    }
}
