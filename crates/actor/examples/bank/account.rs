//! An account, and how money moves between two of them although any member may die at any moment.
//!
//! No write covers two accounts. So a transfer has three steps, each of them one event in one stream:
//!
//! ```text
//! payer:  Debited    takes the money, and puts a numbered credit into its outbox; now the teller gets its answer
//! payee:  Credited   adds the money, and notes the payer's number
//! payer:  Delivered  takes the credit out of its outbox
//! ```
//!
//! - **Nothing is lost.** A credit stays in the outbox until the payee has confirmed it. Before an account fills its
//!   outbox it sets a reminder, which wakes it on another member if this one dies.
//! - **Nothing is paid twice.** Credits go out one at a time and in order, so the payee knows a repeat by its number.
//!   The payer knows a teller's repeat in the same way.
//! - **No two members keep one account.** The journal refuses the writes of an activation that has a successor.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use quorate_actor::cluster::reminders::Schedule;
use quorate_actor::cluster::{Activation, Cluster, Kind, grain};
use quorate_actor::persistence::{EventSourced, Journal, Persistent};
use quorate_actor::{Failure, Strategy};
use serde::{Deserialize, Serialize};

/// What every account starts with.
const OPENING_BALANCE: u64 = 1_000;

/// How many credits may wait in an outbox.
const OUTBOX_MAX: usize = 100;
/// The name of an account is a part of its stream's, which the journal limits. Money for a longer one could never
/// arrive.
const NAME_BYTES_MAX: usize = 256;

/// How long after a transfer the account checks that its outbox is empty.
const SETTLE_AFTER: Duration = Duration::from_secs(1);

/// A teller's order. Each teller numbers its orders upwards, and repeats one until it has an answer.
#[derive(Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) teller: String,
    pub(crate) number: u64,
    pub(crate) payee: String,
    pub(crate) amount: u64,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("the balance is too low")]
    BalanceTooLow,
    #[error("too many transfers are under way")]
    OutboxFull,
    #[error("no account can have such a long name")]
    NoSuchPayee,
    #[error("the teller has given a later order since")]
    Outdated,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Statement {
    pub(crate) balance: u64,
    pub(crate) debits: u64,
    pub(crate) credits: u64,
    /// Debits that the payee has not confirmed yet.
    pub(crate) under_way: usize,
}

#[grain(kind = "account")]
pub(crate) trait Account {
    /// Pays another account. When this returns, the money has left and is sure to arrive.
    async fn pay(&mut self, cx: &mut AccountContext<Self>, order: Order) -> Result<Result<(), Refusal>, Failure>;

    async fn statement(&self) -> Result<Statement, Failure>;

    /// From a payer.
    async fn credit(&mut self, payer: String, number: u64, amount: u64) -> Result<(), Failure>;

    /// From the reminder.
    async fn settle(&mut self, cx: &mut AccountContext<Self>) -> Result<(), Failure>;

    /// From the account itself, when the first credit in its outbox was confirmed or has timed out.
    #[grain(one_way)]
    #[protocol(local)]
    async fn sent(&mut self, cx: &mut AccountContext<Self>, is_confirmed: bool) -> Result<(), Failure>;
}

#[derive(Serialize, Deserialize)]
struct Book {
    balance: u64,
    debits: u64,
    credits: u64,
    outbox: VecDeque<Credit>,
    /// The number of each teller's last order, and the answer to it.
    tellers: BTreeMap<String, (u64, Result<(), Refusal>)>,
    /// The number of each payer's last credit.
    payers: BTreeMap<String, u64>,
}

#[derive(Serialize, Deserialize)]
struct Credit {
    number: u64,
    payee: String,
    amount: u64,
}

#[derive(Serialize, Deserialize)]
enum Event {
    Debited(Order),
    /// It is stored too. Otherwise a delayed copy of the order could succeed after the teller was told that it failed.
    Refused(Order, Refusal),
    Credited {
        payer: String,
        number: u64,
        amount: u64,
    },
    Delivered,
}

impl Default for Book {
    fn default() -> Self {
        let (outbox, tellers, payers) = Default::default();
        Self { balance: OPENING_BALANCE, debits: 0, credits: 0, outbox, tellers, payers }
    }
}

impl EventSourced for Book {
    type Event = Event;

    fn apply(&mut self, event: &Event) {
        match event {
            Event::Debited(order) => {
                self.balance -= order.amount;
                self.debits += 1;
                self.outbox.push_back(Credit { number: self.debits, payee: order.payee.clone(), amount: order.amount });
                self.tellers.insert(order.teller.clone(), (order.number, Ok(())));
            }
            Event::Refused(order, refusal) => {
                self.tellers.insert(order.teller.clone(), (order.number, Err(*refusal)));
            }
            Event::Credited { payer, number, amount } => {
                self.balance += amount;
                self.credits += 1;
                self.payers.insert(payer.clone(), *number);
            }
            Event::Delivered => drop(self.outbox.pop_front()),
        }
    }
}

