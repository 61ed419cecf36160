//! The tests of the grid, in one program so that they are linked once.

mod actors;
mod analysis;
mod bursts;
mod changes;
mod descriptors;
mod event_time;
mod feeders;
mod files;
mod flow;
mod hosts;
mod machines;
mod model;
mod moves;
mod operating;
mod parallel;
mod partitions;
mod pictures;
mod pipelines;
mod random;
mod random_hosts;
mod recovery;
mod regressions;
mod stalls;
mod store;
mod values;
mod waves;
