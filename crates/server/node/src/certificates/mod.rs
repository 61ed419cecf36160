//! Certificates: two CAs on the leader, and those who ask them.
//!
//! | for | the leader signs in | an agent asks in |
//! |---|---|---|
//! | client agents, and all nodes that join with tokens | `agent_ca` | `enrolment` |
//! | services | `service_ca` | `identities` |
//!
//! **Invariants**
//! - No certificate of a client agent makes a node a server.
//! - No certificate of a service makes a node a server or a client agent, whatever its root.

pub(crate) mod agent_ca;
pub(crate) mod enrolment;
pub(crate) mod identities;
pub(crate) mod requester;
pub(crate) mod service_ca;
