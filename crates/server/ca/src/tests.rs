//! The life of a CA over years. `testing/acceptance/service-ca` has OpenSSL judge its certificates.

use std::time::Duration;

use quorate_state::{ServiceCa, ServiceCaConfig};
use quorate_tls::{Purpose, Roots};
use rustls::pki_types::UnixTime;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::roots::ROOTS_MAX;
use crate::*;

const START: u64 = 1_800_000_000_000;
const DAY: u64 = 24 * 3_600_000;

fn config(settings: Value) -> ServiceCaConfig {
    initial_config(None, settings.as_object().unwrap().clone())
}

fn empty() -> ServiceCa {
    ServiceCa { config: config(json!({})), ..ServiceCa::default() }
}

fn maintained(ca: &ServiceCa, now: u64) -> ServiceCa {
    primary::maintain(ca, Uuid::max(), now).unwrap()
}

fn configured(ca: &ServiceCa, settings: Value, now: u64) -> Result<ServiceCa, Error> {
    primary::configure(ca, config(settings), Uuid::max(), now)
}

fn key() -> Key {
    Key::generate(KeyKind::P256).unwrap()
}

fn rotated(ca: &ServiceCa, now: u64) -> Result<ServiceCa, Error> {
    configured(ca, json!({"PrivateKey": key().pem.exposed}), now)
}

fn followed(ca: &ServiceCa, primary: &ServiceCa, now: u64) -> ServiceCa {
    let (mut ca, settings, key) = (ca.clone(), Settings::of(&ca.config).unwrap(), key());
    if secondary::needs_intermediate(&ca, &settings, &primary.roots, now) {
        let signed = Signer::of(primary, now).unwrap().sign_intermediate(&key.public).unwrap();
        ca = secondary::install(&ca, (&primary.cluster_id, &primary.roots), (signed, key), now).unwrap();
    }
    secondary::copy_roots(&mut ca, &settings, &primary.roots, now);
    ca
}

fn leaf(ca: &ServiceCa, now: u64) -> String {
    Signer::of(ca, now).unwrap().sign_leaf("dc1", "web", &key().public).unwrap()
}

fn trusts(ca: &ServiceCa, chain: &str, now: u64) -> bool {
    let roots: Roots = ca.roots.iter().flat_map(|root| certificate::all(&root.certificate).unwrap()).collect();
    let chain = certificate::all(chain).unwrap();
    let now = UnixTime::since_unix_epoch(Duration::from_millis(now));
    roots.verify(&chain[0], &chain[1..], Purpose::Server, None, now).is_ok()
}

fn all_trust_each_other(all: &[&ServiceCa], now: u64) -> bool {
    all.iter().map(|ca| leaf(ca, now)).all(|leaf| all.iter().all(|ca| trusts(ca, &leaf, now)))
}

#[test]
fn two_datacenters_trust_each_other_before_and_after_every_renewal() {
    // Until after 2049, when dates change their form.
    let mut first = maintained(&empty(), START);
    let mut roots = 0;
    let mut intermediates = 0;
    let mut second = followed(&empty(), &first, START);
    for now in (0..60).map(|step| START + step * 150 * DAY) {
        let next_first = maintained(&first, now);
        let next_second = followed(&second, &next_first, now);
        assert!(all_trust_each_other(&[&first, &second, &next_first, &next_second], now));
        roots += usize::from(next_first.key != first.key);
        intermediates += usize::from(next_second.key != second.key);
        (first, second) = (next_first, next_second);
        assert!(maintained(&first, now) == first && followed(&second, &first, now) == second, "nothing is left to do");
    }
    assert_eq!((roots, intermediates, first.roots.len(), second.roots.len()), (2, 29, 1, 1));
}

#[test]
fn the_old_root_and_the_cross_signature_are_dropped_in_time() {
    let old = maintained(&empty(), START);
    let new = rotated(&old, START).unwrap();
    let counts = [5, 6, 7].map(|days| maintained(&new, START + days * DAY).roots);
    assert_eq!(counts.map(|it| (it.len(), active_root(&it).unwrap().intermediates.len())), [(2, 1), (1, 1), (1, 0)]);
    let is_current = |ca| is_signer_of(&new.roots[1], &Certificate::read(&leaf(ca, START)).unwrap());
    assert!(is_current(&new) && !is_current(&old));
}

#[test]
fn a_root_from_the_future_is_reported_and_stays_until_the_operator_rotates_it() {
    let future = maintained(&empty(), START + 365 * DAY);
    assert!(primary::is_from_the_future(&future, START));
    assert_eq!(maintained(&future, START).roots, future.roots);
    let ca = rotated(&future, START).unwrap();
    assert!(!primary::is_from_the_future(&ca, START) && trusts(&ca, &leaf(&ca, START), START));
}

#[test]
fn a_promoted_datacenter_cross_signs_its_root() {
    let first = maintained(&empty(), START);
    let second = followed(&empty(), &first, START);
    let promoted = maintained(&second, START);
    assert!(primary::has_root_key(&promoted));
    assert!(all_trust_each_other(&[&first, &second, &promoted, &followed(&first, &promoted, START)], START));
}

#[test]
fn an_operators_root_is_never_replaced_but_can_be_after_it_has_expired() {
    let source = maintained(&empty(), START);
    let root = &source.roots[0].certificate;
    let end = source.roots[0].not_after_ms;
    let bundle = format!("{root}{}", source.key.exposed);
    let ca = configured(&empty(), json!({"private_key": bundle, "root_cert": bundle}), START).unwrap();
    assert_eq!(ca.roots[0].certificate, *root, "the key is not published");
    assert_eq!(Certificate::read(&leaf(&ca, end - DAY)).unwrap().valid_ms.end, end);
    assert!(maintained(&ca, end) == ca && Signer::of(&ca, end).is_err());
    assert!(all_trust_each_other(&[&rotated(&ca, end).unwrap()], end));
}

#[test]
fn leaving_a_different_provider_takes_force() {
    let mut restored = maintained(&empty(), START);
    (restored.config.provider, restored.key) = ("vault".into(), "".into());
    assert_eq!(primary::maintain(&restored, Uuid::max(), START), Err(Error::Provider("vault".into())));
    assert!(configured(&restored, json!({}), START).unwrap_err().to_string().contains("ForceWithoutCrossSigning"));
    let forced = ServiceCaConfig { force_without_cross_signing: true, ..config(json!({})) };
    let ca = primary::configure(&restored, forced, Uuid::nil(), START).unwrap();
    assert!(ca.cluster_id == restored.cluster_id && !trusts(&restored, &leaf(&ca, START), START));
}

#[test]
fn the_number_of_roots_is_bounded() {
    let full = (0..ROOTS_MAX).fold(empty(), |ca, _| rotated(&ca, START).unwrap());
    assert!(rotated(&full, START).unwrap_err().to_string().starts_with("32 roots"));
    assert_eq!(followed(&maintained(&empty(), START), &full, START).roots.len(), ROOTS_MAX);
    assert_eq!(rotated(&full, START + 6 * DAY).unwrap().roots.len(), 2);
}

#[test]
fn nothing_is_signed_but_one_public_key() {
    let ca = maintained(&empty(), START);
    let public = key().public;
    for bytes in [&[][..], &public[..40], &[&public[..], &[0xa3, 0]].concat()] {
        assert!(Signer::of(&ca, START).unwrap().sign_leaf("dc1", "web", bytes).is_err());
    }
}
