//! One run of a handler: a command that gets the content as its standard input, or a request that has it as its body.
//!
//! A handler's output is logged (only the tail, if it is long). A handler that fails is logged as well, and runs again
//! only when there is a new change, as in Consul.

use std::process::Stdio;
use std::sync::Arc;

use quorate_agent::Http;
use quorate_agent::run::{Guard, Running, Sender, Tail, output_pipe};
use tokio::sync::watch;
use tracing::{debug, error};

use quorate_config::watches::Handler;
use quorate_scripts::child::{Script, end_beside, failure};
use quorate_scripts::watch::NewAnswer;

/// The most of an output that is logged; Consul's bound.
const OUTPUT_BYTES_MAX: usize = 4 << 10;

/// Runs handlers.
pub(super) struct Runner {
    sender: Sender,
    /// Ends scripts if the agent is killed.
    guard: Option<Arc<Guard>>,
}

impl Runner {
    pub(super) fn new(guard: Option<Arc<Guard>>) -> Self {
        Self { sender: Sender::default(), guard }
    }

    /// Runs a handler to its end, or to that of the watch.
    pub(super) async fn run(&self, handler: &Handler, name: &str, news: NewAnswer, stopped: &mut watch::Receiver<()>) {
        let mut tail = Tail::new(OUTPUT_BYTES_MAX);
        let outcome = match handler {
            Handler::Script(script) => self.run_script(script, news, &mut tail, stopped).await,
            Handler::Http { request, timeout } => {
                let request = with_news(request, news);
                tokio::select! {
                    _ = stopped.changed() => return,
                    answer = self.sender.send(&request, *timeout, OUTPUT_BYTES_MAX) => {
                        answer.map_err(|error| error.to_string()).and_then(|(status, body)| {
                            tail = body;
                            if (200..300).contains(&status) { Ok(()) } else { Err(format!("it answered {status}")) }
                        })
                    }
                }
            }
        };
        let output = tail.summary();
        match outcome {
            Ok(()) => debug!(watch = name, output, "a watch's handler ran"),
            Err(error) => error!(watch = name, error, output, "a watch's handler failed"),
        }
    }

    async fn run_script(
        &self,
        script: &Script,
        news: NewAnswer,
        tail: &mut Tail,
        stopped: &mut watch::Receiver<()>,
    ) -> Result<(), String> {
        let failed = |error: std::io::Error| error.to_string();
        let mut command = script.command(Stdio::piped());
        command.env("CONSUL_INDEX", news.index.to_string());
        let mut pipe = output_pipe(&mut command).map_err(failed)?;
        let mut child = Running::start(command, self.guard.as_ref()).map_err(failed)?;
        let write = child.write(news.json + "\n");
        let ended = end_beside(tail.read_until(child.wait(), &mut pipe), write);
        tokio::select! {
            status = ended => match failure(status.map_err(failed)?) {
                None => return Ok(()),
                Some(problem) => return Err(problem),
            },
            _ = stopped.changed() => {}
        }
        child.end().await;
        Err("it was ended with its watch".to_owned())
    }
}

/// The request with the content, and its index.
fn with_news(request: &Http, news: NewAnswer) -> Http {
    let mut request = Http { body: news.json + "\n", ..request.clone() };
    request.headers.push(("X-Consul-Index".to_owned(), news.index.to_string()));
    request
}
