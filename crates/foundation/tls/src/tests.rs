//! Files that OpenSSL has made, in handshakes: which are accepted, and what the error says about the others.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{
    ClientConfig, ClientConnection, Connection, NamedGroup, ServerConfig, ServerConnection, SupportedProtocolVersion,
};

use crate::verifiers::ServerVerifier;
use crate::{OwnCertificate, Purpose, Refusal, Roots, Setup, TlsVersion, Trust, explain, files, pem};

const NAME: &str = "server.dc1.consul";

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/files").join(name)
}

/// The files `a+b` with this extension, one after the other.
fn text(names: &str, extension: &str) -> String {
    names.split('+').map(|name| std::fs::read_to_string(path(&format!("{name}.{extension}"))).unwrap()).collect()
}

fn chain(names: &str) -> Vec<CertificateDer<'static>> {
    pem::certificates(text(names, "pem").as_bytes()).unwrap()
}

fn roots(names: &str) -> Arc<Roots> {
    Arc::new(chain(names).into_iter().collect())
}

fn own(certificates: &str, key: &str) -> Result<OwnCertificate, String> {
    let key = pem::private_key(text(key, "key").as_bytes());
    key.and_then(|key| OwnCertificate::new(chain(certificates), &key)).map_err(|error| error.to_string())
}

/// A client that speaks only this version, and offers only this curve for the key exchange if there is one.
fn client(
    verifier: ServerVerifier,
    own: Arc<SingleCertAndKey>,
    version: &'static SupportedProtocolVersion,
    group: Option<NamedGroup>,
) -> ClientConfig {
    let mut provider = (**Setup::default().client(Trust::Anybody, None).crypto_provider()).clone();
    provider.kx_groups.retain(|known| group.is_none_or(|group| known.name() == group));
    let builder = ClientConfig::builder_with_provider(provider.into()).with_protocol_versions(&[version]).unwrap();
    builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier)).with_client_cert_resolver(own)
}

fn verifier(ca: &str) -> ServerVerifier {
    ServerVerifier { roots: roots(ca), checks_name: true }
}

/// Makes a handshake. An error is that of the side which refused.
fn shake_hands(client: ClientConfig, server: ServerConfig, name: &str) -> Result<(), String> {
    let client = ClientConnection::new(client.into(), name.to_owned().try_into().unwrap()).unwrap();
    let mut sides: [Connection; 2] = [client.into(), ServerConnection::new(server.into()).unwrap().into()];
    while sides.iter().any(|side| side.is_handshaking()) {
        let mut bytes = Vec::new();
        while sides[0].wants_write() {
            sides[0].write_tls(&mut bytes).unwrap();
        }
        let mut rest = bytes.as_slice();
        while !rest.is_empty() {
            sides[1].read_tls(&mut rest).unwrap();
            sides[1].process_new_packets().map_err(|error| explain(&error))?;
        }
        sides.reverse();
    }
    Ok(())
}

