//! A drawing as a Mermaid flowchart.

use std::fmt::{self, Display, Formatter};

use super::drawing::{Drawing, NodeKind, TOP};

pub(super) struct Mermaid<'a>(pub(super) &'a Drawing);

impl Display for Mermaid<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "flowchart TB")?;
        self.nodes(f, None, "  ")?;
        self.group(f, TOP, "  ")?;
        for edge in &self.0.edges {
            let arrow = if edge.is_dashed() { "-.->" } else { "-->" };
            let caption = edge.caption();
            let label = if caption.is_empty() { caption } else { format!("|{}|", quoted(&[caption])) };
            writeln!(f, "  n{} {arrow}{label} n{}", edge.from, edge.to)?;
        }
        let mut nodes = self.0.nodes.iter().enumerate();
        nodes.try_for_each(|(position, node)| writeln!(f, "  style n{position} fill:{},color:#000", node.kind.fill()))
    }
}

impl Mermaid<'_> {
    fn group(&self, f: &mut Formatter<'_>, position: usize, indent: &str) -> fmt::Result {
        let group = &self.0.groups[position];
        let inner = format!("{indent}  ");
        writeln!(f, "{indent}subgraph g{position} [{}]", quoted(&[group.caption(&group.name)]))?;
        self.nodes(f, Some(position), &inner)?;
        self.0.groups_in(position).try_for_each(|group| self.group(f, group, &inner))?;
        writeln!(f, "{indent}end")
    }

    fn nodes(&self, f: &mut Formatter<'_>, group: Option<usize>, indent: &str) -> fmt::Result {
        for (position, node) in self.0.nodes_in(group) {
            let (open, close) = match node.kind {
                NodeKind::State => ("[(", ")]"),
                NodeKind::System => ("[[", "]]"),
                NodeKind::End => ("((", "))"),
                _ => ("(", ")"),
            };
            writeln!(f, "{indent}n{position}{open}{}{close}", quoted(&node.lines(&node.name)))?;
        }
        Ok(())
    }
}

/// Mermaid finds HTML, Markdown, icons and its own directives in a text. So only what is known to be harmless stays as
/// it is. It refuses an empty text.
fn quoted(lines: &[String]) -> String {
    let escaped = |it: char| match it.is_alphanumeric() || " ,./-()→".contains(it) {
        true => it.to_string(),
        false => format!("#{};", u32::from(it)),
    };
    let text = Vec::from_iter(lines.iter().map(|line| String::from_iter(line.chars().map(escaped)))).join("<br>");
    format!("\"{}\"", if text.is_empty() { " " } else { &text })
}
