//! TCP: passes if it can connect and, if requested, complete a TLS handshake.

use std::time::Duration;

use super::tls::{Alpn, TlsConfigs};
use super::{critical, dial, passing};
use crate::definition::Target;
use crate::machine::RunResult;

pub(super) async fn run(tls: &TlsConfigs, target: &Target, timeout: Duration) -> RunResult {
    let address = &target.address;
    let work = async {
        let stream = dial::tcp(address).await?;
        let Some(how) = &target.tls else { return Ok(format!("TCP connect {address}: Success")) };
        let host = dial::host(address)?;
        tls.connect(stream, host, how, Alpn::Anything).await?;
        Ok::<_, String>(format!("TCP+TLS connect {address}: Success"))
    };
    match tokio::time::timeout(timeout, work).await {
        Ok(Ok(output)) => passing(output),
        Ok(Err(problem)) => critical(problem),
        Err(_) => critical(format!("dial tcp {address}: i/o timeout")),
    }
}
