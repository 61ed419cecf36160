//! Places boxes in rows from the top down, and routes arrows between them.
//!
//! Boxes are in the even rows. An arrow has a cell of its own in each row that it passes, and bends only between rows.
//! So nothing overlaps, though arrows can cross. The first cell of an arrow also holds its label.
//!
//! `layout-rs` 0.1.3 was tried first. It panics on some graphs, and takes too long for 50 boxes with many cycles.

/// How often the rows are sorted downwards and upwards again. More rounds rarely change a picture.
const ROUNDS: usize = 4;
/// Between the cells of a row, and between rows.
const GAP: i64 = 24;

/// A place or a size, in pixels.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Point {
    pub(super) x: i64,
    pub(super) y: i64,
}

pub(super) struct Arrow {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) label: Point,
}

pub(super) struct Route {
    /// From the tail to the head.
    pub(super) points: Vec<Point>,
    /// The middle of the label's left side.
    pub(super) label: Point,
}

/// It begins at the origin.
pub(super) struct Layout {
    pub(super) size: Point,
    pub(super) centres: Vec<Point>,
    pub(super) routes: Vec<Route>,
}

#[derive(Default)]
struct Cell {
    row: usize,
    x: i64,
    /// How far it reaches from `x`.
    left: i64,
    right: i64,
    height: i64,
    above: Vec<usize>,
    below: Vec<usize>,
}

/// Of the arrows of a cycle, the last in the list points upwards.
pub(super) fn lay_out(boxes: &[Point], arrows: &[Arrow]) -> Layout {
    let downwards = downwards(boxes.len(), arrows);
    let cell = |(size, row): (&Point, usize)| Cell {
        row,
        left: size.x / 2,
        right: size.x / 2,
        height: size.y,
        ..Cell::default()
    };
    let mut cells: Vec<_> = boxes.iter().zip(rows_of(boxes.len(), &downwards)).map(cell).collect();
    let chains: Vec<_> = downwards.iter().zip(arrows).map(|(ends, it)| chain(&mut cells, *ends, it.label)).collect();
    let mut rows = vec![Vec::new(); cells.iter().map(|cell| cell.row + 1).max().unwrap_or(0)];
    cells.iter().enumerate().for_each(|(position, cell)| rows[cell.row].push(position));
    for _ in 0..ROUNDS {
        rows.iter_mut().for_each(|row| arrange(&mut cells, row, |cell| &cell.above));
        rows.iter_mut().rev().for_each(|row| arrange(&mut cells, row, |cell| &cell.below));
    }
    rows.iter_mut().for_each(|row| arrange(&mut cells, row, |cell| &cell.above));

    let left = cells.iter().map(|cell| cell.x - cell.left).min().unwrap_or(0);
    cells.iter_mut().for_each(|cell| cell.x -= left);
    let mut spans = Vec::new();
    let mut top = 0;
    for row in &rows {
        let bottom = top + row.iter().map(|cell| cells[*cell].height).max().unwrap_or(0);
        spans.push((top, bottom));
        top = bottom + GAP;
    }
    let placed = Placed { cells, spans };
    Layout {
        size: Point {
            x: placed.cells.iter().map(|cell| cell.x + cell.right).max().unwrap_or(0),
            y: (top - GAP).max(0),
        },
        centres: (0..boxes.len()).map(|cell| placed.centre(cell)).collect(),
        routes: chains.iter().zip(arrows).map(|(chain, arrow)| placed.route(chain, arrow)).collect(),
    }
}

/// The upper and the lower end of each arrow.
fn downwards(boxes: usize, arrows: &[Arrow]) -> Vec<(usize, usize)> {
    let mut below = vec![Vec::new(); boxes];
    let turn = |arrow: &Arrow| {
        let mut is_below = vec![false; boxes];
        let mut ahead = vec![arrow.to];
        while let Some(next) = ahead.pop() {
            if !std::mem::replace(&mut is_below[next], true) {
                ahead.extend(&below[next]);
            }
        }
        let (upper, lower) = if is_below[arrow.from] { (arrow.to, arrow.from) } else { (arrow.from, arrow.to) };
        below[upper].push(lower);
        (upper, lower)
    };
    arrows.iter().map(turn).collect()
}

