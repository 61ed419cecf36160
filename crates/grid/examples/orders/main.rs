//! An order service that loses nothing and counts nothing twice. `examples/orders/run` starts it, and kills its parts.
//!
//! ```text
//! orders host NAME AGENT DNS    runs customers, which are virtual actors, and subsystems of the grid
//! orders shop ADDRESS AGENT     takes orders, and passes each to its customer and to the grid
//! ```
//!
//! `AGENT` and `DNS` are the HTTP and DNS addresses of a Quorate agent. Everything else is found through them.

mod customer;
mod database;
mod order;
mod shop;
mod totals;

use std::sync::Arc;

use quorate_actor::System;
use quorate_actor::cluster::Cluster;
use quorate_actor::cluster::providers::Consul;
use quorate_actor::persistence::KvJournal;
use quorate_actor::remote::Remote;
use quorate_grid::Client;
use quorate_grid::hosts::Host;
use tokio::net::TcpListener;

use self::database::Database;
use self::shop::Shop;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The name of the actors' cluster, and of its service in the catalog.
const CLUSTER: &str = "customers";

#[tokio::main]
async fn main() -> Outcome {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let arguments = Vec::from_iter(std::env::args().skip(1));
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["host", name, agent, dns] => host(name, Client::new(agent.parse()?), Database::new(dns.parse()?)).await,
        ["shop", address, agent] => shop(address, Client::new(agent.parse()?)).await,
        _ => Err("start this with examples/orders/run".into()),
    }
}

async fn host(name: &str, quorate: Client, database: Database) -> Outcome {
    let (for_actors, for_grid) = (remote().await?, remote().await?);
    let journal = Arc::new(KvJournal::new(quorate.clone(), "customers"));
    let _member = Cluster::builder(&for_actors, Consul::with_client(quorate.clone(), CLUSTER))
        .kind(customer::kind(name.to_owned(), database, journal))
        .start()
        .await?;
    let host = Host::builder(name, &totals::grid()?.system).start_in_quorate(&for_grid, &quorate).await?;
    match host.follow_kv(&quorate).await {}
}

async fn shop(address: &str, quorate: Client) -> Outcome {
    let (for_actors, for_grid, grid) = (remote().await?, remote().await?, totals::grid()?);
    // A member without kinds calls actors, but runs none.
    let cluster = Cluster::builder(&for_actors, Consul::with_client(quorate.clone(), CLUSTER)).start().await?;
    let host = Host::builder("shop", &grid.system).start_in_quorate(&for_grid, &quorate).await?;
    let (shop, listener) = (Shop::new(cluster, grid, &host), TcpListener::bind(address).await?);
    tokio::select! {
        never = host.follow_kv(&quorate) => match never {},
        outcome = shop.serve(listener) => outcome,
    }
}

/// The actors and the grid are two clusters, and each needs its own port.
async fn remote() -> Outcome<Remote> {
    Ok(Remote::builder(&System::new()).listen("127.0.0.1:0").start().await?)
}
