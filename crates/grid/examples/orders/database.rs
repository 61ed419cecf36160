//! Writes to the primary, whichever server that is. All it does about failover is to ask DNS again after an error.
//!
//! `dig` and `mariadb` stand in for a resolver and a driver, so that the example needs no further crates.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::process::Command;

use crate::Outcome;
use crate::order::Order;

/// Quorate keeps this name pointed at the server that takes writes.
const PRIMARY: &str = "primary.orders.db.service.consul";
/// Shorter than the five seconds for which the shop waits for an actor, so that repeats don't pile up.
const TIMEOUT: Duration = Duration::from_secs(4);

#[derive(Clone)]
pub(crate) struct Database {
    dns: SocketAddr,
    /// Where the last write has succeeded. All servers are on this machine, so the port is enough.
    port: Option<u16>,
}

impl Database {
    pub(crate) fn new(dns: SocketAddr) -> Self {
        Self { dns, port: None }
    }

    /// Returns when a replica has the order too. It is safe to repeat.
    pub(crate) async fn insert(&mut self, order: &Order) -> Outcome {
        let port = match self.port.take() {
            Some(port) => port,
            None => self.find_primary().await?,
        };
        // In hex, no name can be mistaken for SQL.
        let customer = Vec::from_iter(order.customer.bytes().map(|byte| format!("{byte:02x}"))).concat();
        let row = format!("x'{customer}', {}, {}, 1", order.number, order.cents());
        // A repeat must change something, or its commit would not wait for a replica.
        let sql = format!("INSERT INTO shop.orders VALUES ({row}) ON DUPLICATE KEY UPDATE tries = tries + 1");
        run("mariadb", &["--no-defaults", "--host=127.0.0.1", &format!("--port={port}"), "--user=shop", "-e", &sql])
            .await?;
        self.port = Some(port);
        Ok(())
    }

    async fn find_primary(&self) -> Outcome<u16> {
        let (server, port) = (format!("@{}", self.dns.ip()), self.dns.port().to_string());
        let record = run("dig", &[&server, "-p", &port, "+short", PRIMARY, "SRV"]).await?;
        // Priority, weight, port and host.
        Ok(record.split(' ').nth(2).ok_or("DNS names no primary")?.parse()?)
    }
}

async fn run(program: &str, arguments: &[&str]) -> Outcome<String> {
    let output =
        tokio::time::timeout(TIMEOUT, Command::new(program).args(arguments).kill_on_drop(true).output()).await??;
    match output.status.success() {
        true => Ok(String::from_utf8(output.stdout)?),
        false => Err(format!("{program} failed: {}", String::from_utf8_lossy(&output.stderr).trim()).into()),
    }
}
