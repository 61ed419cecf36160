//! TCP: passes if it can connect and, if requested, complete a TLS handshake.

use std::time::Duration;

use quorate_base::network::Stream;

use super::tls::{Alpn, TlsConfigs};
use super::{RunError, critical, dial, passing};
use crate::definition::Target;
use crate::machine::RunResult;

pub(super) async fn run(tls: &TlsConfigs, target: &Target, timeout: Duration) -> RunResult {
    let address = &target.address;
    let kind = if target.tls.is_some() { "TCP+TLS" } else { "TCP" };
    match tokio::time::timeout(timeout, connect(tls, target, Alpn::Anything)).await {
        Ok(Ok(_)) => passing(format!("{kind} connect {address}: Success")),
        Ok(Err(problem)) => critical(problem.to_string()),
        Err(_) => critical(format!("dial tcp {address}: i/o timeout")),
    }
}

/// Connects, and makes the TLS handshake if the target has one.
pub(super) async fn connect(tls: &TlsConfigs, target: &Target, alpn: Alpn) -> Result<Box<dyn Stream>, RunError> {
    let stream = dial::tcp(&target.address).await?;
    let Some(how) = &target.tls else { return Ok(Box::new(stream)) };
    let host = dial::host(&target.address)?;
    Ok(Box::new(tls.connect(stream, host, how, alpn).await?))
}
