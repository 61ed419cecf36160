//! A customer is a virtual actor. It stores each order in the database, and keeps its own total in Quorate's keys.
//!
//! When its host dies, the next call activates it on a different one.

use std::sync::Arc;
use std::time::Duration;

use quorate_actor::cluster::{Kind, grain};
use quorate_actor::persistence::{Durable, Journal};
use quorate_actor::{Failure, Strategy};

use crate::database::Database;
use crate::order::{Order, Total};

#[grain(kind = "customer")]
pub(crate) trait Customer {
    /// Stores an order, unless it is a repeat. Answers with the name of its host, or with what went wrong.
    async fn place(&mut self, order: Order) -> Result<Result<String, String>, Failure>;

    async fn total(&self) -> Result<Total, Failure>;
}

pub(crate) struct Account {
    name: String,
    host: String,
    database: Database,
    total: Durable<Total>,
}

pub(crate) fn kind(host: String, database: Database, journal: Arc<dyn Journal>) -> Kind<CustomerActor<Account>> {
    // A write to the journal can fail during an election. The actor then restarts, and reads what was really stored.
    let restart = Strategy::one_for_one().backoff(Duration::from_millis(50), Duration::from_secs(1)).unlimited();
    CustomerActor::kind(move |activation| Account {
        name: activation.identity().to_owned(),
        host: host.clone(),
        database: database.clone(),
        total: Durable::new(journal.clone()),
    })
    .props(move |props| props.supervised(restart.clone()))
}

impl Customer for Account {
    async fn activated(&mut self, cx: &mut CustomerContext<Self>) -> Result<(), Failure> {
        Ok(self.total.open(self.name.clone(), cx.epoch()).await?)
    }

    async fn place(&mut self, order: Order) -> Result<Result<String, String>, Failure> {
        let next = self.total.state()?.orders + 1;
        if order.number > next {
            return Ok(Err(format!("order {next} must come first")));
        }
        if order.number == next {
            // The database comes first. If we die between the two writes, the repeat finds its row and is counted.
            if let Err(error) = self.database.insert(&order).await {
                return Ok(Err(error.to_string()));
            }
            self.total.update(|total| total.add(order.cents())).await?;
        }
        Ok(Ok(self.host.clone()))
    }

    async fn total(&self) -> Result<Total, Failure> {
        Ok(*self.total.state()?)
    }
}
