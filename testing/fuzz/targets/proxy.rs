//! What the proxy reads: its registration, addresses, and the SPIFFE IDs of its peers.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_proxy::{Config, Endpoint, ServiceId};

fuzz_target!(|data: &[u8]| {
    let text = String::from_utf8_lossy(data);
    let _ = (ServiceId::parse(&text), Endpoint::parse(&text));
    if let Ok((config, _)) = Config::read(&quorate_json::from_slice(data).unwrap_or_default()) {
        assert!(!config.service.is_empty());
    }
});
