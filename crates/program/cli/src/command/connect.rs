//! Makes a client from flags and environment.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use quorate_api::client::{Address, AddressError, Client, ClientSettings, Consistency, Error, Query, TlsSettings};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::output::Failure;
use crate::flags::{AgentFlags, HttpFlags, TenantFlags, TlsFlags, go_bool};
use quorate_config::input;

/// How long an agent may take to answer before the next one is tried.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The file in the first server's data directory that has the cluster's first management token.
pub const MANAGEMENT_TOKEN_FILE: &str = "management-token";

/// That of the package.
const USUAL_DATA_DIRECTORY: &str = "/var/lib/quorate";

const FAILED: &str = "Error connecting to Consul agent";

/// A client of the agent that flags and environment name. Flags take precedence. If they name several agents, it is the
/// first one that answers.
///
/// This is for commands whose TLS flags also serve other connections. The rest use `client`.
pub(super) async fn connect(flags: &HttpFlags, tenant: Option<&TenantFlags>) -> Result<Client, Failure> {
    let connected = async { first_that_answers(clients(flags, tenant, |_| {})?).await };
    connected.await.map_err(Failure::of(FAILED))
}

/// Connects, unless a flag is about TLS and the token would go out in the clear.
async fn client(flags: &HttpFlags, tenant: Option<&TenantFlags>) -> Result<Client, Failure> {
    let connected = async { first_that_answers(clients(flags, tenant, |it| use_own_token(flags, it))?).await };
    let client = connected.await.map_err(Failure::of(FAILED))?;
    match flags.tls.first_given().filter(|_| !client.address().is_tls()) {
        Some(flag) => Err(Failure::of(FAILED)(format_args!("-{flag} works only with an address that has https://"))),
        None => Ok(client),
    }
}

/// On a cluster's first server, root needs no token of its own. The file's token is sent to no other address, and an
/// empty token is one that went missing.
fn use_own_token(flags: &HttpFlags, settings: &mut ClientSettings) {
    let has_flag = [&flags.http_addr, &flags.token, &flags.token_file].iter().any(|flag| flag.is_some());
    let variables = ["CONSUL_HTTP_ADDR", "CONSUL_HTTP_TOKEN", "CONSUL_HTTP_TOKEN_FILE"];
    if !has_flag && !flags.ignores_token_variables && variables.iter().all(|name| std::env::var_os(name).is_none()) {
        let file = Path::new(USUAL_DATA_DIRECTORY).join(MANAGEMENT_TOKEN_FILE);
        settings.token = input::trim(&input::read(file).unwrap_or_default()).to_owned();
    }
}

/// Makes sure that `-datacenter` is the agent's own, for a command that acts on the agent itself. Consul's agents would
/// ignore a different one.
pub(super) async fn local(client: Client, flags: &HttpFlags) -> Result<Client, Failure> {
    let named = input::trim(flags.datacenter.as_deref().unwrap_or_default());
    if named.is_empty() {
        return Ok(client);
    }
    let own = own_datacenter(&client).await.map_err(Failure::of(FAILED))?;
    if !own.eq_ignore_ascii_case(named) {
        return Err(Failure::new(format!(
            "This command acts on the agent itself, which is in {own}. Use -http-addr to name an agent in {named}"
        )));
    }
    Ok(client.in_datacenter(""))
}

/// The agent's datacenter. This needs neither a permission nor a leader.
pub(super) async fn own_datacenter(client: &Client) -> Result<String, Error> {
    let none = || Error::Answer { url: "/v1/catalog/datacenters".to_owned(), problem: "it is empty".to_owned() };
    // The nearest comes first.
    client.catalog_datacenters().await?.into_iter().next().ok_or_else(none)
}

impl TlsFlags {
    fn first_given(&self) -> Option<&'static str> {
        let Self { ca_file, ca_path, client_cert, client_key, tls_server_name } = self;
        let flags = [
            ("ca-file", ca_file),
            ("ca-path", ca_path),
            ("client-cert", client_cert),
            ("client-key", client_key),
            ("tls-server-name", tls_server_name),
        ];
        flags.into_iter().find(|(_, value)| value.is_some()).map(|(name, _)| name)
    }
}

/// A client for each of those agents, with settings that `adjust` may change.
pub(super) fn clients(
    flags: &HttpFlags,
    tenant: Option<&TenantFlags>,
    adjust: impl FnOnce(&mut ClientSettings),
) -> Result<Vec<Client>, String> {
    let (addresses, mut settings, tls) = resolve(flags, tenant, input::variable)?;
    adjust(&mut settings);
    let connect = |address| Client::with_tls(address, settings.clone(), &tls).map_err(|error| error.to_string());
    addresses.into_iter().map(connect).collect()
}

