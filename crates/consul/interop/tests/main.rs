//! All tests of this crate from outside. `testing/sim` has those of a migration.

mod pools;
#[path = "../../../server/node/tests/cluster/world.rs"]
#[allow(dead_code, reason = "the node's tests use the rest")]
mod world;

use self::pools::start_node;
