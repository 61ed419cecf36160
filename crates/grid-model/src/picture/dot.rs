//! A drawing in Graphviz's language.

use std::fmt::{self, Display, Formatter};

use super::drawing::{Drawing, NodeKind, TOP};

pub(super) struct Dot<'a>(pub(super) &'a Drawing);

impl Display for Dot<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "digraph {{")?;
        writeln!(f, "  graph [fontname=Helvetica, labeljust=l, color=gray]")?;
        writeln!(f, "  node [fontname=Helvetica, fontsize=11, style=filled]")?;
        writeln!(f, "  edge [fontname=Helvetica, fontsize=10]")?;
        self.nodes(f, None, "  ")?;
        self.group(f, TOP, "  ")?;
        for edge in &self.0.edges {
            let style = if edge.is_dashed() { ", style=dashed" } else { "" };
            writeln!(f, "  n{} -> n{} [label={}{style}]", edge.from, edge.to, quoted(&[edge.caption()]))?;
        }
        writeln!(f, "}}")
    }
}

impl Dot<'_> {
    fn group(&self, f: &mut Formatter<'_>, position: usize, indent: &str) -> fmt::Result {
        let group = &self.0.groups[position];
        let inner = format!("{indent}  ");
        writeln!(f, "{indent}subgraph cluster_{position} {{")?;
        writeln!(f, "{inner}label={}", quoted(&[group.caption(&group.name)]))?;
        self.nodes(f, Some(position), &inner)?;
        self.0.groups_in(position).try_for_each(|group| self.group(f, group, &inner))?;
        writeln!(f, "{indent}}}")
    }

    fn nodes(&self, f: &mut Formatter<'_>, group: Option<usize>, indent: &str) -> fmt::Result {
        for (position, node) in self.0.nodes_in(group) {
            let shape = match node.kind {
                NodeKind::State => "cylinder",
                NodeKind::System => "box3d",
                NodeKind::End => "point",
                _ => "box, style=\"filled,rounded\"",
            };
            let label = quoted(&node.lines(&node.name));
            let fill = node.kind.fill();
            writeln!(f, "{indent}n{position} [label={label}, fillcolor=\"{fill}\", shape={shape}]")?;
        }
        Ok(())
    }
}

/// Graphviz reads HTML's entities even in plain labels, so `&` is escaped too.
fn quoted(lines: &[String]) -> String {
    let escaped = |line: &String| line.replace('\\', r"\\").replace('"', "\\\"").replace('&', "&amp;");
    format!("\"{}\"", Vec::from_iter(lines.iter().map(escaped)).join(r"\n"))
}
