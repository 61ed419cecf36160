//! Creates the certificate for TLS ports that have none. Only an agent on loopback gets one.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use anyhow::Context as _;
use quorate_base::{Host, text_file};
use quorate_ca::Key;
use quorate_ca::template::{self, COMMON_NAME, Party, Profile, Template};
use quorate_config::Settings;
use quorate_config::settings::SelfSigned;

/// Ten years: it is never renewed.
const LIFETIME_MS: u64 = 3_650 * 24 * 3_600 * 1_000;

/// Writes the certificate and its key, if they are needed and missing.
pub(super) fn create(settings: &Settings, host: &Host) -> anyhow::Result<()> {
    let Some(SelfSigned { directory }) = &settings.self_signed else { return Ok(()) };
    if directory.join(SelfSigned::CERTIFICATE).exists() {
        return Ok(());
    }
    let served = settings.http.https.iter().chain(&settings.grpc.tls_addresses).map(|address| address.ip());
    let mut addresses = Vec::from_iter(served.chain([IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()]));
    addresses.sort();
    addresses.dedup();
    let key = Key::generate_pkcs8()?;
    let name = template::name(&[(COMMON_NAME, "localhost")]);
    let subject = Party { name: &name, key_id: &template::key_id(&key.public) };
    let names = &template::host_names([&"localhost".to_owned()], &addresses)?;
    let now_ms = host.wall.now_ms();
    let valid_ms = now_ms..now_ms + LIFETIME_MS;
    let template = Template { serial: None, subject, public_key: &key.public, names, profile: Profile::Node, valid_ms };
    // The certificate comes last: once it is there, so is its key.
    for (file, text) in [(SelfSigned::KEY, &key.pem.exposed), (SelfSigned::CERTIFICATE, &template.sign(subject, &key)?)]
    {
        text_file::replace(&*host.disk, directory, file, text)
            .with_context(|| directory.join(file).display().to_string())?;
    }
    Ok(())
}