/// The first client whose agent answers. If there is only one, its own request will show whether it does.
pub(super) async fn first_that_answers(mut clients: Vec<Client>) -> Result<Client, String> {
    if clients.len() == 1 {
        return Ok(clients.remove(0));
    }
    let mut problems = Vec::new();
    for client in clients {
        // This never waits. Consul does not know it, but answers, too.
        let answer = timeout(ANSWER_TIMEOUT, client.raw_get("/v1/status/leader-check", &[], &Query::default())).await;
        match answer {
            Ok(Ok(_)) => return Ok(client),
            Ok(Err(error)) => problems.push(error.to_string()),
            Err(_) => problems.push(format!("{} does not answer", client.address().host_and_port())),
        }
    }
    Err(format!("no agent answers: {}", problems.join("; ")))
}

impl HttpFlags {
    /// Connects to the agent that the flags and the environment name.
    pub(super) async fn client(&self) -> Result<Client, Failure> {
        client(self, None).await
    }

    /// Connects, for a command that acts on the agent itself.
    pub(super) async fn local_client(&self) -> Result<Client, Failure> {
        local(self.client().await?, self).await
    }

    /// The token and the TLS settings that the flags and the environment name.
    pub(super) fn credentials(&self) -> Result<(String, TlsSettings), String> {
        resolve(self, None, input::variable).map(|(_, settings, tls)| (settings.token, tls))
    }

    /// The options for a read.
    pub(super) fn query(&self) -> Query {
        let consistency = if self.stale.unwrap_or(false) { Consistency::Stale } else { Consistency::Default };
        Query { consistency, ..Query::default() }
    }
}

impl AgentFlags {
    /// Connects to the agent that the flags and the environment name.
    pub(super) async fn client(&self) -> Result<Client, Failure> {
        client(&self.http, Some(&self.tenant)).await
    }

    /// Connects, for a command that acts on the agent itself.
    pub(super) async fn local_client(&self) -> Result<Client, Failure> {
        local(self.client().await?, &self.http).await
    }

    /// The options for a read.
    pub(super) fn query(&self) -> Query {
        self.http.query()
    }
}

/// Sends a PUT, and returns the body of the answer.
pub(super) async fn put(
    client: &Client,
    path: &str,
    parameters: &[(&str, &str)],
    body: Vec<u8>,
    failed: &str,
) -> Result<Bytes, Failure> {
    let answer = client.raw_put(path, parameters, body).await.and_then(|answer| answer.success());
    answer.map_err(Failure::of(failed))
}

/// Sends a DELETE, and returns the body of the answer. Servers answer alike whether or not there was anything to delete,
/// so the caller passes what a read has found just before. The request goes out in any case: that read may be from a
/// copy that lags behind.
pub(super) async fn delete(
    client: &Client,
    path: &str,
    parameters: &[(&str, &str)],
    was_found: bool,
    failed: &str,
) -> Result<Bytes, Failure> {
    let answer = client.raw_delete_with(path, parameters).await.and_then(|answer| answer.success());
    let body = answer.map_err(Failure::of(failed))?;
    if was_found { Ok(body) } else { Err(Failure::of(failed)("it does not exist")) }
}

/// Sends a GET, and decodes the JSON answer.
pub(super) async fn get<T: DeserializeOwned>(
    client: &Client,
    path: &str,
    parameters: &[(&str, &str)],
    query: &Query,
    failed: &str,
) -> Result<T, Failure> {
    let answer = client.raw_get(path, parameters, query).await.and_then(|answer| answer.success());
    quorate_json::from_slice(&answer.map_err(Failure::of(failed))?).map_err(Failure::of(failed))
}

