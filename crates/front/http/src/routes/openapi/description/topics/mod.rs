//! The operations, one file for each page.

mod acl;
mod agent;
mod catalog;
mod changes;
mod config_entries;
mod coordinates;
mod datacenters;
mod events;
mod explain;
mod failover;
mod grids;
mod health;
mod history;
mod intentions;
mod kv;
mod login;
mod migration;
mod operator;
mod prepared_queries;
mod service_ca;
mod services;
mod sessions;
mod snapshots;
mod status;
mod summaries;
mod transactions;
mod unsupported;

use super::operation::{Operation, Topic};

/// All topics, in the order of the manual. A type is explained by the first that uses it.
pub(super) fn all() -> Vec<Topic> {
    let topics = [
        kv::topic(),
        sessions::topic(),
        services::topic(),
        catalog::topic(),
        health::topic(),
        transactions::topic(),
        changes::topic(),
        history::topic(),
        prepared_queries::topic(),
        events::topic(),
        coordinates::topic(),
        acl::topic(),
        login::topic(),
        config_entries::topic(),
        intentions::topic(),
        service_ca::topic(),
        agent::topic(),
        status::topic(),
        operator::topic(),
        snapshots::topic(),
        datacenters::topic(),
        failover::topic(),
        grids::topic(),
        explain::topic(),
        summaries::topic(),
        migration::topic(),
        unsupported::topic(),
    ];
    let completed =
        |topic: Topic| Topic { operations: topic.operations.into_iter().map(Operation::completed).collect(), ..topic };
    topics.map(completed).into()
}

/// What the topics are written with.
mod prelude {
    pub(super) use super::super::derived::{answer, duration, request};
    pub(super) use super::super::operation::{BYTES, JSON, Operation, TEXT, Topic, delete, get, post, put};
    pub(super) use super::super::schema::*;
    pub(super) use super::super::shared::INDEX;
}
