//! Requests to the built-in CA, which issues certificates to client agents and admits the nodes that join with tokens.

use std::time::Duration;

use quorate_state::{FederationAccess, JoinRole, Root, Secret};
use uuid::Uuid;

use super::Reply;
use super::table::requests;
use crate::certificates::{
    Applicant, Application, ClusterBootstrap, ClusterOverview, DatacenterApplication, DatacenterReport, Grant,
    NewJoinToken,
};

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
        /// Issues a certificate, a token and the cluster's keys to a node that has joined, or has a join token.
        Enrol(applicant: Applicant, application: Application) => {
            tag: 5 since 19,
            call: enrol -> Grant = Reply::Grant(grant) => *grant,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// Makes this a cluster that nodes join with tokens, unless it is one.
        Bootstrap(bootstrap: Box<ClusterBootstrap>) => {
            tag: 6 since 19,
            call: bootstrap_cluster -> () = Reply::Done => (),
            rules: Rules::new(Idempotent, Unlimited, Data, OnlyServers, Need::Nothing),
        }
        /// Makes a join token. A server can read all secrets, and any node's token can read the catalog.
        CreateJoinToken(role: JoinRole, lifetime: Duration, uses: Option<u32>) => {
            tag: 7 since 19,
            call: create_join_token -> NewJoinToken = Reply::JoinToken(token) => *token,
            rules: Rules::new(Write, WriteRate, Data, Leader, Need::OperatorAndAcl),
        }
        /// Ends a join token. The nodes that have used it stay.
        RevokeJoinToken(id: Uuid) => {
            tag: 8 since 19,
            call: revoke_join_token -> () = Reply::Done => (),
            rules: Rules::new(Write, WriteRate, Data, Leader, Need::OPERATOR_WRITE),
        }
        /// Shuts a node out, and replaces the keys that it knows.
        RemoveNode(name: String) => {
            tag: 9 since 19,
            call: remove_node -> () = Reply::Done => (),
            rules: Rules::new(Write, WriteRate, Data, Leader, Need::OPERATOR_WRITE),
        }
        /// Lists the nodes that have joined, and the join tokens.
        Overview => {
            tag: 10 since 19,
            call: cluster_overview -> ClusterOverview = Reply::Cluster(overview) => *overview,
            rules: Rules::new(Idempotent, ReadRate, Data, Leader, Need::OPERATOR_READ),
        }
        /// Has the primary admit a datacenter that has a join token.
        AdmitDatacenter(application: Box<DatacenterApplication>) => {
            tag: 11 since 20,
            call: admit_datacenter -> FederationAccess = Reply::FederationAccess(access) => *access,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// Tells the primary a datacenter's roots and servers. A server takes it only from those of that datacenter.
        ReportDatacenter(report: Box<DatacenterReport>) => {
            tag: 12 since 20,
            call: report_datacenter -> FederationAccess = Reply::FederationAccess(access) => *access,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
    }
}
