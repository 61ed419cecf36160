//! Keeps copies of the lists in each way that rests on the change feed.

use std::sync::Arc;
use std::time::Duration;

use quorate_node::{Handle, Subject};
use quorate_protocol::feed::{Cursor, Patch, Subscription};
use quorate_protocol::{Answer, Ask, Body, Caller, Consistency, Evaluator, Indexed, Permissions, Query, Reply, Wait};
use quorate_state::Reach;
use tokio::time::sleep;

use super::{MESH, Options, Reader, SERVICE, SITE, lists};
use crate::clients::Accounts;
use crate::clients::router::{Router, serve_by};
use crate::directory::Node;

/// Longer than any run, so a change that a reader missed isn't revealed by the end of the wait.
const WAIT: Duration = Duration::from_secs(3600);
/// The longest stay at one node, in milliseconds.
const STAY_MS_MAX: u64 = 2_000;

struct Client {
    reader: Reader,
    caller: Caller,
    options: Options,
    router: Router,
    cursor: Option<Cursor>,
    /// A subscriber has one for each list, and a watcher has one.
    copies: Vec<Arc<Indexed>>,
}

/// Reads until the run ends, and takes its copies along from node to node.
pub(super) async fn read(reader: Reader, caller: Caller, options: Options, router: Router) {
    let accounts = router.accounts.clone();
    let mut client = Client { reader, caller, options, router, cursor: None, copies: Vec::new() };
    loop {
        client.router.pause(100).await;
        let mut nodes = client.router.directory.get();
        nodes.retain(|node| !node.is_server || matches!(reader, Reader::Subscriber(_)));
        let Some(node) = client.router.random().choice(nodes) else { continue };
        let stay = Duration::from_millis(client.router.random().u64(..STAY_MS_MAX));
        tokio::select! {
            biased;
            _ = client.read_at(&node) => {}
            () = time_to_move(stay, &accounts) => {}
        }
    }
}

/// Nobody moves once the writers stop, because a new request would reveal what the last one has missed.
async fn time_to_move(stay: Duration, accounts: &Accounts) {
    sleep(stay).await;
    if accounts.stopped() {
        std::future::pending::<()>().await;
    }
}

impl Client {
    /// Reads until the node crashes or has no answer.
    async fn read_at(&mut self, node: &Node) -> Option<()> {
        loop {
            match self.reader {
                Reader::Subscriber(number) => self.next_batch(node, number).await?,
                Reader::Watcher(list) => self.next_answer(node, list).await?,
                Reader::Views => {
                    for (list, copy) in node.run(views(node.handle.clone(), self.caller.clone())).await?? {
                        self.router.accounts.note_copy(self.reader, list, Arc::new(copy));
                    }
                }
            }
            // Only the reader of views polls an idle cluster, which would cost more than the rest of the run.
            let pause_ms_max = if self.router.accounts.stopped() { 1_000 } else { 150 };
            self.router.pause(pause_ms_max).await;
        }
    }

    async fn next_batch(&mut self, node: &Node, number: usize) -> Option<()> {
        let query = Subscription::new(lists()).expect("the lists don't overlap").after(self.cursor);
        let answer = self.ask(node, number, query, Some(Wait::for_batch(WAIT))).await?;
        let Answer::Changes(batch) = &answer.answer else { panic!("a subscription got the answer {answer:?}") };
        self.router.accounts.note_index(format!("subscriber {number}"), batch.cursor.index);
        self.cursor = Some(batch.cursor);
        self.copies = match batch.is_snapshot {
            true => batch.patches.iter().map(|patch| patch.written.clone()).collect(),
            false => batch.patches.iter().zip(&self.copies).map(|(patch, copy)| self.patched(copy, patch)).collect(),
        };
        assert_eq!(self.copies.len(), lists().len(), "a list is missing after {batch:?}");
        for (list, copy) in self.copies.iter().enumerate() {
            self.router.accounts.note_copy(self.reader, list, copy.clone());
        }
        Some(())
    }

    fn patched(&self, copy: &Indexed, patch: &Patch) -> Arc<Indexed> {
        let mut patch = patch.clone();
        if self.options.loses_removals {
            patch.removed.clear();
        }
        Arc::new(patch.apply(copy).expect("a patch is of its list's kind"))
    }

    async fn next_answer(&mut self, node: &Node, list: usize) -> Option<()> {
        // A node that can't confirm the token hides all rows. No change follows when it can again.
        let last = self.copies.first().filter(|copy| copy.answer.entries() > 0);
        let wait = last.map(|copy| Wait { seen: copy.index, at_most: WAIT });
        let answer = self.ask(node, list, lists().remove(list), wait).await?;
        self.router.accounts.note_copy(self.reader, list, answer.clone());
        self.copies = vec![answer];
        Some(())
    }

    async fn ask(&self, node: &Node, number: usize, query: Query, wait: Option<Wait>) -> Option<Arc<Indexed>> {
        let consistency = if number.is_multiple_of(2) { Consistency::STALE } else { Consistency::Default };
        let body = Body::Ask(Ask { query, consistency, wait, near: None });
        match serve_by(node, self.caller.clone(), body).await?.ok()? {
            Reply::Answered(answered) => Some(answered.answer),
            other => panic!("a query got the reply {other:?}"),
        }
    }
}

/// What a client agent's views have of each list. A query wouldn't do: it goes to a server if the view is behind.
async fn views(node: Handle, caller: Caller) -> Option<[(usize, Indexed); 2]> {
    let view = node.reads().view(&caller, Consistency::STALE).await.ok()?;
    let subjects = vec![Subject::service("web"), Subject::instances(Reach::Mesh, "web")];
    let view = node.reads().complete(view, Consistency::STALE, subjects).await.ok()?;
    let states = [(SERVICE, view.edition_of_service("web")?.0), (MESH, view.edition_of(Reach::Mesh, "web")?.0)];
    let all = Permissions::all(Caller::anonymous());
    Some(states.map(|(list, state)| {
        let evaluator = Evaluator::new(lists().remove(list)).expect("it has no filter");
        (list, evaluator.evaluate(state, SITE, &all).expect("it is short"))
    }))
}
