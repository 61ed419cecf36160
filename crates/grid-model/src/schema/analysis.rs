//! Questions about the shape of a system. The answers say what the links allow, whatever their closures do.

use std::collections::BTreeSet;

use super::{Link, LinkKind, Schema};

impl Link {
    /// Where the signals of its nested run stop. Other kinds of links have no stops.
    pub fn stops(&self) -> &[usize] {
        if let LinkKind::Nested { stops } = &self.kind { stops } else { &[] }
    }
}

impl Schema {
    /// The contacts that a link out of this one leads to.
    pub fn successors_of(&self, contact: usize) -> BTreeSet<usize> {
        self.links.iter().filter(|link| link.from == contact).flat_map(|link| &link.to).copied().collect()
    }

    /// The contacts from which a link leads to this one.
    pub fn predecessors_of(&self, contact: usize) -> BTreeSet<usize> {
        self.links.iter().filter(|link| link.to.contains(&contact)).map(|link| link.from).collect()
    }

    /// Whether `system` is `outer`, or lies in it at any depth.
    pub fn is_within(&self, system: usize, outer: usize) -> bool {
        self.outwards(system).any(|it| it == outer)
    }

    /// The systems in this one at any depth, each before those in it.
    pub fn systems_within(&self, outer: usize) -> impl Iterator<Item = usize> {
        (outer + 1..self.systems.len()).filter(move |system| self.is_within(*system, outer))
    }

    /// The fewest ticks from a signal on `from` to one on `to`, counted by the system that [reads](Self::reader)
    /// `from`.
    ///
    /// An inner system or a nested run takes one tick, however long the way through it is. The contacts on that way
    /// have no tick of their own out here. So the answer for them is `None`, as for those that no way leads to.
    ///
    /// ```
    /// let system = quorate_grid::Builder::new("late");
    /// system.input::<u32>("in").delay().delay().to(system.output("out"));
    /// let system = system.build()?;
    ///
    /// let schema = system.schema();
    /// let [input, output] = ["/in", "/out"].map(|path| schema.contact(path).unwrap());
    /// assert_eq!(schema.distance(input, output), Some(3));
    /// assert_eq!(schema.distance(output, input), None);
    /// # Ok::<(), quorate_grid::Faults>(())
    /// ```
    pub fn distance(&self, from: usize, to: usize) -> Option<usize> {
        let Some(system) = self.reader(from) else { return (from == to).then_some(0) };
        let mut links = vec![Vec::new(); self.contacts.len()];
        self.links.iter().for_each(|link| links[link.from].push(link));
        let walk = Walk { schema: self, links };
        let mut seen = BTreeSet::from([from]);
        let mut now = vec![from];
        let mut ticks = 0;
        while !now.is_empty() && !now.contains(&to) {
            now = now.iter().flat_map(|contact| walk.tick(system, *contact)).filter(|it| seen.insert(*it)).collect();
            ticks += 1;
        }
        now.contains(&to).then_some(ticks)
    }
}

struct Walk<'a> {
    schema: &'a Schema,
    /// For each contact, the links out of it.
    links: Vec<Vec<&'a Link>>,
}

impl Walk<'_> {
    /// Where a signal on this contact can be in the next tick of `system`.
    fn tick(&self, system: usize, contact: usize) -> Vec<usize> {
        let follow = |link: &&Link| match &link.kind {
            LinkKind::Nested { stops } => self.ends(system, &link.to, stops),
            _ => link.to.clone(),
        };
        match self.schema.reader(contact) {
            Some(reader) if reader == system => self.links[contact].iter().flat_map(follow).collect(),
            Some(inner) if self.schema.is_within(inner, system) => self.ends(inner, &[contact], &[]),
            _ => Vec::new(),
        }
    }

    /// Where the signals of a run in `system` can stop or leave it.
    fn ends(&self, system: usize, starts: &[usize], stops: &[usize]) -> Vec<usize> {
        let mut seen = BTreeSet::new();
        let mut ends = Vec::new();
        // A run that is nested in this one has its own stops, and passes ours.
        let mut ahead: Vec<_> = starts.iter().map(|start| (*start, None::<&[usize]>)).collect();
        while let Some((contact, deeper)) = ahead.pop() {
            let deeper = deeper.filter(|stops| !stops.contains(&contact));
            if !seen.insert((contact, deeper)) {
                continue;
            }
            let stays = self.schema.reader(contact).is_some_and(|reader| self.schema.is_within(reader, system));
            if !stays || deeper.is_none() && stops.contains(&contact) {
                ends.push(contact);
                continue;
            }
            for link in &self.links[contact] {
                let is_nested = link.system == system && matches!(link.kind, LinkKind::Nested { .. });
                let deeper = deeper.or(is_nested.then(|| link.stops()));
                ahead.extend(link.to.iter().map(|to| (*to, deeper)));
            }
        }
        ends
    }
}
