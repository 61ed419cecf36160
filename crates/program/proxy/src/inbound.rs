//! A connection from a different service: the handshake, the agent's permission, and only then the application.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::sync::Arc;

use quorate_api::client::{self, Client};
use quorate_base::clients::Clients;
use rustls::ServerConnection;
use serde_json::json;
use tokio::sync::Semaphore;
use tokio_rustls::TlsAcceptor;

use crate::agent::{self, ANSWER_TIMEOUT, text};
use crate::config::Inbound;
use crate::error::{Error, within};
use crate::identity::Identity;
use crate::meter::Meter;
use crate::socket::{self, Stream};
use crate::spiffe::Leaf;
use crate::{records, relay};

/// How many authorizations run at once: as many as the client keeps connections. An agent allows a whole host 200.
const AUTHORIZATIONS_MAX: usize = 4;

/// Serves the connections of the public listener.
pub(crate) struct Acceptor {
    config: Inbound,
    client: Client,
    meter: Meter,
    handshakes: Arc<Clients>,
    authorizations: Semaphore,
}

impl Acceptor {
    /// One address may have up to `handshakes_max` connections that have not shown a certificate yet.
    pub(crate) fn new(config: Inbound, client: Client, meter: Meter, handshakes_max: usize) -> Self {
        Self {
            config,
            client,
            meter,
            handshakes: Arc::new(Clients::new(handshakes_max)),
            authorizations: Semaphore::new(AUTHORIZATIONS_MAX),
        }
    }

    pub(crate) async fn serve(
        &self,
        stream: Stream,
        from: Option<IpAddr>,
        identity: Arc<Identity>,
    ) -> Result<(), Error> {
        let Some(unverified) = self.handshakes.enter(from) else {
            return Err(Error::Other("too many unfinished handshakes from this address".to_owned()));
        };
        let handshake = TlsAcceptor::from(identity.server.clone())
            .accept_with(records::whole(stream), ServerConnection::reject_early_data);
        let (peer, session) = match within(self.config.handshake_timeout, handshake).await {
            Ok(stream) => stream.into_inner(),
            // A health check connects and hangs up.
            Err(Error::Io(error)) if matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => {
                return Ok(());
            }
            Err(error) => return Err(error.about("TLS handshake")),
        };
        drop(unverified);
        let leaf = identity.peer(&session);
        // An open connection must not keep an old identity's session cache alive.
        let admitted = async move { self.admit(&identity.service, &leaf?).await };
        let application = admitted.await.inspect_err(|_| socket::reset_on_close(&peer))?;
        Ok(relay::tls::run(application, peer, session.into(), &self.meter).await?)
    }

    async fn admit(&self, service: &str, peer: &Leaf) -> Result<Stream, Error> {
        let request = json!({"Target": service, "ClientCertURI": peer.id.uri, "ClientCertSerial": peer.serial});
        let answer = within(ANSWER_TIMEOUT, self.authorize(request.to_string())).await.and_then(agent::json);
        let answer = answer.map_err(|error| error.about(format!("can't authorize {}", peer.id.service)))?;
        if answer["Authorized"] != true {
            return Err(Error::Other(format!("{} is denied: {}", peer.id.service, text(&answer["Reason"]))));
        }
        let Inbound { application, connect_timeout, .. } = &self.config;
        let connected = within(*connect_timeout, socket::connect(application)).await;
        connected.map_err(|error| error.about(format!("can't reach the service at {application}")))
    }

    async fn authorize(&self, request: String) -> Result<client::RawAnswer, client::Error> {
        let _permit = self.authorizations.acquire().await;
        let ask = || self.client.raw_post("/v1/agent/connect/authorize", request.clone().into_bytes());
        match ask().await {
            // The agent may just have closed an idle connection.
            Err(client::Error::Transport { .. }) => ask().await,
            answer => answer,
        }
    }
}
