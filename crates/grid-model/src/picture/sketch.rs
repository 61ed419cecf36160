//! Decides what a picture shows of a schema.

use std::collections::{BTreeMap, BTreeSet};

use super::drawing::{Drawing, Edge, EdgeKind, Group, Node, NodeKind};
use crate::schema::{Link, LinkKind, ROOT, Role, Schema, UNHANDLED};

/// How a system is shown.
#[derive(Clone, Copy)]
enum Appearance {
    Outside,
    Open {
        group: usize,
        depth: usize,
    },
    /// As this node, or hidden in it.
    Closed(usize),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Item {
    Contact(usize),
    State(usize),
}

/// A node, and the name of the contact if the node is a closed system.
type End = (usize, Option<String>);

struct Sketch<'a> {
    schema: &'a Schema,
    drawing: Drawing,
    /// One for each system.
    appearances: Vec<Appearance>,
    nodes: BTreeMap<Item, usize>,
    /// The edges that stand for links in closed systems. Many such links can look the same from outside.
    merged: BTreeSet<Edge>,
}

/// The schema must be valid.
pub(super) fn draw(schema: &Schema, top: usize, depth_max: usize) -> Drawing {
    let (drawing, appearances, nodes, merged) = Default::default();
    let mut sketch = Sketch { schema, drawing, appearances, nodes, merged };
    for system in 0..schema.systems.len() {
        let appearance = sketch.place(system, top, depth_max);
        sketch.appearances.push(appearance);
    }
    // The output for unhandled errors is in every schema, so it is drawn only if a link leads there.
    let contacts =
        schema.contacts.iter().enumerate().skip(UNHANDLED + 1).map(|(at, it)| (Item::Contact(at), it.system));
    let states = schema.states.iter().enumerate().map(|(at, it)| (Item::State(at), it.system));
    for (item, system) in contacts.chain(states) {
        if matches!(sketch.appearances[system], Appearance::Open { .. }) {
            sketch.end(item);
        }
    }
    for link in &schema.links {
        match sketch.appearances[link.system] {
            Appearance::Outside => {}
            Appearance::Open { group, .. } => sketch.open_link(link, group),
            Appearance::Closed(node) => sketch.hidden_link(link, node),
        }
    }
    sketch.drawing
}

impl Sketch<'_> {
    /// The systems before this one have their appearances.
    fn place(&mut self, position: usize, top: usize, depth_max: usize) -> Appearance {
        let system = &self.schema.systems[position];
        let path = system.path.clone();
        let name = last_name(&system.path);
        let (name, parent, depth) = match system.parent.map_or(Appearance::Outside, |parent| self.appearances[parent]) {
            _ if position == top => (if top == ROOT { self.schema.name.clone() } else { path.clone() }, None, 0),
            Appearance::Outside => return Appearance::Outside,
            Appearance::Open { group, depth } if depth < depth_max => (name, Some(group), depth + 1),
            Appearance::Open { group, .. } => {
                return Appearance::Closed(self.add(Node { path, name, ..blank(NodeKind::System, Some(group)) }));
            }
            Appearance::Closed(node) => {
                self.drawing.nodes[node].hides.push(path);
                return Appearance::Closed(node);
            }
        };
        self.drawing.groups.push(Group { path, name, parent, counters: None });
        Appearance::Open { group: self.drawing.groups.len() - 1, depth }
    }

    fn add(&mut self, node: Node) -> usize {
        self.drawing.nodes.push(node);
        self.drawing.nodes.len() - 1
    }

    /// Where an edge to or from this item ends. Its node is made when it is first asked for.
    fn end(&mut self, item: Item) -> End {
        let (kind, path, system, type_name) = match item {
            Item::Contact(position) => {
                let contact = &self.schema.contacts[position];
                let kind = if position == UNHANDLED { NodeKind::Errors } else { kind_of(contact.role) };
                (kind, &contact.path, contact.system, &contact.type_name)
            }
            Item::State(position) => {
                let state = &self.schema.states[position];
                (NodeKind::State, &state.path, state.system, &state.type_name)
            }
        };
        let (name, group) = match self.appearances[system] {
            Appearance::Closed(node) => return (node, Some(last_name(path))),
            Appearance::Open { group, .. } => (last_name(path), Some(group)),
            Appearance::Outside => (path.clone(), None),
        };
        if !self.nodes.contains_key(&item) {
            let node =
                self.add(Node { path: path.clone(), name, type_name: Some(type_name.clone()), ..blank(kind, group) });
            self.nodes.insert(item, node);
        }
        (self.nodes[&item], None)
    }

    fn open_link(&mut self, link: &Link, group: usize) {
        let from = self.end(Item::Contact(link.from));
        let state = link.state.map(|it| self.end(Item::State(it)));
        if link.to.is_empty() {
            let to = state.unwrap_or_else(|| (self.add(blank(NodeKind::End, Some(group))), None));
            self.drawing.edges.push(edge(EdgeKind::Link, from, to, &link.label));
            return;
        }
        for (side, target) in link.to.iter().enumerate() {
            let (kind, label) = side_of(link, side);
            let to = self.end(Item::Contact(*target));
            self.drawing.edges.push(edge(kind, from.clone(), to.clone(), &label));
            self.drawing.edges.extend(state.clone().map(|state| edge(EdgeKind::State, state, to, "")));
        }
        for stop in link.stops() {
            let to = self.end(Item::Contact(*stop));
            self.drawing.edges.push(edge(EdgeKind::Stop, from.clone(), to, "stops at"));
        }
    }

    /// Only errors and shared states reach out of a closed system without passing its boundary.
    fn hidden_link(&mut self, link: &Link, node: usize) {
        let errors =
            link.to.iter().map(|to| edge(EdgeKind::Error, (node, None), self.end(Item::Contact(*to)), "error"));
        let mut edges: Vec<_> = errors.collect();
        edges.extend(link.state.map(|state| edge(EdgeKind::State, self.end(Item::State(state)), (node, None), "")));
        self.drawing.edges.extend(edges.into_iter().filter(|it| it.from != it.to && self.merged.insert(it.clone())));
    }
}

/// The look of the edge to one of a link's targets.
fn side_of(link: &Link, side: usize) -> (EdgeKind, String) {
    let label = &link.label;
    match link.kind {
        LinkKind::Try if side > 0 => (EdgeKind::Error, "error".into()),
        LinkKind::Switch { has_otherwise: true } if side + 1 == link.to.len() => {
            (EdgeKind::Link, format!("{label}: otherwise"))
        }
        LinkKind::Switch { .. } => (EdgeKind::Link, format!("{label}: {}", side + 1)),
        LinkKind::Delay => (EdgeKind::Delay, label.clone()),
        _ => (EdgeKind::Link, label.clone()),
    }
}

fn kind_of(role: Role) -> NodeKind {
    match role {
        Role::Input => NodeKind::Input,
        Role::Output => NodeKind::Output,
        Role::Internal => NodeKind::Contact,
        Role::Errors => NodeKind::Errors,
    }
}

fn edge(kind: EdgeKind, (from, from_port): End, (to, to_port): End, label: &str) -> Edge {
    Edge { kind, from, to, label: label.to_owned(), from_port, to_port }
}

fn blank(kind: NodeKind, group: Option<usize>) -> Node {
    let (path, name, hides) = Default::default();
    Node { kind, path, name, group, type_name: None, signals: None, counters: None, hides }
}

fn last_name(path: &str) -> String {
    path.rsplit_once('/').map_or(path, |(_, name)| name).to_owned()
}