/// Each box is as high up as it can be. One that has nothing above it stays close to what is below it.
fn rows_of(boxes: usize, arrows: &[(usize, usize)]) -> Vec<usize> {
    let mut rows = vec![0; boxes];
    let arrows = arrows.iter().filter(|(upper, lower)| upper != lower);
    let mut has_moved = true;
    while std::mem::take(&mut has_moved) {
        for &(upper, lower) in arrows.clone() {
            has_moved |= rows[lower] < rows[upper] + 2;
            rows[lower] = rows[lower].max(rows[upper] + 2);
        }
    }
    let lowest = |source| arrows.clone().filter(|it| it.0 == source).map(|it| rows[it.1] - 2).min().unwrap_or(0);
    (0..boxes).map(|position| if rows[position] == 0 { lowest(position) } else { rows[position] }).collect()
}

/// Adds the cells of an arrow. Returns them between its two ends.
fn chain(cells: &mut Vec<Cell>, (upper, lower): (usize, usize), label: Point) -> Vec<usize> {
    let row = cells[upper].row + 1;
    let first = cells.len();
    // A loop turns round in its cell, and needs room for the way back.
    cells.push(Cell {
        row,
        left: if upper == lower { GAP } else { 0 },
        right: label.x,
        height: label.y,
        ..Cell::default()
    });
    let further = row + 1..cells[lower].row;
    cells.extend(further.map(|row| Cell { row, ..Cell::default() }));
    let chain = Vec::from_iter([upper].into_iter().chain(first..cells.len()).chain([lower]));
    for pair in chain.windows(2).take(if upper == lower { 1 } else { usize::MAX }) {
        cells[pair[0]].below.push(pair[1]);
        cells[pair[1]].above.push(pair[0]);
    }
    chain
}

/// Moves each cell of a row towards the middle of its neighbours.
fn arrange(cells: &mut [Cell], row: &mut [usize], neighbours: fn(&Cell) -> &[usize]) {
    for &cell in &*row {
        let neighbours = neighbours(&cells[cell]);
        let sum: i64 = neighbours.iter().map(|it| cells[*it].x).sum();
        cells[cell].x = sum.checked_div(neighbours.len() as i64).unwrap_or(cells[cell].x);
    }
    row.sort_by_key(|cell| cells[*cell].x);
    // Cells can make room by pushing to the right or to the left. The mean of the two has room too.
    let mut pushed_right: Vec<_> = row.iter().map(|cell| cells[*cell].x).collect();
    let mut pushed_left = pushed_right.clone();
    let distance = |at: usize| cells[row[at - 1]].right + GAP + cells[row[at]].left;
    (1..row.len()).for_each(|at| pushed_right[at] = pushed_right[at].max(pushed_right[at - 1] + distance(at)));
    (1..row.len()).rev().for_each(|at| pushed_left[at - 1] = pushed_left[at - 1].min(pushed_left[at] - distance(at)));
    row.iter().enumerate().for_each(|(at, cell)| cells[*cell].x = (pushed_left[at] + pushed_right[at]).div_euclid(2));
}

struct Placed {
    cells: Vec<Cell>,
    /// The top and the bottom of each row.
    spans: Vec<(i64, i64)>,
}

impl Placed {
    fn centre(&self, cell: usize) -> Point {
        let (top, bottom) = self.spans[self.cells[cell].row];
        Point { x: self.cells[cell].x, y: (top + bottom) / 2 }
    }

    /// The way from a box to the edge of its row, towards a cell in the row above or below.
    fn exit(&self, from: usize, towards: usize) -> [Point; 2] {
        let Point { x, y } = self.centre(from);
        let from = &self.cells[from];
        let towards = &self.cells[towards];
        let reach = (from.left - GAP / 2).max(0);
        let (top, bottom) = self.spans[from.row];
        let x = x + ((towards.x - x) / 3).clamp(-reach, reach);
        let heights = if towards.row > from.row { [y + from.height / 2, bottom] } else { [y - from.height / 2, top] };
        heights.map(|y| Point { x, y })
    }

    fn route(&self, chain: &[usize], arrow: &Arrow) -> Route {
        let last = chain.len() - 1;
        let label = self.centre(chain[1]);
        let mut points = self.exit(chain[0], chain[1]).to_vec();
        if arrow.from == arrow.to {
            points.push(label);
            let back = Vec::from_iter(points.iter().rev().map(|it| Point { x: it.x - GAP / 2, ..*it }));
            points.extend(back);
        } else {
            for Cell { x, row, .. } in chain[1..last].iter().map(|cell| &self.cells[*cell]) {
                points.extend(<[i64; 2]>::from(self.spans[*row]).map(|y| Point { x: *x, y }));
            }
            points.extend(self.exit(chain[last], chain[last - 1]).into_iter().rev());
        }
        points.dedup();
        if chain[0] != arrow.from {
            points.reverse();
        }
        Route { points, label }
    }
}
