//! Finds an agent, and logs in if there is an auth method.

use std::time::Duration;

use quorate_api::acl;
use quorate_api::client::{Client, Query, RawAnswer};
use quorate_config::input;
use quorate_config::snapshot_agent::{Login, Settings};

use crate::command::connect::{clients, first_that_answers, own_datacenter};
use crate::command::session::while_it_lives;
use crate::flags::HttpFlags;

/// How long an answer may take to start. A server may prepare a large snapshot first.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct Connector<'a> {
    flags: HttpFlags,
    login: Option<&'a Login>,
}

pub(super) struct Connection {
    pub(super) client: Client,
    /// The options for taking a snapshot.
    pub(super) query: Query,
    /// The datacenter that the client asks.
    pub(super) datacenter: String,
    /// Whether the agent is in a different one.
    pub(super) is_remote: bool,
    is_logged_in: bool,
}

impl<'a> Connector<'a> {
    /// Flags take precedence over files, and files over the environment. Fails if no retry could help.
    pub(super) fn new(mut flags: HttpFlags, settings: &'a Settings) -> Result<Self, String> {
        let files = settings.connection.clone();
        for (flag, value) in [
            (&mut flags.http_addr, files.http_addr),
            (&mut flags.token, files.token.map(|token| token.expose().to_owned())),
            (&mut flags.datacenter, files.datacenter),
            (&mut flags.tls.ca_file, files.ca_file),
            (&mut flags.tls.ca_path, files.ca_path),
            (&mut flags.tls.client_cert, files.cert_file),
            (&mut flags.tls.client_key, files.key_file),
            (&mut flags.tls.tls_server_name, files.tls_server_name),
        ] {
            *flag = flag.take().or(value);
        }
        flags.stale.get_or_insert(files.stale);
        clients(&flags, None, |_| {})?;
        Ok(Self { flags, login: settings.login.as_ref() })
    }

    pub(super) async fn open(&self) -> Result<Connection, String> {
        while_it_lives(self.try_open()).await.ok_or("the agent does not answer")?
    }

    async fn try_open(&self) -> Result<Connection, String> {
        let mut client = self.client(self.login.map(|_| String::new())).await?;
        let own = own_datacenter(&client).await.map_err(|error| error.to_string())?;
        let datacenter = self.flags.datacenter.as_ref().unwrap_or(&own).clone();
        if let Some(login) = self.login {
            let token = log_in(&client, login).await.map_err(|error| format!("can't log in: {error}"))?;
            client = self.client(Some(token)).await?;
        }
        let is_remote = !datacenter.eq_ignore_ascii_case(&own);
        Ok(Connection { client, query: self.flags.query(), datacenter, is_remote, is_logged_in: self.login.is_some() })
    }

    /// A client with this token, or else with the configured one.
    async fn client(&self, token: Option<String>) -> Result<Client, String> {
        let clients = clients(&self.flags, None, |settings| {
            settings.timeout = Some(ANSWER_TIMEOUT);
            if let Some(token) = token {
                settings.token = token;
            }
        });
        first_that_answers(clients?).await
    }
}

impl Connection {
    /// Deletes the token of the login.
    pub(super) async fn close(&self) {
        if self.is_logged_in
            && let Some(answer) = while_it_lives(self.client.raw_post("/v1/acl/logout", Vec::new())).await
            && let Err(error) = answer.and_then(RawAnswer::success)
        {
            tracing::warn!(%error, "Can't log out");
        }
    }
}

async fn log_in(client: &Client, login: &Login) -> anyhow::Result<String> {
    let bearer_token = match &login.bearer_token_file {
        Some(path) => input::read(path).map_err(|error| anyhow::anyhow!("open {path}: {error}"))?.trim().to_owned(),
        None => login.bearer_token.expose().to_owned(),
    };
    let body = acl::Login { auth_method: login.auth_method.clone(), bearer_token, meta: login.meta.clone() };
    let answer = client.raw_post("/v1/acl/login", serde_json::to_vec(&body)?).await?.success()?;
    Ok(quorate_json::from_slice::<acl::Token>(&answer)?.secret_id)
}
