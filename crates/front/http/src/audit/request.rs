//! A request as the audit log shows it: as the server reads it, without secrets, and of bounded size.
//!
//! Each known parameter has room of its own, so nothing that a client adds can push out one that acts.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use hyper::Request;
use quorate_base::percent::{self, AsciiSet};
use serde::Serialize;

use crate::query::Parameters;
use crate::query::admission::known;
use crate::query::declared::{Kind, Takes};
use crate::redact::{PatternLength, Redactor, Tokens};

/// A longer path is cut. With the next two limits, this keeps a few huge requests from filling the log's queue.
const PATH_BYTES_MAX: usize = 2_048;
/// Any text other than the path is cut at this length.
const TEXT_BYTES_MAX: usize = 256;
/// How many values of a repeated parameter are shown. Routes refuse more tags and more metadata than this. Only
/// `/v1/changes` takes more prefixes and services, and its event is then marked as truncated.
const VALUES_MAX: usize = 64;

/// What stays escaped in a path.
const ESCAPED_IN_PATH: &AsciiSet = &percent::component_except(b"/!$&'()*+,;=:@[]");

/// The headers in which proxies name the real client.
const PROXY_HEADERS: [&str; 5] = ["Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"];

/// The field `request` of an event.
#[derive(Default, Serialize)]
pub(crate) struct AuditedRequest {
    operation: String,
    endpoint: String,
    remote_addr: String,
    user_agent: String,
    host: String,
    /// The first value of each known parameter.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    query_params: BTreeMap<String, String>,
    /// The further values of those of which all count.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    repeated_params: BTreeMap<String, Vec<String>>,
    /// How many parameters the route does not take. Even their names may be secrets.
    #[serde(skip_serializing_if = "is_zero")]
    unknown_params: usize,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    headers: BTreeMap<&'static str, String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
}

impl AuditedRequest {
    pub(crate) fn new<B>(
        request: &Request<B>,
        parameters: &Parameters,
        takes: &Takes,
        from: Option<SocketAddr>,
        tokens: &dyn Tokens,
        pattern_length: PatternLength,
    ) -> Self {
        let redactor = Redactor::new(tokens);
        let mut this = Self::default();
        let path = normalized(request.uri().path(), pattern_length);
        this.endpoint = this.cut(&redactor.path(&path, pattern_length), PATH_BYTES_MAX);
        // That is Go's name for the client of a Unix socket.
        this.remote_addr = from.map_or_else(|| "@".to_owned(), |from| from.to_string());
        // HTTP/2 has the host in the URL, where a password may precede it.
        let host = request.uri().authority().map_or_else(|| header(request, "host"), ToString::to_string);
        let texts = [request.method().as_str(), &header(request, "user-agent"), host.rsplit('@').next().unwrap_or("")]
            .map(|text| this.cut(&redactor.text(text), TEXT_BYTES_MAX));
        [this.operation, this.user_agent, this.host] = texts;
        for name in PROXY_HEADERS.into_iter().filter(|name| request.headers().contains_key(*name)) {
            let value = this.cut(&redactor.text(&header(request, name)), TEXT_BYTES_MAX);
            this.headers.insert(name, value);
        }
        for (name, value) in parameters.iter() {
            this.add_parameter(&redactor, takes, &name, &value);
        }
        this
    }

    fn add_parameter(&mut self, redactor: &Redactor<'_>, takes: &Takes, name: &str, value: &str) {
        let Some(parameter) = known(takes, name.as_bytes()) else {
            self.unknown_params += 1;
            return;
        };
        let kind = parameter.kind;
        if !self.query_params.contains_key(name) {
            let is_number = matches!(kind, Kind::Number | Kind::Between(..) | Kind::Duration);
            let value = if is_number { without_leading_zeros(value) } else { value };
            let shown = self.cut(&redactor.value(kind, value), TEXT_BYTES_MAX);
            self.query_params.insert(name.to_owned(), shown);
        } else if parameter.is_repeated {
            if self.repeated_params.get(name).is_some_and(|values| values.len() + 1 >= VALUES_MAX) {
                self.truncated = true;
                return;
            }
            let shown = self.cut(&redactor.value(kind, value), TEXT_BYTES_MAX);
            self.repeated_params.entry(name.to_owned()).or_default().push(shown);
        }
    }

    fn cut(&mut self, text: &str, bytes_max: usize) -> String {
        self.truncated |= text.len() > bytes_max;
        text[..text.floor_char_boundary(bytes_max)].to_owned()
    }
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// A number as it is read. Otherwise zeros could push its digits past the cut.
fn without_leading_zeros(value: &str) -> &str {
    let zeros = value.as_bytes().windows(2).take_while(|pair| pair[0] == b'0' && pair[1].is_ascii_digit()).count();
    &value[zeros..]
}

fn header<B>(request: &Request<B>, name: &str) -> String {
    let values = request.headers().get_all(name).into_iter();
    values.map(|value| String::from_utf8_lossy(value.as_bytes())).collect::<Vec<_>>().join(", ")
}

/// A path with one spelling for the name in it, so that escapes neither disguise a key nor push it past the cut.
fn normalized(raw: &str, pattern_length: PatternLength) -> String {
    let Some(rest_at) = pattern_length(raw) else { return raw.to_owned() };
    let (pattern, rest) = raw.split_at(rest_at);
    match percent::decode(rest.as_bytes()) {
        Ok(name) => format!("{pattern}{}", percent::encode(&name, ESCAPED_IN_PATH)),
        Err(_) => raw.to_owned(),
    }
}
