//! The rules, at the edges that real agents reach only by chance. `testing/acceptance/doctor` causes each finding.

mod cluster;
mod fleet;
mod manual;
mod remedies;
mod rules;
