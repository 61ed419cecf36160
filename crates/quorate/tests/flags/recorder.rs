//! Stands between a command and an agent. It records the requests, and gives the same answer whenever a route is asked again.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

const DONE: &str = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 4\r\n\r\ntrue";

#[derive(Default)]
struct Tape {
    requests: Vec<String>,
    /// By method and path.
    answers: BTreeMap<String, Vec<u8>>,
}

pub(super) struct Recorder {
    pub(super) address: String,
    tape: Arc<Mutex<Tape>>,
}

impl Recorder {
    /// The agent gets all requests with this token.
    pub(super) fn start(agent: &str, token: &'static str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let recorder = Self { address: listener.local_addr().unwrap().to_string(), tape: Arc::default() };
        let tape = recorder.tape.clone();
        let agent = agent.to_owned();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map(Result::unwrap) {
                let (head, body) = read_request(&stream);
                let route = head.split(['?', ' ']).take(2).collect::<Vec<_>>().join(" ");
                let mut tape = tape.lock().unwrap();
                tape.requests.push(format!("{head}{}", String::from_utf8_lossy(&body)));
                let answer = tape.answers.entry(route).or_insert_with(|| answer(&agent, token, &head, &body));
                stream.write_all(answer).unwrap();
            }
        });
        recorder
    }

    /// The requests since the last call.
    pub(super) fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.tape.lock().unwrap().requests)
    }

    pub(super) fn forget_answers(&self) {
        self.tape.lock().unwrap().answers.clear();
    }
}

fn read_request(stream: &TcpStream) -> (String, Vec<u8>) {
    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(reader.read_line(&mut head).unwrap(), 0, "{head}");
    }
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
    reader.read_exact(&mut body).unwrap();
    (head, body)
}

/// Passes on reads, and the writes whose answers are printed. All others, such as `leave`, only seem to succeed.
fn answer(agent: &str, token: &str, head: &str, body: &[u8]) -> Vec<u8> {
    const PASSED: [&str; 7] = [
        "GET ",
        "PUT /v1/acl/",
        "POST /v1/acl/templated-policy/",
        "POST /v1/internal/",
        "PUT /v1/history/undo/",
        "PUT /v1/history/revert/",
        "PUT /v1/snapshot/rollback?dry-run",
    ];
    let mut line = head.lines().next().unwrap();
    if line.starts_with("PUT /v1/acl/bootstrap") {
        line = "GET /v1/acl/token/self HTTP/1.1";
    }
    let is_undo = line.starts_with("PUT /v1/history/") && !line.contains("dry-run");
    if is_undo || !PASSED.iter().any(|start| line.starts_with(start)) {
        return DONE.into();
    }
    let mut stream = TcpStream::connect(agent).unwrap();
    let length = body.len();
    let headers = format!("Host: a\r\nX-Consul-Token: {token}\r\nConnection: close\r\nContent-Length: {length}\r\n");
    stream.write_all(&[format!("{line}\r\n{headers}\r\n").as_bytes(), body].concat()).unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    answer
}
