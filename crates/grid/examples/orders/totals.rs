//! The grid that totals the orders. `examples/orders/totals.hcl` spreads it over the hosts.
//!
//! ```text
//! orders ─▶ unique ─▶ price ─▶ (sums)
//!                    queries ─▶ (sums) ─▶ reports
//! ```
//!
//! Nothing here deals with the death of a host: the grid restores a snapshot, and runs the later signals again.

use std::collections::BTreeMap;

use quorate_grid::{Builder, Contact, Faults, Port, StaticSystem};

use crate::order::{Order, Total};

/// The total of each customer.
pub(crate) type Report = BTreeMap<String, Total>;

pub(crate) struct Grid {
    pub(crate) system: StaticSystem,
    pub(crate) orders: Port<Order>,
    /// Each is answered by a report of all orders that were sent before it, which has the query's number.
    pub(crate) queries: Port<u64>,
    pub(crate) reports: Port<(u64, Report)>,
}

pub(crate) fn grid() -> Result<Grid, Faults> {
    let system = Builder::new("totals");
    let (orders, queries) = (system.input("orders").crosses(), system.input("queries").crosses());
    let (sums, reports) = (system.state("sums", Report::new()).portable(), system.output("reports").crosses());

    let sales = orders.through(system.inner("unique", unique)).through(system.inner("price", price));
    sales.update(sums, |sums, (customer, cents)| sums.entry(customer).or_default().add(cents));
    queries.map_with(sums, |sums, query| (query, sums.clone())).to(reports);

    let (orders, queries, reports) = (orders.port(), queries.port(), reports.port());
    Ok(Grid { system: system.build()?, orders, queries, reports })
}

/// Drops the orders that a customer has repeated.
fn unique(system: &Builder) -> (Contact<'_, Order>, Contact<'_, Order>) {
    let (all, new) = (system.input("all").crosses(), system.output("new").crosses());
    let latest = system.state("latest", BTreeMap::<String, u64>::new()).portable();
    all.filter_map_with(latest, |latest, order: Order| {
        let number = latest.entry(order.customer.clone()).or_default();
        (order.number > *number).then_some(order).inspect(|order| *number = order.number)
    })
    .to(new);
    (all, new)
}

/// Says who has spent how much.
fn price(system: &Builder) -> (Contact<'_, Order>, Contact<'_, (String, u64)>) {
    let (orders, sales) = (system.input("orders").crosses(), system.output("sales").crosses());
    orders.map(|order: Order| (order.customer.clone(), order.cents())).to(sales);
    (orders, sales)
}
