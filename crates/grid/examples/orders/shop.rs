//! The front door. A connection carries one line of JSON each way:
//!
//! ```text
//! {"place": {"customer": "ada", "number": 1, "quantity": 2, "price_cents": 450}}    {"ok": "host-2"}
//! {"total": "ada"}                                                                  {"ok": {"orders": 1, "cents": 900}}
//! "report"                                                                          {"ok": {"ada": {…}}}
//! ```
//!
//! After `{"error": "…"}`, send the same request again.

use std::time::Duration;

use futures_util::{TryStreamExt as _, stream};
use quorate_actor::cluster::Cluster;
use quorate_grid::flow::{Inlet, Outlet};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::Outcome;
use crate::customer::CustomerClient;
use crate::order::Order;
use crate::totals::Grid;

/// How many connections are served at a time. Others wait.
const CONNECTIONS_MAX: usize = 256;
/// The longest request. An order takes a tenth of it.
const REQUEST_BYTES_MAX: u64 = 1_000;
/// How long a client may take to send it.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Request {
    Place(Order),
    /// Asks a customer's actor.
    Total(String),
    /// Asks the grid.
    Report,
}

pub(crate) struct Shop {
    cluster: Cluster,
    grid: Grid,
    inlet: Inlet,
    outlet: Mutex<Outlet>,
}

impl Shop {
    pub(crate) fn new(cluster: Cluster, grid: Grid, (inlet, outlet): (Inlet, Outlet)) -> Self {
        Self { cluster, grid, inlet, outlet: Mutex::new(outlet) }
    }

    pub(crate) async fn serve(&self, listener: TcpListener) -> Outcome {
        let connections = stream::poll_fn(|context| listener.poll_accept(context).map(Some));
        let serving = connections.try_for_each_concurrent(CONNECTIONS_MAX, async |(mut connection, _)| {
            let answer = match self.answer(&mut connection).await {
                Ok(value) => json!({ "ok": value }),
                Err(error) => json!({ "error": error.to_string() }),
            };
            // A client that has gone will ask again.
            _ = connection.write_all(format!("{answer}\n").as_bytes()).await;
            Ok(())
        });
        Ok(serving.await?)
    }

    async fn answer(&self, connection: &mut TcpStream) -> Outcome<Value> {
        let mut line = String::new();
        timeout(REQUEST_TIMEOUT, BufReader::new(connection.take(REQUEST_BYTES_MAX)).read_line(&mut line)).await??;
        Ok(match serde_json::from_str(&line)? {
            Request::Place(order) => {
                let placed = CustomerClient::new(&self.cluster, &order.customer).place(order.clone());
                let host = placed.await.map_err(|error| error.to_string())?;
                self.inlet.send(self.grid.orders, order).await?;
                json!(host)
            }
            Request::Total(customer) => json!(CustomerClient::new(&self.cluster, &customer).total().await?),
            Request::Report => {
                let mut outlet = self.outlet.lock().await;
                self.inlet.send(self.grid.queries, ()).await?;
                let outputs = outlet.recv().await?.ok_or("the grid has ended")?;
                json!(outputs.on(self.grid.reports).first().ok_or("the grid has sent no report")?)
            }
        })
    }
}
