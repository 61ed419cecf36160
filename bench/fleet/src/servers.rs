//! Starts the three servers.

use std::path::Path;

use anyhow::Result;
use quorate_peer::Target;
use quorate_ports::reserve;
use quorate_protocol::NodeId;

use crate::launch::{Launched, StartCommand};

pub(crate) const SERVERS: usize = 3;

/// Returns the processes, and where to call them. They have not formed a cluster yet.
pub(crate) fn start(binary: &str, flags: &str, data_root: &Path) -> Result<(Vec<Launched>, Vec<Target>)> {
    let gossip_ports = [(); SERVERS].map(|()| reserve());
    let mut processes = Vec::new();
    let mut targets = Vec::new();
    for (server, gossip_port) in gossip_ports.into_iter().enumerate() {
        let id = NodeId::from_u64_pair(2, server as u64);
        let port = reserve();
        let http_port = reserve();
        let join_port = gossip_ports[(server + 1) % SERVERS];
        let command = format!(
            "{binary} agent -server -bootstrap-expect={SERVERS} -data-dir={{data}} -node=server-{server} -node-id={id}
            -bind=127.0.0.1 -server-port={port} -serf-lan-port={gossip_port} -serf-wan-port=-1 -http-port={http_port}
            -dns-port=-1 -retry-join=127.0.0.1:{join_port} -retry-interval=1s {flags}"
        );
        let launched = StartCommand::new(&command, data_root)?.launch()?;
        println!("server {server}: process {}, http://127.0.0.1:{http_port}", launched.process().pid);
        processes.push(launched);
        targets.push(Target { id, name: None, address: format!("127.0.0.1:{port}") });
    }
    Ok((processes, targets))
}