#[test]
fn files_are_accepted_and_refused_as_listed() {
    let cases = include_str!("../testdata/cases.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut problems = String::new();
    for case in cases {
        let [ca, certificate, key, name, _, expected] = case.split(" | ").collect::<Vec<_>>()[..] else {
            panic!("{case}")
        };
        for version in [&TLS12, &TLS13] {
            let outcome = own(certificate, key).and_then(|own| {
                let verifier = ServerVerifier { roots: roots(ca), checks_name: name != "-" };
                let server = Setup::default().server(own.resolver(), Some(roots(ca)));
                shake_hands(client(verifier, own.resolver(), version, None), server, &name.replace('-', "any"))
            });
            let words = outcome.err().unwrap_or_else(|| "ok".to_owned());
            if !words.trim_start_matches("tls: failed to verify certificate: x509: ").starts_with(expected) {
                problems += &format!("{case}\n    {version:?}: {words}\n");
            }
            // Each side must refuse on its own, and the client is the first to look.
            let is_about_one_end = name != "-" && (expected.contains("valid for") || expected.contains("relies on"));
            if let (Ok(own), false) = (own(certificate, key), is_about_one_end || certificate == "client-only") {
                let server = Setup::default().server(own.resolver(), Some(roots(ca)));
                let careless = Setup::default().client(Trust::Anybody, Some(own.resolver()));
                let is_accepted = expected == "ok" || expected.starts_with("cannot validate");
                if version == &TLS13 && shake_hands(careless, server, NAME).is_ok() != is_accepted {
                    problems += &format!("{case}\n    the server decides differently\n");
                }
            }
        }
    }
    assert!(problems.is_empty(), "{problems}");
}

#[test]
fn a_certificate_is_useless_without_its_key() {
    let honest = own("leaf", "p256").unwrap().resolver();
    for (certificate, (other, key)) in [
        ("leaf", ("other", "other")),
        ("v1", ("rsa2432", "rsa2432")),
        ("p521", ("leaf", "p256")),
        ("p384", ("p521", "p521")),
        ("ed25519", ("rsa", "rsa")),
    ] {
        let key = own(other, key).unwrap().certified_key().key.clone();
        let copied = Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain(certificate), key)));
        for version in [&TLS12, &TLS13] {
            for (of_client, of_server) in [(&copied, &honest), (&honest, &copied)] {
                let server = Setup::default().server(of_server.clone(), Some(roots("ca")));
                let verifier = ServerVerifier { checks_name: false, ..verifier("ca") };
                let error = shake_hands(client(verifier, of_client.clone(), version, None), server, NAME).unwrap_err();
                assert!(error.contains("invalid signature") || error.contains("sig scheme"), "{certificate}: {error}");
            }
        }
    }
}

#[test]
fn a_server_insists_on_a_certificate_and_on_its_version() {
    let own = own("leaf", "p256").unwrap().resolver();
    let server = Setup { version_min: TlsVersion::V1_3, ..Setup::default() }.server(own.clone(), Some(roots("ca")));
    let anonymous = Setup::default().client(Trust::Verified(roots("ca")), None);
    let error = shake_hands(anonymous, server.clone(), NAME).unwrap_err();
    assert!(error.starts_with("tls: the other side didn't provide a certificate"), "{error}");
    let error = shake_hands(client(verifier("ca"), own, &TLS12, None), server, NAME).unwrap_err();
    assert!(error.starts_with("tls: no version or algorithm that both sides support"), "{error}");
}

#[test]
fn a_server_that_checks_clients_resumes_no_session() {
    let server = Setup::default().server(own("leaf", "p256").unwrap().resolver(), Some(roots("ca")));
    assert!(!server.session_storage.can_cache() && !server.ticketer.enabled());
}

#[test]
fn keys_are_exchanged_on_p521() {
    let own = own("leaf", "p256").unwrap().resolver();
    for version in [&TLS12, &TLS13] {
        let client = client(verifier("ca"), own.clone(), version, Some(NamedGroup::secp521r1));
        assert_eq!(shake_hands(client, Setup::default().server(own.clone(), None), NAME), Ok(()));
    }
}

#[test]
fn the_largest_rsa_key_is_loaded() {
    own("rsa8192", "rsa8192").unwrap();
}

