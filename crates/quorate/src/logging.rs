//! Logs: one line for each event on standard output, and if configured in a file and in syslog (see [`sinks`]). Lines
//! use Consul's format, so that existing parsers work: `TIME [LEVEL] module: message: key=value`, or in JSON
//! `@timestamp`, `@level`, `@module`, `@message` and the fields. Clients that follow the log get the same lines
//! ([`followers`]).
//!
//! **Invariant:** logging never waits. If a destination stalls, it loses lines ([`queue`]), and a later line says how
//! many.

use std::fmt::{Debug, Write as _};
use std::sync::{Arc, RwLock};

use quorate_base::panics::{self, OrAbort as _};
use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Registry, reload};

use quorate_base::metrics;
use quorate_base::printable;
use quorate_config::settings::LogSettings;
use quorate_http::AuditSink;

mod audit;
mod file;
mod followers;
mod lost;
mod queue;
mod sinks;
mod stdout;
mod syslog;

use self::followers::{Followers, Line};
use self::lost::Lost;
use self::sinks::Sinks;

/// A log that is being written.
#[derive(Clone)]
pub(crate) struct Log {
    wanted: Arc<Wanted>,
    sinks: Arc<Sinks>,
    /// Those who follow it.
    pub(crate) followers: Arc<Followers>,
    /// How many lines were lost.
    lost: Lost,
}

/// Starts logging.
pub(crate) fn start(settings: &LogSettings) -> Result<Log, String> {
    let (filter, handle) = reload::Layer::new(targets(settings.level));
    let readers = Readers { own: Reader { level: settings.level, is_json: settings.is_json }, followers: Vec::new() };
    let wanted = Arc::new(Wanted { readers: RwLock::new(readers), filter: handle });
    let followers = Arc::new(Followers::new(wanted.clone()));
    let lost = Lost::default();
    let sinks = Arc::new(Sinks::open(settings, &lost)?);
    let output = Output { sinks: sinks.clone(), wanted: wanted.clone(), followers: followers.clone() };
    // It fails only if logging was started before, and then there is a log.
    let _ = tracing_subscriber::registry().with(filter).with(output).try_init();
    sinks.connect_syslog();
    let unflushed = sinks.clone();
    panics::before_abort(move || unflushed.flush());
    Ok(Log { wanted, sinks, followers, lost })
}

impl Log {
    /// Changes the lowest level that is logged.
    pub(crate) fn set_level(&self, level: Level) {
        self.wanted.change(|readers| readers.own.level = level);
    }

    /// Where audit events go, if the audit log is on.
    pub(crate) fn audit_sink(&self) -> Option<AuditSink> {
        let sinks = self.sinks.clone();
        let sink: AuditSink = Arc::new(move |line: &[u8]| sinks.audit.iter().for_each(|queue| queue.put(line)));
        (!self.sinks.audit.is_empty()).then_some(sink)
    }

    /// Counts lost lines and audit events in these metrics from now on.
    pub(crate) fn count_losses(&self, metrics: &metrics::Registry) {
        self.lost.count_into(metrics.counter("quorate.log.lines_lost"));
        if !self.sinks.audit.is_empty() {
            self.sinks.audit_lost.count_into(metrics.counter("quorate.audit.events_lost"));
        }
    }

    /// Prints text as it is on standard output. Nothing is printed if lines are JSON: a reader of those can't use it.
    pub(crate) fn print(&self, text: &str) {
        let is_json = self.wanted.readers.read().or_abort().own.is_json;
        if !is_json {
            self.sinks.print(text);
        }
    }

    /// Waits until all lines are written, but not for ever. Whatever ends the process does this last.
    pub(crate) fn flush(&self) {
        self.sinks.flush();
    }
}

/// One who reads lines, and in which form.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Reader {
    level: Level,
    is_json: bool,
}

/// The log's own places, and those who follow it.
struct Readers {
    own: Reader,
    followers: Vec<Reader>,
}

/// Which events are wanted. One filter passes what anybody wants, and after it each reader gets its own part: with a
/// filter for each reader, `tracing::enabled!` for one of them could hide an event from the others.
struct Wanted {
    readers: RwLock<Readers>,
    filter: reload::Handle<Targets, Registry>,
}

impl Wanted {
    fn change(&self, change: impl FnOnce(&mut Readers)) {
        let mut readers = self.readers.write().or_abort();
        change(&mut readers);
        let levels = readers.followers.iter().map(|follower| follower.level);
        // It fails only when logging has ended.
        let _ = self.filter.reload(targets(levels.fold(readers.own.level, Level::max)));
    }
}

