//! All tests of the grid, in one program so that they are linked once.

mod parallel;
mod random;
mod regressions;
