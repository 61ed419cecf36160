//! The types of routers, splitters, resolvers, defaults, intentions, gateways, proxies and discovery chains.
//!
//! Each struct is declared once, with `record!`. The declaration also gives the table by which its JSON is decoded,
//! checked, shown and archived.
//!
//! Reading never fails, because what an earlier release or Consul has stored must open. A value that a write would be
//! refused for reads as the safe choice: a protocol as TCP, a gateway's mode as `none`, an action as a denial, and
//! anything else as not set. The stored text stays as it is.

mod chain;
mod defaults;
mod gateways;
mod intentions;
mod matching;
pub(crate) mod names;
mod proxy;
mod record;
mod routing;
mod values;
mod words;

pub use self::chain::*;
pub use self::defaults::*;
pub use self::gateways::*;
pub use self::intentions::*;
pub(crate) use self::matching::Tested;
pub use self::matching::{Comparison, HeaderMatch, HttpMatch, PermissionHeader, PermissionMatch, QueryMatch, Test};
pub use self::proxy::*;
pub use self::record::View;
pub(crate) use self::record::{Typed, go_duration, object, record, show};
pub use self::routing::*;
pub use self::values::*;
pub use self::words::*;
