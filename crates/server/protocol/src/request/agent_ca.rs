//! Requests to the built-in CA, which issues certificates to client agents.

use quorate_state::{Root, Secret};

use super::Reply;
use super::table::requests;
use crate::certificates::{Applicant, Grant};

requests! {
    /// A request to the built-in CA.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub enum CaRequest {
        /// The roots that are trusted. The first one signs.
        Roots => {
            tag: 1,
            call: agent_roots -> Vec<Root> = Reply::Roots(roots) => roots,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// Replaces the root that signs. The reply has the new list of roots.
        Rotate => {
            tag: 2,
            call: rotate_agent_root -> Vec<Root> = Reply::Roots(roots) => roots,
            rules: Rules::new(Write, Unlimited, Data, Leader, Need::OPERATOR_WRITE),
        }
        /// Issues a certificate to a caller who may write that node.
        Sign(applicant: Applicant) => {
            tag: 3,
            call: sign_agent -> Grant = Reply::Grant(grant) => *grant,
            rules: Rules::new(Idempotent, Unlimited, Data, Leader, Need::Node(&applicant.names.node)),
        }
        /// Issues a certificate and a configuration to the holder of an intro token.
        Introduce(applicant: Applicant, intro_token: Secret) => {
            tag: 4,
            call: introduce -> Grant = Reply::Grant(grant) => *grant,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
    }
}
