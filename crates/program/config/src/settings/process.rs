//! The process: what it logs and where, how it leaves, where it sends metrics.

use std::path::PathBuf;
use std::time::Duration;

use quorate_base::duration::GoDuration;

use super::Resolver;
use super::audit::AuditFile;
use super::resolver::{DAY, hours};

/// How the process behaves on its machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessSettings {
    /// The file that its id is written to.
    pub pid_file: Option<PathBuf>,
    /// Whether SIGTERM makes it leave the cluster before it stops; by default only a client agent without a lease does.
    pub leave_on_terminate: bool,
    /// Whether SIGINT makes it stop without leaving; by default a server and an agent with a lease do.
    pub skip_leave_on_interrupt: bool,
    /// Whether it reloads when a configuration file or a certificate changes; not by default.
    pub auto_reload: bool,
    /// How long a server may have been offline and still start: at least 6 h, as in Consul, and by default for ever.
    pub rejoin_age_max: Option<Duration>,
    /// Where metrics are sent.
    pub telemetry: TelemetrySettings,
}

/// What is logged, and where in addition to standard output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSettings {
    /// The least important level that is logged.
    pub level: tracing::Level,
    /// Whether each line is a JSON object.
    pub is_json: bool,
    /// The file it is also written to.
    pub file: Option<LogFileSettings>,
    /// The facility of syslog that it is also sent to.
    pub syslog: Option<SyslogFacility>,
    /// The files of the audit log; none if it is off.
    pub audit: Vec<AuditFile>,
}

/// A log file that is replaced by a new one from time to time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogFileSettings {
    /// The log file; its creation time is inserted before the extension. A trailing `/` means `consul.log` in that
    /// directory.
    pub path: PathBuf,
    /// The maximum file size in bytes; 0 for no limit.
    pub bytes_max: u64,
    /// How long it may be written to; a day by default.
    pub age_max: Duration,
    /// How many rotated files are kept; 0 keeps all, a negative value keeps none.
    pub files_max: i64,
}

/// A facility of syslog, by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyslogFacility(pub u8);

impl SyslogFacility {
    pub(crate) fn by_name(name: &str) -> Option<Self> {
        let number = FACILITIES.iter().position(|known| known.eq_ignore_ascii_case(name))?;
        u8::try_from(number).ok().map(Self)
    }
}

/// Where metrics are sent, and which.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TelemetrySettings {
    /// `host:port` of a statsd, over UDP.
    pub statsd: Option<String>,
    /// `host:port` of a DogStatsD, over UDP. It takes tags.
    pub dogstatsd: Option<String>,
    /// The tags of each metric, `name:value`, with DogStatsD.
    pub dogstatsd_tags: Vec<String>,
    /// The prefix of all metric names; `consul` by default.
    pub prefix: String,
    /// Whether the names of gauges contain the machine's name, as Consul's do; by default they do.
    pub has_hostname: bool,
    /// Whether to send metrics that match no rule; on by default.
    pub sends_by_default: bool,
    /// Prefixes of names, and whether they are sent; the longest match wins.
    pub rules: Vec<(String, bool)>,
}

impl TelemetrySettings {
    /// Whether metrics are sent anywhere.
    pub fn has_target(&self) -> bool {
        self.statsd.is_some() || self.dogstatsd.is_some()
    }
}

/// The names of facilities, each at the place of its number.
const FACILITIES: &[&str] = &[
    "KERN", "USER", "MAIL", "DAEMON", "AUTH", "SYSLOG", "LPR", "NEWS", "UUCP", "CRON", "AUTHPRIV", "FTP", "", "", "",
    "", "LOCAL0", "LOCAL1", "LOCAL2", "LOCAL3", "LOCAL4", "LOCAL5", "LOCAL6", "LOCAL7",
];