/// A token file takes precedence over a token, wherever each of them was given, as in Consul.
fn resolve(
    flags: &HttpFlags,
    tenant: Option<&TenantFlags>,
    environment: impl Fn(&str) -> Option<String>,
) -> Result<(Vec<Address>, ClientSettings, TlsSettings), String> {
    let is_ignored = |name: &str| flags.ignores_token_variables && name.starts_with("CONSUL_HTTP_TOKEN");
    let environment = |name: &str| environment(name).filter(|_| !is_ignored(name));
    let given = |flag: Option<&String>, name: &str| given(flag, name, &environment);
    let text = given(flags.http_addr.as_ref(), "CONSUL_HTTP_ADDR").unwrap_or_default();
    let listed = text.split(',').map(str::trim).filter(|address| !address.is_empty());
    let mut addresses: Vec<Address> =
        listed.map(str::parse).collect::<Result<_, _>>().map_err(|error: AddressError| error.to_string())?;
    if addresses.is_empty() {
        addresses.push(Address::default());
    }
    // Once TLS was asked for, nothing may go out in the clear, whatever the address says.
    if switch("CONSUL_HTTP_SSL", &environment).map_err(|error| error.to_string())? == Some(true) {
        addresses = addresses.into_iter().map(Address::with_tls).collect();
    }
    let tls = tls(&flags.tls, &environment)?;
    let mut token = given(flags.token.as_ref(), "CONSUL_HTTP_TOKEN").unwrap_or_default();
    // A token that was typed comes before the environment's.
    let is_typed = flags.token.is_some();
    let token_file = flags.token_file.clone().or_else(|| given(None, "CONSUL_HTTP_TOKEN_FILE").filter(|_| !is_typed));
    if let Some(path) = token_file {
        let content = input::read(&path);
        let content = content.map_err(|error| format!("Error loading token file: open {path}: {error}"))?;
        if !content.trim().is_empty() {
            token = content.trim().to_owned();
        } else if flags.token_file.is_some() {
            // A different token may allow more. The variable's file, though, is often filled only by a later step.
            return Err(format!("Error loading token file: {path} is empty"));
        }
    }
    if token.contains(char::is_control) {
        return Err("the token has several lines or a control character; give only its secret ID".to_owned());
    }
    let basic_auth = environment("CONSUL_HTTP_AUTH").map(|auth| {
        let (user, password) = auth.split_once(':').unwrap_or((&auth, ""));
        (user.to_owned(), password.to_owned())
    });
    let settings = ClientSettings {
        token,
        datacenter: input::trim(flags.datacenter.as_deref().unwrap_or_default()).to_owned(),
        namespace: given(tenant.and_then(|tenant| tenant.namespace.as_ref()), "CONSUL_NAMESPACE").unwrap_or_default(),
        partition: given(tenant.and_then(|tenant| tenant.partition.as_ref()), "CONSUL_PARTITION").unwrap_or_default(),
        basic_auth,
        timeout: None,
    };
    Ok((addresses, settings, tls))
}

/// The trimmed value of a flag, or else of a variable.
fn given(flag: Option<&String>, name: &str, environment: &impl Fn(&str) -> Option<String>) -> Option<String> {
    flag.cloned().or_else(|| environment(name)).map(|text| input::trim(&text).to_owned())
}

#[derive(Debug, thiserror::Error)]
#[error("{name} must be true or false, not {value:?}")]
struct NotBoolean {
    name: &'static str,
    value: String,
}

/// The value of a boolean variable.
fn switch(name: &'static str, environment: &impl Fn(&str) -> Option<String>) -> Result<Option<bool>, NotBoolean> {
    given(None, name, environment).map(|value| go_bool(&value).map_err(|_| NotBoolean { name, value })).transpose()
}

