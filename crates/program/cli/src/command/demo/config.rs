//! The configuration of the demo's agents. Raft and gossip keep their default timing, so the measured times are honest.

use serde_json::{Value, json};

use super::layout::{DATABASES, EAST, Process, Role, SHOP, agent_of, instances, other, servers};
use super::ports::{Port, Ports};

/// All agents start at the same time, so the first attempt to join often comes too early.
const JOIN_INTERVAL: &str = "250ms";

/// An agent's configuration file. The gossip key keeps it apart from all other agents on the machine.
pub(super) fn of(agent: Process, ports: &Ports, gossip_key: &str) -> Value {
    let number = |port| ports.number(agent, port);
    let peers = |datacenter, port| -> Value {
        servers(datacenter)
            .into_iter()
            .filter(|it| *it != agent)
            .map(|it| ports.address(it, port).to_string())
            .collect()
    };
    let mut config = json!({
        "node_name": agent.name,
        "datacenter": agent.datacenter,
        "primary_datacenter": EAST,
        "data_dir": agent.name,
        "bind_addr": "127.0.0.1",
        "client_addr": "127.0.0.1",
        "ports": {
            "http": number(Port::Http),
            "dns": number(Port::Dns),
            "serf_lan": number(Port::Lan),
            "serf_wan": number(Port::Wan),
            "server": number(Port::Server),
        },
        "encrypt": gossip_key,
        "connect": { "enabled": true },
        "retry_join": peers(agent.datacenter, Port::Lan),
        "retry_interval": JOIN_INTERVAL,
        "ui_config": { "enabled": agent == agent_of(agent.datacenter) },
    });
    if agent.role == Role::Server {
        config["server"] = true.into();
        config["bootstrap_expect"] = servers(agent.datacenter).len().into();
        config["retry_join_wan"] = peers(other(agent.datacenter), Port::Wan);
        config["retry_interval_wan"] = JOIN_INTERVAL.into();
        // A killed server stays listed until it is revived.
        config["autopilot"] = json!({ "cleanup_dead_servers": false, "server_stabilization_time": "0s" });
    }
    if agent == agent_of(agent.datacenter) {
        config["services"] =
            instances(agent.datacenter).map(|(instance, name)| service(instance, name, ports)).collect();
    }
    config
}

/// The `failover` block of an agent in east.
pub(super) fn failover(agent: Process, ports: &Ports, password: &str) -> Value {
    if agent.role == Role::Client {
        return json!({ "routes": [{ "cluster": SHOP, "primary_port": ports.number(agent, Port::Sql) }] });
    }
    json!({
        "seeds": [ports.address(DATABASES[0], Port::Sql).to_string()],
        "recover_primaries": ["*"],
        "aliases": [{ "pattern": ".", "alias": SHOP }],
        "block_period": "0s",
        "database": { "user": "quorate", "password": password, "replication_user": "repl", "replication_password": password },
    })
}

fn service(instance: Process, name: &str, ports: &Ports) -> Value {
    let address = ports.address(instance, Port::Http);
    json!({
        "id": instance.name,
        "name": name,
        "port": address.port(),
        "tags": ["http", "v1"],
        "meta": { "team": "shop" },
        "check": { "name": "Answers HTTP", "http": format!("http://{address}/health"), "interval": "1s" },
    })
}
