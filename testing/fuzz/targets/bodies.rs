//! JSON bodies, parsed as Go does: each type of body that a route accepts.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_api::go_json::from_slice;
use quorate_api::kv::decode_base64;
use quorate_api::{Deregistration, Registration, SessionCreate, TxnOperations};
use serde_json::Value;

fuzz_target!(|body: &[u8]| {
    let _ = from_slice::<Registration>(body);
    let _ = from_slice::<Deregistration>(body);
    let _ = from_slice::<SessionCreate>(body);
    let _ = decode_base64(body);
    if let Ok(TxnOperations(operations)) = from_slice(body) {
        for operation in operations {
            drop(operation.check.map(|check| check.check.into_check()));
            drop(operation.service.map(|service| service.service.into_node_service()));
        }
    }
    // Go accepts whatever strict JSON accepts, apart from depth and the size of numbers, which both limit.
    let text = std::str::from_utf8(body).unwrap_or_default();
    if text.len() < 64 && quorate_json::from_str::<Value>(text).is_ok() && !text.contains(['e', 'E']) {
        assert!(from_slice::<Value>(body).is_ok(), "{text} is refused");
    }
});
