//! What the agents have written so far, by the names of its keys.

use std::collections::BTreeSet;

use quorate_scripts::remote_exec::{ACK, EXIT, JOB, OUTPUT};

/// Something new.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum News {
    /// A node runs the command.
    Acknowledged(String),
    /// It has printed something, or is still there.
    Output { node: String, key: String },
    /// It is done.
    Exited { node: String, key: String },
}

/// The results so far.
#[derive(Default)]
pub(super) struct Results {
    seen: BTreeSet<String>,
    pub(super) acknowledged: usize,
    pub(super) exited: usize,
    /// How many had an exit code other than 0.
    failed: usize,
}

impl Results {
    /// Picks the new entries from a list of all keys. A node's output comes before its exit code.
    pub(super) fn take(&mut self, keys: Vec<String>, directory: &str) -> Vec<News> {
        let keys = keys.into_iter().filter_map(|key| Some(key.strip_prefix(directory)?.to_owned()));
        let new: Vec<String> = keys.filter(|key| self.seen.insert(key.clone())).collect();
        let mut news: Vec<News> = new.into_iter().filter_map(news_of).collect();
        news.sort();
        self.acknowledged += news.iter().filter(|news| matches!(news, News::Acknowledged(_))).count();
        news
    }

    /// A node is done.
    pub(super) fn exit(&mut self, code: &str) {
        self.exited += 1;
        self.failed += usize::from(code != "0");
    }

    /// Whether the command failed somewhere, or has not ended everywhere.
    pub(super) fn have_failed(&self) -> bool {
        self.failed > 0 || self.exited < self.acknowledged
    }
}

/// What a key below the directory says. `None` for the job, and for what is not part of the protocol.
fn news_of(key: String) -> Option<News> {
    if key == JOB {
        return None;
    }
    let (node, rest) = key.split_once('/')?;
    let node = node.to_owned();
    match rest {
        ACK => Some(News::Acknowledged(node)),
        EXIT => Some(News::Exited { node, key }),
        _ if rest.split('/').next() == Some(OUTPUT) => Some(News::Output { node, key }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| format!("_rexec/s/{name}")).collect()
    }

    #[test]
    fn each_result_is_new_once_and_outputs_come_before_the_end() {
        let mut results = Results::default();
        let first = keys(&["job", "n1/ack", "n1/exit", "n1/out/00000", "n1/out/00001", "n2/ack", "odd"]);
        let output = |number| News::Output { node: "n1".into(), key: format!("n1/out/0000{number}") };
        let exited = News::Exited { node: "n1".into(), key: "n1/exit".into() };
        let acknowledged = |node: &str| News::Acknowledged(node.into());
        let expected = vec![acknowledged("n1"), acknowledged("n2"), output(0), output(1), exited];
        assert_eq!(results.take(first.clone(), "_rexec/s/"), expected);
        assert_eq!(results.take(first, "_rexec/s/"), []);
        results.exit("0");
        assert!(results.have_failed(), "n2 has not ended");
        results.exit("0");
        assert!(!results.have_failed());
        results.exit("-1");
        assert!(results.have_failed());
    }
}
