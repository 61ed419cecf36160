//! A drawing as an image.

use std::fmt::{self, Display, Formatter};

use super::drawing::{Drawing, Edge, Node, NodeKind, TOP};
use super::layout::{Arrow, Point, Route, lay_out};

/// How many nodes and edges an image may have together. Its size, and the time for it, can grow with their square.
pub(super) const SIZE_MAX: usize = 1_000;

const LINE_HEIGHT: i64 = 15;
/// Around the text of a box, and around the image.
const MARGIN: i64 = 8;

const HEAD: &str = r##"<defs><marker id="head" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="7" markerHeight="7"
 orient="auto"><path d="M0 0L8 4L0 8z" fill="#555"/></marker></defs>"##;

pub(super) struct Svg<'a>(pub(super) &'a Drawing);

impl Display for Svg<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Drawing { nodes, edges, .. } = self.0;
        let sizes: Vec<_> = nodes.iter().map(|node| self.size(node)).collect();
        // Delays come after other links, so that they are the ones that point upwards.
        let mut edges = Vec::from_iter(edges);
        edges.sort_by_key(|edge| edge.kind);
        let layout = lay_out(&sizes, &Vec::from_iter(edges.iter().copied().map(arrow_of)));
        self.begin(f, layout.size)?;
        edges.iter().zip(&layout.routes).try_for_each(|(edge, route)| arrow(f, edge, route))?;
        for ((node, size), centre) in nodes.iter().zip(sizes).zip(layout.centres) {
            rectangle(f, node.kind, centre, size)?;
            text(f, centre, &self.lines(node), r#" text-anchor="middle""#)?;
        }
        writeln!(f, "</svg>")
    }
}

impl Svg<'_> {
    /// Writes the frame of the image, and the list of open systems above the origin.
    fn begin(&self, f: &mut Formatter<'_>, content: Point) -> fmt::Result {
        let groups = self.0.groups.iter();
        let captions =
            groups.map(|it| it.caption(if it.parent.is_some() { self.relative(&it.path) } else { &it.name }));
        let captions = Vec::from_iter(captions);
        let heading = size_of(&captions);
        let x = -MARGIN;
        let y = -heading.y - 2 * MARGIN;
        let width = heading.x.max(content.x) + 2 * MARGIN;
        let height = content.y + MARGIN - y;
        let size = format!(r#"width="{width}" height="{height}""#);
        write!(f, r#"<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="{x} {y} {width} {height}""#)?;
        writeln!(f, r#" font-family="monospace" font-size="12">"#)?;
        writeln!(f, "{HEAD}\n<rect x=\"{x}\" y=\"{y}\" {size} fill=\"white\"/>")?;
        text(f, Point { x: 0, y: y / 2 }, &captions, r#" font-weight="bold""#)
    }

    /// There are no frames, so a name has to say which system it belongs to.
    fn relative<'a>(&self, path: &'a str) -> &'a str {
        path.strip_prefix(&self.0.groups[TOP].path).unwrap_or(path).trim_start_matches('/')
    }

    fn lines(&self, node: &Node) -> Vec<String> {
        node.lines(if node.group.is_some() { self.relative(&node.path) } else { &node.path })
    }

    fn size(&self, node: &Node) -> Point {
        let Point { x, y } = size_of(&self.lines(node));
        if node.kind == NodeKind::End {
            Point { x: MARGIN, y: MARGIN }
        } else {
            Point { x: x + 2 * MARGIN, y: y + MARGIN }
        }
    }
}

/// The font has a fixed width, so a text can be measured without it: at size 12, two columns fit into 15 pixels.
fn size_of(lines: &[String]) -> Point {
    // From U+1100 on, many characters take two columns.
    let columns = |line: &String| line.chars().map(|it| if it < '\u{1100}' { 1 } else { 2 }).sum::<i64>();
    Point { x: lines.iter().map(columns).max().unwrap_or(0) * 15 / 2, y: lines.len() as i64 * LINE_HEIGHT }
}

fn arrow_of(edge: &Edge) -> Arrow {
    Arrow { from: edge.from, to: edge.to, label: size_of(&[edge.caption()]) }
}

fn rectangle(f: &mut Formatter<'_>, kind: NodeKind, centre: Point, size: Point) -> fmt::Result {
    let (radius, stroke) = match kind {
        NodeKind::State => (0, 1),
        NodeKind::System => (0, 3),
        _ => (8, 1),
    };
    let x = centre.x - size.x / 2;
    let y = centre.y - size.y / 2;
    let fill = kind.fill();
    write!(f, r#"<rect x="{x}" y="{y}" width="{}" height="{}""#, size.x, size.y)?;
    writeln!(f, r##" rx="{radius}" fill="{fill}" stroke="#555" stroke-width="{stroke}"/>"##)
}

fn arrow(f: &mut Formatter<'_>, edge: &Edge, Route { points, label }: &Route) -> fmt::Result {
    write!(f, r#"<path d="M{},{}"#, points[0].x, points[0].y)?;
    for (from, Point { x, y }) in points.iter().zip(&points[1..]) {
        let middle = (from.y + y) / 2;
        if from.x == *x { write!(f, " V{y}") } else { write!(f, " C{},{middle} {x},{middle} {x},{y}", from.x) }?;
    }
    let dashes = if edge.is_dashed() { r#" stroke-dasharray="4""# } else { "" };
    writeln!(f, r##"" fill="none" stroke="#555" marker-end="url(#head)"{dashes}/>"##)?;
    text(f, Point { x: label.x + MARGIN / 2, ..*label }, &[edge.caption()], r##" fill="#234a91""##)
}

/// Centres the lines on the height of `at`.
fn text(f: &mut Formatter<'_>, at: Point, lines: &[String], attributes: &str) -> fmt::Result {
    // The baseline is at three quarters of a line.
    let first = at.y + (3 - 2 * lines.len() as i64) * LINE_HEIGHT / 4;
    for (position, line) in (0..).zip(lines).filter(|(_, line)| !line.is_empty()) {
        let line = line.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        writeln!(f, r#"<text x="{}" y="{}"{attributes}>{line}</text>"#, at.x, first + position * LINE_HEIGHT)?;
    }
    Ok(())
}
