//! Prints entries for people or as JSON.

use std::fmt::{Display, Write as _};

use quorate_api::acl::{Link, NodeIdentity, ServiceIdentity, TemplatedPolicy};
use quorate_api::kv::decode_base64;
use serde::Serialize;

use crate::command::output::{Failure, go_json, print_block, print_raw};
use crate::flags::ShowFlags;
use quorate_base::printable;

/// One level of indentation in the format for people.
const INDENT: &str = "   ";

/// An entry that can be printed.
pub(super) trait Show: Serialize {
    /// What goes between the entries of a list.
    const SEPARATOR: &str = "";

    /// Writes it for people.
    fn pretty(&self, page: &mut Page);

    /// What to write as JSON. Consul's commands print their client's types, some of which differ from the server's.
    fn json(&self) -> impl Serialize {
        self
    }
}

/// Prints in the format that the flags ask for. It is made first, so that a wrong format loses no new secret.
pub(super) struct Printer {
    is_json: bool,
    has_meta: bool,
}

impl Printer {
    pub(super) fn new(flags: &ShowFlags) -> Result<Self, Failure> {
        match flags.format.as_str() {
            format @ ("pretty" | "json") => Ok(Self { is_json: format == "json", has_meta: flags.meta == Some(true) }),
            other => Err(Failure::new(format!("Unknown format: {other}"))),
        }
    }

    pub(super) fn one<T: Show>(&self, entry: &T) -> Result<(), Failure> {
        if self.is_json { print_json(&entry.json()) } else { print_block(pretty(entry, self.page())) }
    }

    pub(super) fn list<T: Show>(&self, entries: &[T]) -> Result<(), Failure> {
        if self.is_json {
            return print_json(&entries.iter().map(Show::json).collect::<Vec<_>>());
        }
        let pages: Vec<String> =
            entries.iter().map(|entry| pretty(entry, Page { is_listed: true, ..self.page() })).collect();
        if pages.is_empty() { Ok(()) } else { print_block(pages.join(T::SEPARATOR)) }
    }

    fn page(&self) -> Page {
        let label_width = "Create Index: ".len();
        Page { text: String::new(), indent: "", label_width, has_meta: self.has_meta, is_listed: false }
    }
}

fn pretty(entry: &impl Show, mut page: Page) -> String {
    entry.pretty(&mut page);
    page.text
}

fn print_json(value: &impl Serialize) -> Result<(), Failure> {
    print_raw(go_json(value, "    ").map_err(Failure::of("Error writing JSON"))?)
}

/// The text of one entry: labelled fields, then lists.
pub(super) struct Page {
    text: String,
    indent: &'static str,
    /// Where the values of fields start.
    pub(super) label_width: usize,
    /// Whether to show hashes and indexes.
    pub(super) has_meta: bool,
    /// Whether the entry is part of a list.
    pub(super) is_listed: bool,
}

impl Page {
    /// Starts an entry of a list. Its fields are indented.
    pub(super) fn heading(&mut self, name: &str) {
        self.line(format_args!("{name}:"));
        self.indent = INDENT;
    }

    pub(super) fn line(&mut self, line: impl Display) {
        // Writing to a string can't fail.
        let _ = writeln!(self.text, "{}{}", self.indent, printable::line(&line.to_string()));
    }

    /// Writes each line of a text.
    pub(super) fn lines(&mut self, text: &str) {
        text.split('\n').for_each(|line| self.line(line.trim_end_matches('\r')));
    }

    pub(super) fn field(&mut self, label: &str, value: impl Display) {
        let width = self.label_width;
        self.line(format_args!("{:width$}{value}", format!("{label}:")));
    }

    /// A field that is left out if it is empty.
    pub(super) fn filled(&mut self, label: &str, value: &str) {
        if !value.is_empty() {
            self.field(label, value);
        }
    }

    /// Ends the entry with a text as it is.
    pub(super) fn block(&mut self, label: &str, text: &str) {
        self.line(format_args!("{label}:"));
        self.text.push_str(text);
    }

    /// A hash, given in base64, if it was asked for.
    pub(super) fn hash(&mut self, hash: &str) {
        if self.has_meta {
            let bytes = decode_base64(hash.as_bytes()).unwrap_or_default();
            self.field("Hash", quorate_base::hex(&bytes));
        }
    }

    /// The indexes, if they were asked for.
    pub(super) fn indexes(&mut self, created: u64, modified: u64) {
        if self.has_meta {
            self.field("Create Index", created);
            self.field("Modify Index", modified);
        }
    }

    pub(super) fn links(&mut self, label: &str, links: &[Link]) {
        self.list(label, links, |link| format!("{} - {}", link.id, link.name));
    }

    /// What tokens and roles have besides links.
    pub(super) fn identities(
        &mut self,
        services: &[ServiceIdentity],
        nodes: &[NodeIdentity],
        templates: &[TemplatedPolicy],
    ) {
        self.list("Service Identities", services, service_line);
        self.list("Node Identities", nodes, node_line);
        self.list("Templated Policies", templates, template_line);
    }

    fn list<T>(&mut self, label: &str, items: &[T], line: impl Fn(&T) -> String) {
        if !items.is_empty() {
            self.line(format_args!("{label}:"));
        }
        for item in items {
            self.line(format_args!("{INDENT}{}", line(item)));
        }
    }
}

pub(super) fn service_line(identity: &ServiceIdentity) -> String {
    format!("{} (Datacenters: {})", identity.service_name, datacenters(&identity.datacenters))
}

pub(super) fn node_line(identity: &NodeIdentity) -> String {
    format!("{} (Datacenter: {})", identity.node_name, identity.datacenter)
}

pub(super) fn template_line(policy: &TemplatedPolicy) -> String {
    let name = policy.template_variables.iter().map(|variables| format!("Name: {}, ", variables.name));
    format!("{} ({}Datacenters: {})", policy.template_name, name.collect::<String>(), datacenters(&policy.datacenters))
}

fn datacenters(names: &[String]) -> String {
    if names.is_empty() { "all".to_owned() } else { names.join(", ") }
}
