//! Blocking queries on a server: `table` has the parked queries and their waiters, and `driver` the task that follows
//! each query. `lost_leader` ends the waits on a server whose state has stopped changing.

mod driver;
mod lost_leader;
mod table;
mod unchanged;

pub(super) use self::driver::join;
pub(crate) use self::lost_leader::end_waits_when_lost;
pub(super) use self::lost_leader::while_fresh;
pub(crate) use self::table::Parked;
pub use self::table::WaitPermit;
pub(super) use self::table::{Ended, Joined};
