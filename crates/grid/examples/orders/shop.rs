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
use quorate_grid::Signals;
use quorate_grid::hosts::{Deliveries, Feeder, Host};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::Outcome;
use crate::customer::CustomerClient;
use crate::order::Order;
use crate::totals::{Grid, Report};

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

pub(crate) struct Shop<'a> {
    cluster: Cluster,
    grid: Grid,
    host: &'a Host,
    feeder: Mutex<Option<(Feeder, Deliveries)>>,
}

impl<'a> Shop<'a> {
    pub(crate) fn new(cluster: Cluster, grid: Grid, host: &'a Host) -> Self {
        Self { cluster, grid, host, feeder: Mutex::default() }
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
        Ok(match quorate_json::from_str(&line)? {
            Request::Place(order) => {
                let placed = CustomerClient::new(&self.cluster, &order.customer).place(order.clone());
                let host = placed.await.map_err(|error| error.to_string())?;
                self.with_feeder(async |feeder, _| feed(feeder, |_| Signals::of(self.grid.orders, [order])).await)
                    .await?;
                json!(host)
            }
            Request::Total(customer) => json!(CustomerClient::new(&self.cluster, &customer).total().await?),
            Request::Report => {
                json!(self.with_feeder(async |feeder, deliveries| self.report(feeder, deliveries).await).await?)
            }
        })
    }

    /// A feeder that has failed is dropped, and the next request opens it again.
    async fn with_feeder<T>(&self, work: impl AsyncFnOnce(&mut Feeder, &mut Deliveries) -> Outcome<T>) -> Outcome<T> {
        let mut open = self.feeder.lock().await;
        let (mut feeder, mut deliveries) = match open.take() {
            Some(ends) => ends,
            None => self.host.feeder("shop").await?,
        };
        let result = work(&mut feeder, &mut deliveries).await?;
        *open = Some((feeder, deliveries));
        Ok(result)
    }

    async fn report(&self, feeder: &mut Feeder, deliveries: &mut Deliveries) -> Outcome<Report> {
        let query = feed(feeder, |number| Signals::of(self.grid.queries, [number])).await?;
        // The reports that a dead shop had asked for come first.
        while let Some(mut delivery) = deliveries.recv().await? {
            deliveries.acknowledge(delivery.number).await?;
            if let Some((_, report)) = delivery.signals.take(self.grid.reports).into_iter().find(|it| it.0 == query) {
                return Ok(report);
            }
        }
        Err("the grid has ended".into())
    }
}

/// Returns the number of the batch when the grid has stored it. The numbers go on after a restart.
async fn feed(feeder: &mut Feeder, batch: impl FnOnce(u64) -> Signals) -> Outcome<u64> {
    let number = str::from_utf8(feeder.position().unwrap_or(b"0"))?.parse::<u64>()? + 1;
    feeder.send(batch(number), number.to_string()).await?;
    Ok(number)
}
