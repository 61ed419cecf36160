//! Certificates: two CAs on the leader, and those who ask them.
//!
//! | for | the leader signs in | an agent asks in |
//! |---|---|---|
//! | client agents | `agent_ca` | `enrolment` |
//! | services | `service_ca` | `identities` |

pub(crate) mod agent_ca;
pub(crate) mod enrolment;
pub(crate) mod identities;
pub(crate) mod requester;
pub(crate) mod service_ca;
