//! How a system is spread over hosts, as plain data. Needs the feature `deployment`, which `hosts` includes.
//!
//! All of this needs only a [`Schema`](crate::schema::Schema), so a tool can check and plan a deployment whose code it
//! does not have. A [`Descriptor`](crate::Descriptor) says which host runs which subsystem. A [`Plan`] says what a new one, or a new
//! [build](BuildId), would change.
//!
//! In a Quorate cluster, the descriptor and each host's [`Status`] are under the [`Keys`] of the deployment, and add up
//! to an [`Overview`].

mod builds;
mod change;
pub(crate) mod descriptor;
mod discards;
mod fit;
mod keys;
mod layout;
mod overview;
mod plan;
mod policy;
mod status;
mod subsystems;
mod text;
mod trouble;

pub use self::builds::{BuildId, NotABuildId};
#[doc(hidden)]
pub use self::builds::{first_difference, obstacles, shape};
pub use self::change::stored_schema;
#[doc(hidden)]
pub use self::descriptor::instance_name;
pub use self::descriptor::{INSTANCES_MAX, OnDeath, Place, Spread, subsystem_of};
pub use self::keys::Keys;
pub use self::overview::Overview;
pub use self::plan::{Plan, PlanError, Rollout, StateChange, SubsystemChange};
pub use self::policy::{OnDivergence, OnPoison};
#[doc(hidden)]
pub use self::status::Steady;
pub use self::status::{Load, Phase, Refusal, Status};
pub use self::subsystems::{Stall, Subsystem};
pub use self::text::ParseError;
pub use self::trouble::{Trouble, TroubleKind};
#[doc(hidden)]
pub use self::{
    discards::Discards,
    fit::{check, check_marks},
    layout::Layout,
};