/// An account while it is active.
pub(crate) struct Ledger {
    name: String,
    cluster: Cluster,
    book: Persistent<Book>,
    /// Whether this activation has set a reminder that has not come yet.
    has_reminder: bool,
    /// Whether the first credit of the outbox is on its way.
    is_sending: bool,
}

pub(crate) fn kind(journal: Arc<dyn Journal>) -> Kind<AccountActor<Ledger>> {
    // When the journal fails, the account starts again and reads what was really stored.
    let patiently = Strategy::one_for_one().backoff(Duration::from_millis(50), Duration::from_secs(1)).unlimited();
    AccountActor::kind(move |activation| Ledger::new(activation, journal.clone()))
        .props(move |props| props.supervised(patiently.clone()))
}

impl Account for Ledger {
    async fn activated(&mut self, cx: &mut AccountContext<Self>) -> Result<(), Failure> {
        Ok(self.book.open(format!("account/{}", self.name), cx.epoch()).await?)
    }

    async fn pay(&mut self, cx: &mut AccountContext<Self>, order: Order) -> Result<Result<(), Refusal>, Failure> {
        let book = self.book.state()?;
        let refusal = match book.tellers.get(&order.teller) {
            Some((last, answer)) if order.number == *last => return Ok(*answer),
            Some((last, _)) if order.number < *last => return Ok(Err(Refusal::Outdated)),
            _ if order.payee.len() > NAME_BYTES_MAX => Refusal::NoSuchPayee,
            _ if book.balance < order.amount => Refusal::BalanceTooLow,
            _ if book.outbox.len() >= OUTBOX_MAX => Refusal::OutboxFull,
            _ => {
                // In this order: a reminder without a debit does no harm.
                self.set_reminder().await?;
                self.book.persist(Event::Debited(order)).await?;
                return self.send_next(cx).map(Ok);
            }
        };
        self.book.persist(Event::Refused(order, refusal)).await?;
        Ok(Err(refusal))
    }

    async fn statement(&self) -> Result<Statement, Failure> {
        let Book { balance, debits, credits, outbox, .. } = self.book.state()?;
        Ok(Statement { balance: *balance, debits: *debits, credits: *credits, under_way: outbox.len() })
    }

    async fn credit(&mut self, payer: String, number: u64, amount: u64) -> Result<(), Failure> {
        if self.book.state()?.payers.get(&payer).is_none_or(|last| number > *last) {
            self.book.persist(Event::Credited { payer, number, amount }).await?;
        }
        Ok(())
    }

    async fn settle(&mut self, cx: &mut AccountContext<Self>) -> Result<(), Failure> {
        self.has_reminder = false;
        if !self.book.state()?.outbox.is_empty() {
            // Returning ends the old reminder, so the new one has to be set first.
            self.set_reminder().await?;
        }
        self.send_next(cx)
    }

    async fn sent(&mut self, cx: &mut AccountContext<Self>, is_confirmed: bool) -> Result<(), Failure> {
        self.is_sending = false;
        if !is_confirmed {
            // The reminder tries again.
            return Ok(());
        }
        self.book.persist(Event::Delivered).await?;
        self.send_next(cx)
    }
}

impl Ledger {
    fn new(activation: &Activation, journal: Arc<dyn Journal>) -> Self {
        Self {
            name: activation.identity().to_owned(),
            cluster: activation.cluster().clone(),
            book: Persistent::new(journal).snapshot_every(100).keep_events(0),
            has_reminder: false,
            is_sending: false,
        }
    }

    async fn set_reminder(&mut self) -> Result<(), Failure> {
        if !self.has_reminder {
            let reminders = self.cluster.reminders_of(AccountClient::KIND, &self.name);
            reminders.set("settle", Schedule::after(SETTLE_AFTER), |reply| AccountMessage::Settle { reply }).await?;
            self.has_reminder = true;
        }
        Ok(())
    }

    /// It does not wait for the payee, who may be paying this account at the same moment.
    fn send_next(&mut self, cx: &mut AccountContext<Self>) -> Result<(), Failure> {
        let Some(credit) = self.book.state()?.outbox.front().filter(|_| !self.is_sending) else { return Ok(()) };
        let payee = AccountClient::new(&self.cluster, &credit.payee);
        let confirmation = payee.credit(self.name.clone(), credit.number, credit.amount);
        cx.pipe_to_self(async move { AccountMessage::Sent { is_confirmed: confirmation.await.is_ok() } });
        self.is_sending = true;
        Ok(())
    }
}
