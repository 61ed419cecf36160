//! Logs in with a browser.
//!
//! The server gives the address of the provider's login page. After the login, the provider sends the browser to a port
//! that this command listens on, with a code. The server exchanges that code for a token. Other programs can reach the
//! port, too, so a request counts only if it has the `state` of this login.

use std::process::{Command, Stdio};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_api::acl::{OidcAuthUrl, OidcAuthUrlRequest, OidcCallback, Token};
use quorate_api::client::unescaped;
use quorate_base::host::{Random as _, RealRandom};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use crate::command::acl::routes::Routes;
use crate::command::output::{Failure, note_block};
use crate::flags::LoginFlags;
use quorate_base::printable;

const CALLBACK_PATH: &str = "/oidc/callback";
/// How long a person has to log in. Servers forget a login after this time.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// How long a connection may stay silent. Browsers open some that they never use.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How many connections are read at a time. A browser opens six at most.
const CONNECTIONS_MAX: usize = 32;
/// The most bytes in the head of a request, which has all the cookies of `localhost`.
const HEAD_BYTES_MAX: u64 = 256 << 10;

/// Sends the person to the provider, and waits until they come back.
pub(super) async fn login(routes: &Routes, flags: &LoginFlags) -> Result<Token, Failure> {
    if !flags.bearer_token_file.is_empty() {
        return Err(Failure::new("Cannot use '-bearer-token-file' flag with '-type=oidc'"));
    }
    let address = &flags.oidc_callback_listen_addr;
    let listener = TcpListener::bind(address).await.map_err(Failure::of(&format!("Error listening on {address}")))?;
    let request = OidcAuthUrlRequest {
        auth_method: flags.method.clone(),
        redirect_uri: format!("http://{address}{CALLBACK_PATH}"),
        client_nonce: random_text(),
        meta: flags.meta.iter().cloned().collect(),
    };
    let answer = routes.post("acl/oidc/auth-url", &request).await;
    let OidcAuthUrl { auth_url } = answer.map_err(Failure::of("Error fetching the auth URL"))?;
    let state = parameter(&auth_url, "state").ok_or_else(|| Failure::new("The server's auth URL has no state"))?;
    note_block(format!(
        "Complete the login in your browser. If none opens, visit:\n\n    {}\n",
        printable::line(&auth_url)
    ));
    open_browser(&auth_url);
    let back = timeout(LOGIN_TIMEOUT, callback(&listener, &state)).await;
    let (browser, target) =
        back.map_err(|_| Failure::new("Error logging in: the browser did not come back in time"))??;
    let token = match parameter(&target, "code") {
        Some(code) => {
            let OidcAuthUrlRequest { auth_method, client_nonce, .. } = request;
            routes
                .post(
                    "acl/oidc/callback",
                    &OidcCallback { auth_method, state, code, client_nonce, ..OidcCallback::default() },
                )
                .await
        }
        None => {
            let reason = parameter(&target, "error_description").or_else(|| parameter(&target, "error"));
            Err(format!("the provider refused: {:?}", reason.unwrap_or_default()))
        }
    };
    let text = if token.is_ok() {
        "You are logged in. You can close this page."
    } else {
        "The login failed; see your terminal."
    };
    answer_with(browser, "200 OK", text).await;
    token.map_err(Failure::of("Error logging in"))
}

/// 128 random bits in hexadecimal.
pub(super) fn random_text() -> String {
    let mut bytes = [0; 16];
    RealRandom.fill(&mut bytes);
    format!("{:032x}", u128::from_le_bytes(bytes))
}

/// Best effort, since the address was printed. Only web pages are opened: the opener would start any program.
fn open_browser(url: &str) {
    if url.starts_with("https://") || url.starts_with("http://") {
        let mut opener = Command::new(if cfg!(target_os = "macos") { "open" } else { "xdg-open" });
        let _ = opener.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    }
}

/// The connection and the target of the first request with this state.
async fn callback(listener: &TcpListener, state: &str) -> Result<(TcpStream, String), Failure> {
    let mut reading = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if reading.len() < CONNECTIONS_MAX => {
                let (stream, _) = accepted.map_err(Failure::of("Error waiting for the browser"))?;
                reading.push(timeout(REQUEST_TIMEOUT, read_callback(stream, state)));
            }
            Some(read) = reading.next() => {
                if let Ok(Some(found)) = read {
                    return Ok(found);
                }
            }
        }
    }
}

/// Reads a request, and refuses it unless it has this state.
async fn read_callback(mut stream: TcpStream, state: &str) -> Option<(TcpStream, String)> {
    let mut lines = BufReader::new((&mut stream).take(HEAD_BYTES_MAX)).lines();
    let first = lines.next_line().await.ok()??;
    // Closing a connection with unread bytes would reset it, and the browser would lose the answer.
    while !lines.next_line().await.ok()??.is_empty() {}
    let target = first.split(' ').nth(1)?;
    if target.split('?').next() == Some(CALLBACK_PATH) && parameter(target, "state").as_deref() == Some(state) {
        return Some((stream, target.to_owned()));
    }
    answer_with(stream, "404 Not Found", "This is not the login that the command is waiting for.").await;
    None
}

/// Errors are ignored: the terminal shows the outcome, too.
async fn answer_with(mut stream: TcpStream, status: &str, text: &str) {
    let head = format!("HTTP/1.1 {status}\r\nContent-Type: text/plain\r\nConnection: close\r\nCache-Control: no-store");
    let _ = stream.write_all(format!("{head}\r\nContent-Length: {}\r\n\r\n{text}", text.len()).as_bytes()).await;
}

/// The value of a parameter in a URL.
fn parameter(url: &str, name: &str) -> Option<String> {
    let value = url.split_once('?')?.1.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))?;
    String::from_utf8(unescaped(&value.replace('+', " "))).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_request_with_the_state_counts() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let browser = async {
            let silent = TcpStream::connect(address).await.unwrap();
            for target in ["/favicon.ico?state=a+b", "/oidc/callback?state=other&code=1"] {
                let mut stream = TcpStream::connect(address).await.unwrap();
                stream.write_all(format!("GET {target} HTTP/1.1\r\nHost: x\r\n\r\n").as_bytes()).await.unwrap();
                let mut answer = String::new();
                stream.read_to_string(&mut answer).await.unwrap();
                assert!(answer.starts_with("HTTP/1.1 404 "), "{answer}");
            }
            let mut stream = TcpStream::connect(address).await.unwrap();
            stream.write_all(b"GET /oidc/callback?code=%2F2&state=a+b HTTP/1.1\r\n\r\n").await.unwrap();
            (silent, stream)
        };
        let (found, _) = tokio::join!(callback(&listener, "a b"), browser);
        assert_eq!(parameter(&found.unwrap().1, "code").as_deref(), Some("/2"));
    }
}
