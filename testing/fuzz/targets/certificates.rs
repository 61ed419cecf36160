//! Certificates in DER, as a leaf, an intermediate and a root, and PEM text. Whatever is refused can be put into words.

#![no_main]

use std::sync::LazyLock;
use std::time::Duration;

use libfuzzer_sys::fuzz_target;
use quorate_tls::{Purpose, Roots, Unusable, pem};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

/// A root, and a leaf that it has signed.
static KNOWN: LazyLock<[CertificateDer<'static>; 2]> = LazyLock::new(|| {
    let (root, leaf) = (
        include_str!("../../../crates/foundation/tls/testdata/files/ca.pem"),
        include_str!("../../../crates/foundation/tls/testdata/files/leaf.pem"),
    );
    [root, leaf].map(|text| pem::certificates(text.as_bytes()).unwrap().remove(0))
});

fuzz_target!(|bytes: &[u8]| {
    let _ = (pem::certificates(bytes), pem::private_key(bytes));
    let ([root, leaf], unknown) = (&*KNOWN, CertificateDer::from(bytes.to_vec()));
    let name = ServerName::try_from("server.dc1.consul").unwrap();
    // In the year 2065, when the known ones are valid.
    let now = UnixTime::since_unix_epoch(Duration::from_secs(3_000_000_000));
    for (root, leaf) in [(root, &unknown), (&unknown, leaf), (&unknown, &unknown)] {
        let roots = Roots::from_iter([root.clone()]);
        if let Err(refusal) = roots.verify(leaf, std::slice::from_ref(&unknown), Purpose::Server, Some(&name), now) {
            assert!(!Unusable::from(refusal).to_string().contains('\n'));
        }
    }
});
