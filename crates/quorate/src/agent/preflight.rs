//! Preflight checks, run both at startup and by `validate`: the certificates, users, names and directories that the
//! configuration refers to, and the data directory. Nothing is changed.

use std::io;
use std::path::Path;

use anyhow::Context as _;
use quorate_base::Host;
use quorate_http::tls::Tls;

use super::identity::Identity;
use super::{certificates, cluster, consul, failover, files, gossip_key, joining, last_seen, lease, listening};
use quorate_config::settings::{HttpSettings, Mode};
use quorate_config::{ConfigError, Purpose, Settings};

/// Fails with every reason why an agent with these settings would not start. Otherwise returns warnings: about
/// certificates, which a start also logs, and for each thing that `validate` had no permission to check.
pub(crate) fn check(settings: &Settings, purpose: Purpose) -> Result<Vec<String>, ConfigError> {
    let mut review = settings.review_certificates();
    // An expired certificate must not keep a server down that needs no other node.
    if purpose == Purpose::Start && settings.is_sole_server() {
        review.warnings.extend(review.error.take());
    }
    let key = gossip_key::check(settings).map(|warning| review.warnings.extend(warning));
    if purpose == Purpose::Start {
        review.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    }
    // The machine that validates the files may not be the one that has the data directory.
    let open = joining::check_openness(settings).or_else(|problem| match purpose {
        Purpose::Validate => {
            review.warnings.push(format!("a new agent would not start: {problem}"));
            Ok(())
        }
        _ => Err(problem),
    });
    let checked = [
        open,
        check_http(&settings.http),
        check_grpc(settings),
        cluster::tls(settings, &Host::real()).map(drop),
        review.error.map_or(Ok(()), |error| Err(anyhow::Error::msg(error))),
        certificates::issuing(settings, &Host::real()).map(drop),
        check_sockets(&settings.http),
        listening::zone(settings, &settings.dns).map(drop),
        check_place("log file", settings.log.file.as_ref().map(|file| file.path.as_path())),
        check_place("pid file", settings.process.pid_file.as_deref()),
        settings.failover.as_ref().map_or(Ok(()), failover::check),
        settings.lease.as_ref().map_or(Ok(()), |own| lease::Prepared::new(own, &Host::real()).map(drop)),
        check_data(settings),
        key,
        consul::check(settings).map(|warnings| review.warnings.extend(warnings)),
        last_seen::check(settings),
    ];
    review.warnings.extend(judge(checked.into_iter().filter_map(Result::err), purpose)?);
    Ok(review.warnings)
}

/// Sorts problems into errors and warnings.
fn judge(problems: impl Iterator<Item = anyhow::Error>, purpose: Purpose) -> Result<Vec<String>, ConfigError> {
    // The agent may run as a different user, who has access.
    let counts = |problem: &anyhow::Error| purpose != Purpose::Validate || !is_denied(problem);
    let (problems, denied): (Vec<_>, Vec<_>) = problems.partition(counts);
    let warnings = denied.iter().map(|problem| format!("{problem:#}; to check this, run validate as the agent's user"));
    let mut problems: Vec<String> = problems.iter().map(|problem| format!("{problem:#}")).collect();
    // HTTPS and the connections between nodes may have the same files.
    problems.dedup();
    if problems.is_empty() { Ok(warnings.collect()) } else { Err(ConfigError(problems)) }
}

fn check_http(http: &HttpSettings) -> anyhow::Result<()> {
    // A certificate from the servers may be yet to come.
    if let Some(files) = http.tls.as_ref().filter(|files| files.issuer_file.is_none()) {
        Tls::new(files).map_err(|error| anyhow::anyhow!(http.tls_problem(&error)))?;
    }
    Ok(())
}

fn check_grpc(settings: &Settings) -> anyhow::Result<()> {
    // The files of HTTPS have been checked.
    let files = settings.grpc.tls.as_ref().filter(|files| settings.http.tls.as_ref() != Some(files));
    if let Some(files) = files.filter(|files| files.issuer_file.is_none()) {
        Tls::new(files).context("tls.grpc")?;
    }
    Ok(())
}

fn check_sockets(http: &HttpSettings) -> anyhow::Result<()> {
    if !http.sockets.is_empty() {
        files::owner(&http.socket_access)?;
    }
    Ok(())
}

/// Checks that the parent directory exists for a file that the agent will write.
fn check_place(what: &str, path: Option<&Path>) -> anyhow::Result<()> {
    if let Some(path) = path {
        // The dot makes this fail if there is a file in the place of the directory.
        std::fs::metadata(path.with_file_name(".")).with_context(|| format!("{what} {}", path.display()))?;
    }
    Ok(())
}

/// Refuses a data directory that is damaged, incomplete or a Consul server's.
fn check_data(settings: &Settings) -> anyhow::Result<()> {
    let Mode::Disk(directory) = &settings.mode else { return Ok(()) };
    Identity::of(settings, &Host::real(), directory)?;
    Identity::cluster(&Host::real(), directory)?;
    joining::check_data(settings)
}

fn is_denied(error: &anyhow::Error) -> bool {
    let denied = |error: &io::Error| error.kind() == io::ErrorKind::PermissionDenied;
    error.chain().any(|cause| cause.downcast_ref::<io::Error>().is_some_and(denied))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_permission_stops_a_start_and_is_a_warning_of_validate() {
        let denied =
            || [anyhow::Error::new(io::Error::from(io::ErrorKind::PermissionDenied)).context("/d")].into_iter();
        assert_eq!(judge(denied(), Purpose::Start).unwrap_err().0, ["/d: permission denied"]);
        let warning = "/d: permission denied; to check this, run validate as the agent's user";
        assert_eq!(judge(denied(), Purpose::Validate).unwrap(), [warning]);
    }
}
