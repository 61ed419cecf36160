//! Pictures of a system as DOT, Mermaid, SVG or JSON, with live [`Counters`] if you have some.
//!
//! A picture needs only a [`Schema`], so a program can draw a system whose code it does not have.
//!
//! ```
//! use quorate_grid::picture::{Counters, Picture};
//! use quorate_grid::{Builder, Runner};
//!
//! let system = Builder::new("lengths");
//! let lines = system.input::<&str>("lines");
//! lines.map(str::len).to(system.output("lengths"));
//! let (lines, system) = (lines.port(), system.build()?);
//! let mut runner = Runner::new(&system);
//! runner.send(lines, "hello");
//!
//! let counters = Counters::new(system.schema(), runner.counts());
//! let picture = Picture::new(system.schema(), "/", 1)?.with_counters(&counters);
//! assert!(picture.dot().contains(r"lines\n&amp;str\n1 signal"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Inputs are green, outputs blue, contacts for errors red, and states yellow. A link is an arrow with its label.
//! Dashed arrows are delays, the ways of errors, the states that links use, and the stops of nested runs.

mod counters;
mod dot;
mod drawing;
mod gauges;
mod lag;
mod layout;
mod mermaid;
mod prometheus;
mod sketch;
mod svg;

pub use self::counters::{ContactCounters, Counters, SystemCounters};
use self::drawing::Drawing;
pub use self::gauges::{Gauges, Watermark};
pub use self::lag::Lag;
use crate::schema::{Invalid, Schema};

/// How many levels of inner systems a picture can open. The writers recurse once for each.
const DEPTH_MAX: usize = 64;

/// One system, ready to be written in any format. Equal schemas and counters give equal texts.
#[derive(Clone, Debug)]
pub struct Picture(Drawing);

/// Why there is no picture.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PictureError {
    /// The schema was changed by hand, and is not valid.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// No system has this path.
    #[error("there is no system {0}")]
    NoSuchSystem(String),
    /// The picture has too many boxes and arrows for [`Picture::svg`].
    #[error("the picture has {size} boxes and arrows, and SVG takes {size_max}; choose a smaller depth, or DOT")]
    TooLarge {
        /// How many it has.
        size: usize,
        /// How many it may have.
        size_max: usize,
    },
}

impl Picture {
    /// Draws the system at `path`, and opens `depth` levels of the systems in it, at most 64. Each deeper system is one
    /// box. A state or a contact for errors that lies outside is drawn too, if the system uses it.
    ///
    /// # Errors
    /// If there is no such system, or the schema is not [valid](Schema::validate).
    pub fn new(schema: &Schema, path: &str, depth: usize) -> Result<Self, PictureError> {
        schema.validate()?;
        let top = schema.system(path).ok_or_else(|| PictureError::NoSuchSystem(path.to_owned()))?;
        Ok(Self(sketch::draw(schema, top, depth.min(DEPTH_MAX))))
    }

    /// Shows these counters in place of any earlier ones. The box of a closed system has the errors of all systems in
    /// it.
    #[must_use]
    pub fn with_counters(mut self, counters: &Counters) -> Self {
        self.0.count(counters);
        self
    }

    /// The picture for Graphviz. Each open system has a frame.
    pub fn dot(&self) -> String {
        dot::Dot(&self.0).to_string()
    }

    /// The picture as a Mermaid flowchart, which many Markdown viewers draw. Each open system has a frame.
    pub fn mermaid(&self) -> String {
        mermaid::Mermaid(&self.0).to_string()
    }

    /// The picture as an image. It has no frames: names are paths from the drawn system, and the open systems are
    /// listed at the top.
    ///
    /// # Errors
    /// If it has more than 1,000 boxes and arrows.
    pub fn svg(&self) -> Result<String, PictureError> {
        let size = self.0.nodes.len() + self.0.edges.len();
        let size_max = svg::SIZE_MAX;
        if size > size_max { Err(PictureError::TooLarge { size, size_max }) } else { Ok(svg::Svg(&self.0).to_string()) }
    }

    /// The picture for programs: an object with three lists, whose items refer to each other by position.
    ///
    /// | list | fields |
    /// |---|---|
    /// | `groups`: the open systems, the drawn one first | `path`, `name`, `parent`, [`counters`](SystemCounters) |
    /// | `nodes` | `kind`, `path`, `name`, `group`, `type_name`, [`signals`](ContactCounters), `counters`, `hides` |
    /// | `edges` | `kind`, `from`, `to`, `label`, `from_port`, `to_port` |
    ///
    /// A node is an `input`, `output`, `contact`, `errors`, `state`, closed `system`, or the `end` of a link that makes
    /// no signals. `hides` has the paths of the systems in a closed one, and ports are the names of its contacts. An
    /// edge is a `link`, `delay`, `error`, `state` or `stop`. Fields that don't apply are left out.
    pub fn json(&self) -> String {
        serde_json::to_string_pretty(&self.0).expect("a drawing is plain data") + "\n"
    }
}
