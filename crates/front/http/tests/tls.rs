//! The server's certificates: which are accepted, and what the error says about the others.

use std::path::PathBuf;
use std::sync::Arc;

use crate::support::{settings, start};
use quorate_http::Listener;
use quorate_http::tls::{Tls, TlsFiles, TlsVersion};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;

/// Made by `openssl x509 -req -signkey` without extensions.
const VERSION_1: &str = include_str!("../testdata/x509-v1.pem");
const KEY_OF_VERSION_1: &str = include_str!("../testdata/x509-v1-key.pem");

/// Files with a certificate and a key, removed after the test.
struct Files(TlsFiles);

impl Files {
    fn new(name: &str, certificate: &str, key: &str) -> Self {
        let path = |kind: &str| -> PathBuf {
            std::env::temp_dir().join(format!("quorate-tls-{name}-{}.{kind}", std::process::id()))
        };
        let files = TlsFiles {
            certificate_file: path("pem"),
            key_file: path("key"),
            authority_file: None,
            authority_directory: None,
            issuer_file: None,
            verify_clients: false,
            version_min: TlsVersion::V1_2,
            cipher_suites: Vec::new(),
        };
        std::fs::write(&files.certificate_file, certificate).unwrap();
        std::fs::write(&files.key_file, key).unwrap();
        Self(files)
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        for file in [&self.0.certificate_file, &self.0.key_file] {
            let _ = std::fs::remove_file(file);
        }
    }
}

/// Trusts everybody and checks nothing, not even the version of a certificate.
#[derive(Debug)]
struct Careless;

impl ServerCertVerifier for Careless {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        quorate_tls::Setup::default().provider().signature_verification_algorithms.supported_schemes()
    }
}

#[tokio::test]
async fn a_certificate_of_version_1_is_served() {
    let running = start(settings()).await;
    let files = Files::new("v1", VERSION_1, KEY_OF_VERSION_1);
    let tls = Arc::new(Tls::new(&files.0).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = running.server.clone();
    tokio::spawn(async move { server.serve(Listener::Tls(listener, tls)).await });

    let config = ClientConfig::builder_with_provider(quorate_tls::Setup::default().provider());
    let config = config.with_safe_default_protocol_versions().unwrap();
    let config = config.dangerous().with_custom_certificate_verifier(Arc::new(Careless)).with_no_client_auth();
    let stream = TcpStream::connect(address).await.unwrap();
    let connector = TlsConnector::from(Arc::new(config));
    let mut stream = connector.connect("old".try_into().unwrap(), stream).await.unwrap();
    stream.write_all(b"GET /v1/status/leader HTTP/1.1\r\nHost: old\r\nConnection: close\r\n\r\n").await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
}

#[test]
fn an_error_names_the_file_that_is_wrong() {
    let other = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let certificate = other.cert.pem();
    let key = other.signing_key.serialize_pem();
    let cut = certificate.replacen("MII", "MIA", 1);
    let not_its_key = "it is not the key of the certificate in ";
    for (name, certificate, key, is_of_key, problem) in [
        ("other-key", &*certificate, KEY_OF_VERSION_1, true, not_its_key),
        ("other-key-v1", VERSION_1, &*key, true, not_its_key),
        ("no-key", &*certificate, VERSION_1, true, "it contains no private key"),
        ("no-certificate", &*key, &*key, false, "it contains no certificate"),
        ("broken", &*cut, &*key, false, "the certificate is malformed"),
    ] {
        let files = Files::new(name, certificate, key);
        let error = Tls::new(&files.0).unwrap_err();
        let culprit = if is_of_key { &files.0.key_file } else { &files.0.certificate_file };
        assert_eq!(error.file(), culprit, "{name}: {error}");
        assert!(error.to_string().contains(problem), "{name}: {error}");
    }
}
