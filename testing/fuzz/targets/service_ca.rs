//! The configuration of the services' CA, a certificate in PEM, and the key or request that an agent wants signed.

#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use quorate_ca::{Certificate, Requested, Settings, Signer, Subject, initial_config, pem, primary};
use quorate_state::{ServiceCa, ServiceCaConfig};

static CA: LazyLock<ServiceCa> = LazyLock::new(|| {
    let empty = ServiceCa { config: initial_config(None, Default::default()), ..ServiceCa::default() };
    primary::maintain(&empty, Default::default(), 0).unwrap()
});
static SIGNER: LazyLock<Signer<'static>> = LazyLock::new(|| Signer::of(&CA, 0).unwrap());

fuzz_target!(|bytes: &[u8]| {
    let text = &*String::from_utf8_lossy(bytes);
    let config = ServiceCaConfig { settings: text.into(), ..CA.config.clone() };
    let _ = Settings::of(&config).and_then(|settings| settings.check_own_root());
    let _ = Certificate::read(text);
    let _ = (Requested::read(text), Requested::read(&pem("CERTIFICATE REQUEST", bytes)), Subject::of(text, "dc1"));
    let _ = SIGNER.sign_leaf("dc1", "web", bytes);
});
