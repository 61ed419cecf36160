//! Finds keys that one object has twice, where the second value would replace the first.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_hcl::syntax::{Item, Node, Shape};

use crate::findings::{Finding, Findings};
use crate::shape::is_comment;

/// Keys whose last value counts. The file in Consul's packages has several lines for some of these, and people
/// uncomment all of them.
const LAST_COUNTS: [&str; 5] = ["advertise_addr", "bind_addr", "client_addr", "datacenter", "log_level"];

/// Reports each value of a well-formed text that replaces a different one.
pub(super) fn report(path: &Path, text: &str, findings: &mut Findings) {
    let Ok(items) = quorate_hcl::parse_syntax(text) else { return };
    Search { file: Arc::new(path.to_owned()), is_json: text.trim_start().starts_with('{'), findings }.items("", &items);
}

struct Search<'a> {
    file: Arc<PathBuf>,
    is_json: bool,
    findings: &'a mut Findings,
}

impl Search<'_> {
    fn items(&mut self, prefix: &str, items: &[Item]) {
        let mut seen: BTreeMap<&str, &Item> = BTreeMap::new();
        for item in items.iter().filter(|item| !is_comment(&item.key.name)) {
            let path = format!("{prefix}{}", item.key.name);
            // HCL joins repeated lists and blocks.
            let replaces = self.is_json || matches!(item.node.shape, Shape::Literal(_));
            if let Some(earlier) = seen.insert(&item.key.name, item)
                && replaces
                && !is_same(&earlier.node, &item.node)
            {
                self.repeated(&path, earlier.key.place.line, item.key.place.line);
            }
            self.node(&path, &item.node);
        }
    }

    fn node(&mut self, path: &str, node: &Node) {
        match &node.shape {
            Shape::Literal(_) => {}
            Shape::Object(items) => self.items(&format!("{path}."), items),
            Shape::List(nodes) => nodes.iter().for_each(|node| self.node(path, node)),
        }
    }

    fn repeated(&mut self, path: &str, earlier_line: usize, line: usize) {
        let problem = format!("{path:?} was given in line {earlier_line} already");
        if LAST_COUNTS.contains(&path) {
            let warning = Finding::at(&self.file, line, format_args!("{problem}; this value replaces that one"));
            self.findings.warnings.push(warning);
        } else {
            let error = Finding::at(&self.file, line, format_args!("{problem}, with a different value"));
            self.findings.errors.push(error);
        }
    }
}

fn is_same(one: &Node, other: &Node) -> bool {
    match (&one.shape, &other.shape) {
        (Shape::Literal(one), Shape::Literal(other)) => one == other,
        (Shape::List(one), Shape::List(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| is_same(one, other))
        }
        (Shape::Object(one), Shape::Object(other)) => {
            let is_same_item =
                |(one, other): (&Item, &Item)| one.key.name == other.key.name && is_same(&one.node, &other.node);
            one.len() == other.len() && one.iter().zip(other).all(is_same_item)
        }
        _ => false,
    }
}