/// The events from a level up. Of other crates only errors count, unless more than usual is asked for: the Raft library
/// warns of each message that doesn't arrive.
fn targets(level: Level) -> Targets {
    Targets::new()
        .with_default(LevelFilter::from_level(level_of_others(level)))
        .with_target(OWN, LevelFilter::from_level(level))
}

/// The target prefix of our own crates.
const OWN: &str = "quorate";

fn level_of_others(level: Level) -> Level {
    match level {
        Level::TRACE => Level::TRACE,
        Level::DEBUG => Level::WARN,
        _ => Level::ERROR,
    }
}

impl Reader {
    /// Whether it wants an event, by the rule of [`targets`].
    fn wants(self, level: Level, target: &str) -> bool {
        level <= if target.starts_with(OWN) { self.level } else { level_of_others(self.level) }
    }
}

/// Writes each event to the readers that want it, in the format that each wants.
struct Output {
    sinks: Arc<Sinks>,
    wanted: Arc<Wanted>,
    followers: Arc<Followers>,
}

impl<S: Subscriber> Layer<S> for Output {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let level = *event.metadata().level();
        let target = event.metadata().target();
        let (own, as_text, as_json) = {
            let readers = self.wanted.readers.read().or_abort();
            let wants = |reader: &Reader| reader.wants(level, target);
            let follows = |is_json| readers.followers.iter().any(|reader| reader.is_json == is_json && wants(reader));
            (Some(readers.own).filter(wants), follows(false), follows(true))
        };
        let mut fields = Fields::default();
        event.record(&mut fields);
        let entry = Entry { time: now(), level, target, fields };
        if let Some(own) = own {
            self.sinks.write(level, entry.line(own.is_json).as_bytes());
        }
        if as_text || as_json {
            let line = |is_wanted: bool, is_json| if is_wanted { entry.line(is_json) } else { String::new() };
            let text = line(as_text, false).into();
            let json = line(as_json, true).into();
            self.followers.send(Line { level, target, text, json });
        }
    }
}

/// The level of the line about lost lines.
const WARNS_OF_LOSS: Level = Level::WARN;

/// What is said about lost lines.
fn lost_message(count: u64) -> String {
    format!("{count} lines of the log were lost here: they could not be written in time")
}

/// Formats the message about lost lines as a log line.
fn lost_lines(count: u64, is_json: bool) -> String {
    let fields = Fields { message: lost_message(count), others: Vec::new() };
    Entry { time: now(), level: WARNS_OF_LOSS, target: OWN, fields }.line(is_json)
}

/// The time as lines begin with it.
fn now() -> String {
    let mut time = String::new();
    // Writing to a String can't fail.
    let _ = SystemTime.format_time(&mut Writer::new(&mut time));
    time
}

/// An event as it is written.
struct Entry<'a> {
    time: String,
    level: Level,
    target: &'a str,
    fields: Fields,
}

impl Entry<'_> {
    /// Its line, with the end of it.
    fn line(&self, is_json: bool) -> String {
        let mut line = if is_json { self.json() } else { self.text() };
        line.push('\n');
        line
    }

    fn text(&self) -> String {
        let level = format!("[{}]", self.level);
        let message = printable::line(&self.fields.message);
        let mut line = format!("{} {level:7} {}: {message}", self.time, module(self.target));
        for (position, (name, value)) in self.fields.others.iter().enumerate() {
            let before = if position == 0 { ": " } else { " " };
            let value = match value {
                Value::String(text) if is_plain(text) => text.clone(),
                // This escapes what a client could use to forge lines or to control a terminal.
                Value::String(text) => format!("{text:?}"),
                value => value.to_string(),
            };
            // Writing to a String can't fail.
            let _ = write!(line, "{before}{name}={value}");
        }
        line
    }

    fn json(&self) -> String {
        let mut line = Map::new();
        line.extend(self.fields.others.iter().map(|(name, value)| ((*name).to_owned(), value.clone())));
        line.insert("@timestamp".to_owned(), self.time.as_str().into());
        line.insert("@level".to_owned(), self.level.as_str().to_ascii_lowercase().into());
        line.insert("@module".to_owned(), module(self.target).into());
        line.insert("@message".to_owned(), self.fields.message.as_str().into());
        Value::Object(line).to_string()
    }
}

