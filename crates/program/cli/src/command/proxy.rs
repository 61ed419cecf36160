//! `connect proxy`: from flags to a running `quorate-proxy`.

mod telemetry;

use quorate_api::client::Client;
use quorate_base::metrics::Registry;
use quorate_config::settings::{LogSettings, TelemetrySettings};
use quorate_proxy::{Config, Endpoint, Inbound, Proxy, Registration, Source, Upstream};
use quorate_scripts::child::Shutdown;
use tokio::sync::watch;

use super::envoy::{given_proxy_id, or_variable};
use super::output::{Failure, no_arguments, print, print_block};
use crate::agent::Agent;
use crate::flags::ProxyFlags;

const PREPARING: &str = "Error preparing configuration";

pub(super) async fn run(flags: ProxyFlags, agent: &dyn Agent) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    if flags.pprof_addr.is_some() {
        return Err(Failure::new("-pprof-addr is not supported: it serves profiles of Go programs"));
    }
    let client = flags.http.local_client().await?;
    print("==> Consul Connect proxy starting...")?;
    let source = source(&flags, &client).await?;
    let registration = registration(&flags)?;
    print_block("\n==> Log data will now stream in as it occurs:\n")?;

    let mut shutdown = Shutdown::listen().map_err(Failure::of("Error starting"))?;
    let log = LogSettings {
        level: flags.log_level,
        is_json: flags.log_json == Some(true),
        file: None,
        syslog: None,
        audit: Vec::new(),
    };
    let flush_log = agent.start_log(&log).map_err(Failure::of("Error starting"))?;
    let metrics = Registry::default();
    let (settings, current) = watch::channel(TelemetrySettings::default());
    agent.send_metrics(current, metrics.clone());
    let sender = settings.clone();
    let set_telemetry = Box::new(move |block: &serde_json::Value| {
        let (read, warnings) = telemetry::read(block);
        sender.send_replace(read);
        warnings
    });
    let outcome =
        Proxy { client, source, registration, metrics, set_telemetry }.run(Box::pin(shutdown.requested())).await;
    flush_log();
    outcome.map_err(Failure::of("Failed running proxy"))?;
    print("==> Consul Connect proxy shutdown")
}

async fn source(flags: &ProxyFlags, client: &Client) -> Result<Source, Failure> {
    let id = match (
        given_proxy_id(&flags.proxy_id, &flags.sidecar_for),
        or_variable(&flags.sidecar_for, "CONNECT_SIDECAR_FOR"),
    ) {
        (Some(id), _) => id,
        (None, Some(service)) => quorate_proxy::sidecar_of(client, &service).await.map_err(Failure::of(PREPARING))?,
        (None, None) => return Ok(Source::Fixed(Box::new(config(flags)?))),
    };
    if !flags.upstream.is_empty()
        || [&flags.service, &flags.listen, &flags.service_addr].into_iter().any(|flag| flag.is_some())
    {
        let problem = "a registered proxy takes neither -service, -upstream, -listen nor -service-addr";
        return Err(Failure::of(PREPARING)(problem));
    }
    print("    Configuration mode: Agent API")?;
    print(format!("              Proxy ID: {id}"))?;
    Ok(Source::Agent(id))
}

fn config(flags: &ProxyFlags) -> Result<Config, Failure> {
    let service = flags
        .service
        .as_deref()
        .ok_or("-service, -sidecar-for or -proxy-id must be specified")
        .map_err(Failure::of(PREPARING))?;
    print("    Configuration mode: Flags")?;
    print(format!("               Service: {service}"))?;
    let mut upstreams = Vec::new();
    for (destination, listen) in &flags.upstream {
        print(format!("              Upstream: {} => {listen}", destination.name()))?;
        upstreams.push(Upstream::new(destination.clone(), listen.clone()));
    }
    let inbound = match (flags.listen.as_deref(), flags.service_addr.as_deref()) {
        (Some(listen), Some(application)) => {
            print(format!("       Public listener: {listen} => {application}"))?;
            let listen = Endpoint::parse(listen).map_err(Failure::of("Invalid -listen"))?;
            Some(Inbound::new(listen, Endpoint::parse(application).map_err(Failure::of("Invalid -service-addr"))?))
        }
        (Some(_), None) => {
            return Err(Failure::new(format!("{PREPARING}: -service-addr must be specified with -listen")));
        }
        (None, _) => {
            print("       Public listener: Disabled")?;
            None
        }
    };
    Ok(Config { service: service.to_owned(), inbound, upstreams })
}

fn registration(flags: &ProxyFlags) -> Result<Option<Registration>, Failure> {
    if flags.register != Some(true) {
        return Ok(None);
    }
    let (Some(service), Some(Ok(Endpoint::Tcp(host, port)))) =
        (flags.service.as_deref(), flags.listen.as_deref().map(Endpoint::parse))
    else {
        return Err(Failure::new("-register may only be specified with -service and -listen=[HOST]:PORT"));
    };
    Ok(Some(Registration::new(service, flags.register_id.as_deref().unwrap_or_default(), &host, port)))
}
