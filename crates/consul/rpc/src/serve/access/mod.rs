//! The methods about who may do what: ACLs, certificates, and config entries with intentions.

pub(super) mod acl;
pub(super) mod certificates;
pub(super) mod mesh;