/// What an event says.
#[derive(Default)]
struct Fields {
    message: String,
    /// In the order given.
    others: Vec<(&'static str, Value)>,
}

impl Fields {
    fn add(&mut self, field: &Field, value: Value) {
        match (field.name(), value) {
            ("message", Value::String(text)) => self.message = text,
            (name, value) => self.others.push((name, value)),
        }
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.add(field, format!("{value:?}").into());
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, value.into());
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value.into());
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value.into());
    }
}

/// Whether a value can stand in a line without quotes.
fn is_plain(text: &str) -> bool {
    !text.is_empty() && !text.contains(|c: char| printable::needs_escape(c) || matches!(c, ' ' | '\t' | '"' | '='))
}

/// Our crates, and what Consul calls the same parts.
const MODULES: &[(&str, &str)] = &[
    ("quorate", "agent"),
    ("quorate_agent", "agent"),
    ("quorate_base", "agent"),
    // No other command of that crate logs.
    ("quorate_cli", "snapshot"),
    ("quorate_consensus", "agent.server.raft"),
    ("quorate_consul_interop", "agent.server"),
    ("quorate_consul_rpc", "agent.rpc"),
    ("quorate_gossip", "agent.serf.lan"),
    ("quorate_dns", "agent.dns"),
    ("quorate_http", "agent.http"),
    ("quorate_node", "agent.server"),
    ("quorate_peer", "agent.peer"),
    ("quorate_proxy", "proxy"),
    ("quorate_xds", "agent.envoy"),
];

/// The module of a line. Programs wait for lines such as `agent: Synced node info`, so ours use Consul's module names.
fn module(target: &str) -> String {
    let name = target.split("::").next().unwrap_or(target);
    let known = MODULES.iter().find(|(own, _)| *own == name);
    known.map_or_else(|| target.replace("::", "."), |(_, consul)| (*consul).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(time: &str, level: Level, target: &'static str) -> Entry<'static> {
        let others = vec![("address", "[::]:1".into()), ("why", "a b".into())];
        Entry { time: time.to_owned(), level, target, fields: Fields { message: "listening".to_owned(), others } }
    }

    #[test]
    fn lines_have_the_form_of_consuls() {
        let line = entry("2026-11-23T07:13:33.298Z", Level::INFO, "quorate_http::server").line(false);
        assert_eq!(line, "2026-11-23T07:13:33.298Z [INFO]  agent.http: listening: address=[::]:1 why=\"a b\"\n");
        let line = Entry { fields: Fields::default(), ..entry("T", Level::ERROR, "quorate::agent") }.line(false);
        assert_eq!(line, "T [ERROR] agent: \n");
        let line = entry("T", Level::WARN, "openraft::core").line(true);
        assert_eq!(
            line,
            r#"{"@level":"warn","@message":"listening","@module":"openraft.core","@timestamp":"T","address":"[::]:1","why":"a b"}"#
                .to_owned()
                + "\n"
        );
    }

    #[test]
    fn values_can_neither_forge_lines_nor_control_a_terminal() {
        let others = vec![("a", "x\r\u{1b}[2K".into()), ("b", "\u{9b}1m".into()), ("c", "\u{7f}".into())];
        let fields = Fields { message: "m".to_owned(), others };
        let line = Entry { fields, ..entry("T", Level::INFO, "quorate_base::disk") }.line(false);
        assert_eq!(line, "T [INFO]  agent: m: a=\"x\\r\\u{1b}[2K\" b=\"\\u{9b}1m\" c=\"\\u{7f}\"\n");
    }

    #[test]
    fn messages_can_neither_forge_lines_nor_control_a_terminal() {
        let message = "joined: a\nT [ERROR] agent: b\u{1b}[2K".to_owned();
        let fields = Fields { message, others: vec![("node", "a\u{2028}b".into())] };
        let line = Entry { fields, ..entry("T", Level::INFO, "quorate") }.line(false);
        assert_eq!(line, "T [INFO]  agent: joined: a\\nT [ERROR] agent: b\\u{1b}[2K: node=\"a\\u{2028}b\"\n");
    }

    #[test]
    fn a_reader_wants_what_its_filter_lets_pass() {
        let levels = [Level::ERROR, Level::WARN, Level::INFO, Level::DEBUG, Level::TRACE];
        for asked in levels {
            for (level, target) in levels.iter().flat_map(|level| [(level, "quorate_dns::udp"), (level, "openraft")]) {
                let wants = Reader { level: asked, is_json: false }.wants(*level, target);
                assert_eq!(wants, targets(asked).would_enable(target, level), "{asked} {level} {target}");
            }
        }
    }
}
