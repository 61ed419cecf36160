//! Writes [Prometheus's text format](https://prometheus.io/docs/instrumenting/exposition_formats/), version 0.0.4, for
//! the agent, the actors and the grid. Each of them has its own counters, so there is no registry here.

use std::fmt::{Display, Write as _};

/// A page of metrics. Names and help texts are the program's own, and are written as they are. The value of a label may
/// be any text.
#[derive(Clone, Debug, Default)]
pub struct Page(String);

// Writing to a `String` can't fail.
impl Page {
    /// Describes the metric that begins next.
    pub fn help(&mut self, name: impl Display, text: &str) {
        let _ = writeln!(self.0, "# HELP {name} {text}");
    }

    /// Begins a metric of this kind, such as `counter`. Its samples must follow.
    pub fn begin(&mut self, name: impl Display, kind: &str) {
        let _ = writeln!(self.0, "# TYPE {name} {kind}");
    }

    /// Writes a sample.
    pub fn sample<'a>(
        &mut self,
        name: impl Display,
        labels: impl IntoIterator<Item = (&'a str, &'a str)>,
        value: impl Display,
    ) {
        let _ = write!(self.0, "{name}");
        let mut separator = '{';
        for (label, text) in labels {
            let text = text.replace('\\', r"\\").replace('"', r#"\""#).replace('\n', r"\n");
            let _ = write!(self.0, "{separator}{label}=\"{text}\"");
            separator = ',';
        }
        let end = if separator == ',' { "}" } else { "" };
        let _ = writeln!(self.0, "{end} {value}");
    }

    /// The text. Pages with different metrics can be joined.
    pub fn finish(self) -> String {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::Page;

    #[test]
    fn no_value_of_a_label_breaks_out_of_its_line() {
        let mut page = Page::default();
        page.help("a", "Text.");
        page.begin("a", "gauge");
        page.sample("a", [("b", "\\\"\n"), ("c", "")], 1);
        page.sample("a", [], 0.5);
        assert_eq!(page.finish(), "# HELP a Text.\n# TYPE a gauge\na{b=\"\\\\\\\"\\n\",c=\"\"} 1\na 0.5\n");
    }
}