/// The settings for TLS, which apply if the address asks for it.
fn tls(flags: &TlsFlags, environment: &impl Fn(&str) -> Option<String>) -> Result<TlsSettings, String> {
    let given = |flag: &Option<String>, name: &str| given(flag.as_ref(), name, environment);
    let is_verified = switch("CONSUL_HTTP_SSL_VERIFY", environment).map_err(|error| error.to_string())?.unwrap_or(true);
    Ok(TlsSettings {
        authority_file: given(&flags.ca_file, "CONSUL_CACERT").map(Into::into),
        authority_directory: given(&flags.ca_path, "CONSUL_CAPATH").map(Into::into),
        certificate_file: given(&flags.client_cert, "CONSUL_CLIENT_CERT").map(Into::into),
        key_file: given(&flags.client_key, "CONSUL_CLIENT_KEY").map(Into::into),
        server_name: given(&flags.tls_server_name, "CONSUL_TLS_SERVER_NAME"),
        is_unverified: !is_verified,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flags::{Command, KvCommand, parse};

    fn resolved(
        arguments: &[&str],
        environment: &[(&str, &str)],
    ) -> Result<(Address, ClientSettings, TlsSettings), String> {
        let (mut addresses, settings, tls) = all_resolved(arguments, environment)?;
        assert_eq!(addresses.len(), 1);
        Ok((addresses.remove(0), settings, tls))
    }

    fn all_resolved(
        arguments: &[&str],
        environment: &[(&str, &str)],
    ) -> Result<(Vec<Address>, ClientSettings, TlsSettings), String> {
        let line = ["kv", "get"].iter().chain(arguments).map(|argument| argument.into());
        let Ok(Command::Kv(KvCommand::Get(flags))) = parse(line) else { panic!("{arguments:?}") };
        resolve(&flags.agent.http, Some(&flags.agent.tenant), |name| {
            environment.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn flags_take_precedence_over_the_environment() {
        let environment = [("CONSUL_HTTP_ADDR", "http://a:1"), ("CONSUL_HTTP_TOKEN", "t"), ("CONSUL_HTTP_AUTH", "u:p")];
        let (address, settings, _) = resolved(&[], &environment).unwrap();
        assert_eq!(address.host_and_port(), "a:1");
        assert_eq!((settings.token.as_str(), settings.basic_auth), ("t", Some(("u".to_owned(), "p".to_owned()))));
        let (address, settings, _) =
            resolved(&["-http-addr=b:2", "-token", "s", "-datacenter=d"], &environment).unwrap();
        assert_eq!((address.host_and_port(), settings.token.as_str()), ("b:2", "s"));
        assert_eq!(settings.datacenter, "d");
        assert_eq!(resolved(&[], &[]).unwrap().0, Address::default());
    }

    #[test]
    fn white_space_does_not_count() {
        let environment =
            [("CONSUL_HTTP_ADDR", "a:1"), ("CONSUL_HTTP_TOKEN", "\u{feff}t\r"), ("CONSUL_HTTP_SSL", "true ")];
        let (address, settings, _) = resolved(&["-datacenter=d\n"], &environment).unwrap();
        assert_eq!((address.host_and_port(), address.is_tls()), ("a:1", true));
        assert_eq!((&*settings.token, &*settings.datacenter), ("t", "d"));
    }

    #[tokio::test]
    async fn the_first_agent_that_answers_is_used() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let there = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let _ = std::io::Read::read(&mut stream, &mut [0; 4096]);
            let _ = std::io::Write::write_all(&mut stream, b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n");
            // The connection stays open until the client closes it.
            let _ = std::io::Read::read(&mut stream, &mut [0; 1]);
        });
        // Nothing listens at the first address, and nothing accepts at the last one.
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        // It never listens, and keeps other tests from getting the port.
        let reserved = tokio::net::TcpSocket::new_v4().unwrap();
        reserved.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let nobody = reserved.local_addr().unwrap().to_string();
        let clients = |list: &str| {
            let (addresses, settings, _) = all_resolved(&[], &[("CONSUL_HTTP_ADDR", list)]).unwrap();
            addresses.into_iter().map(|address| Client::with_settings(address, settings.clone())).collect()
        };
        let found = first_that_answers(clients(&format!("{nobody}, http://{there},127.0.0.1:1"))).await.unwrap();
        assert_eq!(found.address().host_and_port(), there);
        let silent = silent.local_addr().unwrap().to_string();
        let problem = first_that_answers(clients(&format!("{nobody},{silent}"))).await.unwrap_err();
        assert!(problem.contains(&nobody) && problem.ends_with(&format!("{silent} does not answer")), "{problem}");
    }

    #[test]
    fn a_token_file_takes_precedence_over_a_token() {
        let file = std::env::temp_dir().join(format!("quorate-token-{}", std::process::id()));
        std::fs::write(&file, " from-file\n").unwrap();
        let (_, settings, _) = resolved(&["-token=t", &format!("-token-file={}", file.display())], &[]).unwrap();
        std::fs::remove_file(&file).unwrap();
        assert_eq!(settings.token, "from-file");
        let missing = resolved(&["-token-file=/nowhere/token"], &[]).unwrap_err();
        assert!(missing.starts_with("Error loading token file: open /nowhere/token: "), "{missing}");
    }

    #[test]
    fn tls_is_used_where_it_is_asked_for() {
        assert!(!resolved(&[], &[("CONSUL_HTTP_SSL", "false")]).unwrap().0.is_tls());
        let (address, _, tls) =
            resolved(&["-ca-file=a", "-tls-server-name=n"], &[("CONSUL_HTTP_SSL", "true"), ("CONSUL_CACERT", "b")])
                .unwrap();
        assert!(address.is_tls());
        assert_eq!((tls.authority_file, tls.server_name), (Some("a".into()), Some("n".to_owned())));
        assert!(resolved(&["-http-addr=https://a:1"], &[]).unwrap().0.is_tls());
        // An address without TLS does not override that.
        assert!(resolved(&["-http-addr=http://a:1"], &[("CONSUL_HTTP_SSL", "1")]).unwrap().0.is_tls());
        assert!(resolved(&[], &[("CONSUL_HTTP_SSL_VERIFY", "false")]).unwrap().2.is_unverified);
        for name in ["CONSUL_HTTP_SSL", "CONSUL_HTTP_SSL_VERIFY"] {
            assert_eq!(
                resolved(&[], &[(name, "yes")]).unwrap_err(),
                format!("{name} must be true or false, not \"yes\"")
            );
        }
    }
}