impl Resolver<'_> {
    pub(super) fn process(&self) -> ProcessSettings {
        const REJOIN_AGE: &str = "server_rejoin_age_max";
        // Leaving ends an agent's sessions, so each restart would make the database beside it read-only.
        let stays = self.is_server() || self.entry("failover.lease.database").is_some();
        let leave_on_terminate = self.flag("leave_on_terminate").unwrap_or(!stays);
        let skip_leave_on_interrupt = self.flag("skip_leave_on_interrupt").unwrap_or(stays);
        let rejoin_age_max = self.time_limit(REJOIN_AGE, GoDuration(0)..=GoDuration(i64::MAX));
        if rejoin_age_max.is_some_and(|age| age < hours(6).to_std()) {
            self.report(REJOIN_AGE, "it must be at least 6h");
        }
        ProcessSettings {
            pid_file: self.text("pid_file").filter(|path| !path.is_empty()).map(PathBuf::from),
            leave_on_terminate,
            skip_leave_on_interrupt,
            auto_reload: self.is_on("auto_reload_config"),
            rejoin_age_max: rejoin_age_max.filter(|_| self.is_server()),
            telemetry: self.telemetry(),
        }
    }

    pub(super) fn log(&self) -> LogSettings {
        let default = if self.is_dev { tracing::Level::DEBUG } else { tracing::Level::INFO };
        let level = self.text("log_level").filter(|text| !text.is_empty()).map_or(Some(default), level_by_name);
        if level.is_none() {
            self.report("log_level", "it must be TRACE, DEBUG, INFO, WARN or ERROR");
        }
        LogSettings {
            level: level.unwrap_or(default),
            is_json: self.is_on("log_json"),
            file: self.log_file(),
            syslog: self.syslog(),
            audit: self.audit_files(),
        }
    }

    fn log_file(&self) -> Option<LogFileSettings> {
        let path = self.text("log_file").filter(|path| !path.is_empty())?;
        let path = if path.ends_with('/') { format!("{path}consul.log") } else { path.to_owned() };
        // Any length will do here: a log of months does no harm.
        let given = self.text("log_rotate_duration").and_then(|text| GoDuration::parse(text).ok());
        let age_max = given.filter(|age| age.0 > 0).unwrap_or(DAY);
        let bytes_max = self.number("log_rotate_bytes", 0, i64::MIN..=i64::MAX);
        Some(LogFileSettings {
            path: PathBuf::from(path),
            bytes_max: u64::try_from(bytes_max).unwrap_or(0),
            age_max: age_max.to_std(),
            files_max: self.number("log_rotate_max_files", 0, i64::MIN..=i64::MAX),
        })
    }

    fn syslog(&self) -> Option<SyslogFacility> {
        let name = self.text("syslog_facility").filter(|name| !name.is_empty()).unwrap_or("LOCAL0");
        let facility = SyslogFacility::by_name(name);
        if facility.is_none() {
            self.report("syslog_facility", format_args!("there is no facility {name:?}"));
        }
        facility.filter(|_| self.is_on("enable_syslog"))
    }

    fn telemetry(&self) -> TelemetrySettings {
        let address = |path| {
            let text = self.text(path).filter(|address| !address.is_empty())?;
            // Without a port, it is that of StatsD.
            Some(if text.contains(':') { text.to_owned() } else { format!("{text}:8125") })
        };
        let statsd = address("telemetry.statsd_address");
        let dogstatsd = address("telemetry.dogstatsd_addr");
        let mut rules = Vec::new();
        for rule in self.texts("telemetry.prefix_filter") {
            match rule.split_at_checked(1) {
                Some(("+", prefix)) => rules.push((prefix.to_owned(), true)),
                Some(("-", prefix)) => rules.push((prefix.to_owned(), false)),
                _ => {
                    let problem = format_args!("{rule:?} has no effect: a rule begins with + or -");
                    self.warn("telemetry.prefix_filter", problem);
                }
            }
        }
        TelemetrySettings {
            statsd,
            dogstatsd,
            dogstatsd_tags: self.texts("telemetry.dogstatsd_tags"),
            prefix: self.text("telemetry.metrics_prefix").unwrap_or("consul").to_owned(),
            has_hostname: !self.is_on("telemetry.disable_hostname"),
            sends_by_default: self.flag("telemetry.filter_default").unwrap_or(true),
            rules,
        }
    }
}

pub fn level_by_name(name: &str) -> Option<tracing::Level> {
    match name.to_ascii_uppercase().as_str() {
        "TRACE" => Some(tracing::Level::TRACE),
        "DEBUG" => Some(tracing::Level::DEBUG),
        "INFO" => Some(tracing::Level::INFO),
        "WARN" | "WARNING" => Some(tracing::Level::WARN),
        "ERR" | "ERROR" => Some(tracing::Level::ERROR),
        _ => None,
    }
}
