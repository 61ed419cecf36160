//! Exchanges as text: requests with their complete answers, byte for byte except for what differs between runs.
//!
//! A file in `golden/` is one conversation with a fresh node:
//!
//! ```text
//! > PUT /v1/kv/a          the request; further lines are headers
//! >> hello                its body, line by line
//! < 200 OK                the answer; further lines are headers
//! << true                 its body
//! ```
//! `Date` is left out, and so is `Content-Length` after it was compared with the body. Indices are shown as `{index
//! 1}`, `{index 2}`, ... and ids as `{id 1}`, ... in the order in which they first appear, and requests can use these
//! names. `UPDATE=1 cargo test -p quorate-http golden::` rewrites the answers; review the diff.

use std::path::Path;

use crate::support::{Answer, Client, NODE_ID, settings, start_on};
use quorate_http::{Origin, Terms};
use regex::{Captures, Regex};

/// What differs between runs, and the names that stand for it.
#[derive(Default)]
struct Names {
    indices: Vec<String>,
    ids: Vec<String>,
}

impl Names {
    fn name(list: &mut Vec<String>, kind: &str, value: &str) -> String {
        let place = list.iter().position(|other| other == value).unwrap_or_else(|| {
            list.push(value.to_owned());
            list.len() - 1
        });
        format!("{{{kind} {}}}", place + 1)
    }

    fn hide(&mut self, text: &str) -> String {
        let index =
            Regex::new(r#"((?:Create|Modify)Index": ?|"Index":|X-Consul-Index: |current modify index )(\d+)"#).unwrap();
        let text = index.replace_all(text, |found: &Captures<'_>| match &found[2] {
            // These two stand for the lack of an index.
            "0" | "1" => found[0].to_owned(),
            number => found[1].to_owned() + &Self::name(&mut self.indices, "index", number),
        });
        // When a server became healthy, and how far its log was then.
        let moment = Regex::new(r#"("StableSince": ?)"[^"]*"|("LastIndex": ?)\d+"#).unwrap();
        let text = moment.replace_all(&text, "$1$2{moment}");
        let id = Regex::new(r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}").unwrap();
        id.replace_all(&text, |found: &Captures<'_>| Self::name(&mut self.ids, "id", &found[0])).into_owned()
    }

    fn fill_in(&self, text: &str) -> String {
        let name = Regex::new(r"\{(index|id) (\d+)\}").unwrap();
        name.replace_all(text, |found: &Captures<'_>| {
            let list = if &found[1] == "id" { &self.ids } else { &self.indices };
            list[found[2].parse::<usize>().unwrap() - 1].clone()
        })
        .into_owned()
    }
}

/// A request as written.
#[derive(Default)]
struct Request {
    line: String,
    headers: Vec<(String, String)>,
    body: Vec<String>,
}

fn show(answer: &Answer, is_head: bool, names: &mut Names) -> String {
    let mut text = format!("< {}\n", answer.status);
    for (name, value) in &answer.headers {
        match &**name {
            "Date" => {}
            "Content-Length" => assert!(is_head || *value == answer.body.len().to_string(), "{answer:?}"),
            _ => text += &names.hide(&format!("< {name}: {value}\n")),
        }
    }
    let body = String::from_utf8_lossy(&answer.body).into_owned();
    for line in body.split_inclusive('\n') {
        text += &names.hide(&format!("<< {}\n", line.replace('\n', "\\n")));
    }
    text
}

/// Sends the requests of a conversation again, and returns the conversation with the new answers.
async fn converse(conversation: &str, terms: Terms) -> String {
    let running = start_on(settings(), terms).await;
    let mut client = Client::connect(running.address).await;
    let mut names = Names::default();
    names.ids.push(NODE_ID.to_owned());
    let mut now = String::new();
    let mut request: Option<Request> = None;
    for line in conversation.lines().chain([""]) {
        if line.starts_with('<') {
            continue;
        }
        if let Some(body) = line.strip_prefix(">> ") {
            request.as_mut().unwrap().body.push(names.fill_in(body));
        } else if let Some(head) = line.strip_prefix("> ") {
            match &mut request {
                None => request = Some(Request { line: names.fill_in(head), ..Request::default() }),
                Some(request) => {
                    let (name, value) = head.split_once(": ").unwrap();
                    request.headers.push((name.to_owned(), value.to_owned()));
                }
            }
        } else if let Some(Request { line, headers, body }) = request.take() {
            let headers: Vec<_> = headers.iter().map(|(name, value)| (&**name, &**value)).collect();
            client.send(&line, &headers, body.join("\n").as_bytes()).await;
            let is_head = line.starts_with("HEAD");
            let answer = client.answer(is_head).await;
            if answer.header("Connection") == Some("close") {
                client = Client::connect(running.address).await;
            }
            now += &show(&answer, is_head, &mut names);
        }
        now += line;
        now.push('\n');
    }
    now.pop();
    now
}

async fn check(name: &str, terms: Terms) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name).with_extension("txt");
    let before = std::fs::read_to_string(&path).unwrap();
    quorate_transcript::settle(&path, &converse(&before, terms).await);
}

macro_rules! conversations {
    ($($name:ident),* $(,)?) => {
        $(
            #[tokio::test]
            async fn $name() {
                check(stringify!($name), Terms::default()).await;
            }
        )*
    };
}

conversations!(
    common, kv, session, catalog, health, mesh, txn, event, agent, coordinate, autopilot, cluster, query, summary,
    strict, dry_run
);

/// Terms that let the web pages of two origins use the API.
fn terms_for_pages() -> Terms {
    let origins = ["https://a.example", "https://b.example"].map(|origin| origin.parse::<Origin>().unwrap());
    Terms { allowed_origins: origins.to_vec(), ..Terms::default() }
}

#[tokio::test]
async fn pages() {
    check("pages", terms_for_pages()).await;
}

#[tokio::test]
async fn pages_with_configured_headers() {
    let headers = [("Access-Control-Allow-Origin", "https://a.example"), ("Access-Control-Allow-Headers", "X-Own")];
    let response_headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    check("pages_with_configured_headers", Terms { response_headers, ..terms_for_pages() }).await;
}