#[test]
fn a_certificate_with_any_byte_changed_is_refused() {
    for (ca, certificates) in [("ca", "v1"), ("ca", "below-middle+middle-permitting"), ("leaf", "leaf")] {
        let roots = roots(ca);
        let intact = chain(certificates);
        let verify =
            |chain: &[CertificateDer<'_>]| roots.verify(&chain[0], &chain[1..], Purpose::Client, None, UnixTime::now());
        assert_eq!(verify(&intact), Ok(()));
        for (position, certificate) in intact.iter().enumerate() {
            for (at, bit) in (0..certificate.len()).flat_map(|at| [(at, 1), (at, 0x80)]) {
                let mut chain = intact.clone();
                let mut changed = certificate.to_vec();
                changed[at] ^= bit;
                chain[position] = changed.into();
                assert!(verify(&chain).is_err(), "{certificates}: certificate {position}, byte {at}, bit {bit}");
            }
        }
    }
}

#[test]
fn other_signatures_are_verified_too() {
    for (ca, certificate) in [("ca", "by-p256-sha512"), ("ca-p384", "by-p384-sha512"), ("ca-p521", "by-p521-sha256")] {
        let mut forged = chain(certificate)[0].to_vec();
        *forged.last_mut().unwrap() ^= 1;
        let verified = roots(ca).verify(&forged.into(), &[], Purpose::Server, None, UnixTime::now());
        assert_eq!(verified, Err(Refusal::UnknownIssuer), "{certificate}");
    }
}

#[test]
fn the_search_for_a_path_is_bounded() {
    // Each of these could have signed each other, so there are 20! paths.
    let leaf = &chain("leaf")[0];
    let circle = vec![chain("other").remove(0); 20];
    assert_eq!(roots("shared").verify(leaf, &circle, Purpose::Server, None, UnixTime::now()), Err(Refusal::TooLarge));
}

#[test]
fn pem_is_read_as_editors_and_tools_leave_it() {
    let ca = text("ca", "pem");
    let leaf = text("leaf", "pem");
    let key = text("p256", "key");
    let damaged = ca.replacen("MII", "M!I", 1);
    for text in [
        format!("\u{feff}{leaf}\u{feff}{key}").replace('\n', "\r\n"),
        format!("Bag Attributes\n    friendlyName: a\n{key}subject=CN = leaf\n{}", leaf.trim_end()),
        format!("{leaf}{key}").replace('\n', " \n  "),
        format!("{damaged}{}{leaf}{}", &ca[..100], key.replace("PRIVATE", "RSA PRIVATE"))
            .replace("-----BEGIN", "\n-----BEGIN"),
        format!("# {ca}{leaf}{key}"),
    ] {
        let certificates = pem::certificates(text.as_bytes()).unwrap();
        assert_eq!(certificates, chain("leaf"), "{text}");
        OwnCertificate::new(certificates, &pem::private_key(text.as_bytes()).unwrap()).unwrap();
    }
}

#[test]
fn an_error_names_the_file_the_cause_and_the_remedy() {
    for (certificate, key, culprit, words) in [
        ("p256.key", "leaf.pem", "p256.key", "it contains no certificate; it has a private key, so check whether"),
        ("leaf.pem", "ca.pem", "ca.pem", "it contains no private key; it has a certificate, so check whether"),
        ("leaf.der", "p256.key", "leaf.der", "it contains no certificate; it seems to be DER or PKCS #12, so convert"),
        ("leaf.pem", "rsa.key", "rsa.key", "it is not the key of the certificate in "),
        ("k1.pem", "p256.key", "k1.pem", "certificate has an ECDSA key on the unsupported curve secp256k1; issue it"),
    ] {
        let error = files::own_certificate(&path(certificate), &path(key)).unwrap_err().to_string();
        assert!(error.starts_with(&format!("{}: {words}", path(culprit).display())), "{error}");
    }
}

#[test]
fn cas_are_found_below_a_directory() {
    let directory = std::env::temp_dir().join(format!("quorate-tls-roots-{}", std::process::id()));
    std::fs::create_dir_all(directory.join("below")).unwrap();
    let read = || files::roots(None, Some(&directory));
    assert!(read().unwrap_err().to_string().contains("there are no files in it"));
    assert!(!files::roots(Some(&path("ca.pem")), Some(&directory)).unwrap().is_empty(), "the file is enough");
    for name in ["ca.pem", "ca.key"] {
        std::fs::copy(path(name), directory.join("below").join(name)).unwrap();
    }
    assert_eq!(read().unwrap().verify(&chain("leaf")[0], &[], Purpose::Server, None, UnixTime::now()), Ok(()));
    std::fs::write(directory.join("empty.pem"), "").unwrap();
    assert_eq!(read().unwrap_err().file(), directory.join("empty.pem"));
    std::fs::remove_dir_all(&directory).unwrap();
}
