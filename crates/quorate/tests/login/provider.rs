//! One HTTPS server that plays an OIDC provider and the API server of Kubernetes.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rcgen::PublicKeyData as _;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};

/// A JWT that only Kubernetes understands. Its payload is the status of its review.
pub(crate) fn service_account_token(status: &Value) -> String {
    format!("eyJhbGciOiJSUzI1NiJ9.{}.c2lnbmVk", URL_SAFE_NO_PAD.encode(status.to_string()))
}

pub(crate) struct Provider {
    pub(crate) url: String,
    /// The certificate of its server, in PEM.
    pub(crate) authority: String,
    /// The credential that may review tokens.
    pub(crate) reviewer: String,
    key: rcgen::KeyPair,
    /// The requests to Kubernetes, with what matters of each.
    pub(crate) reviews: Mutex<Vec<String>>,
}

impl Provider {
    /// It runs until the test program ends.
    pub(crate) fn start() -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).unwrap();
        let tls = ServerConfig::builder_with_provider(quorate_tls::Setup::default().provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![own.cert.der().clone()], key);
        let provider = Arc::new(Self {
            url: format!("https://{}", listener.local_addr().unwrap()),
            authority: own.cert.pem(),
            reviewer: service_account_token(&json!("reviewer")),
            key: rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
            reviews: Mutex::default(),
        });
        let serving = provider.clone();
        let tls = Arc::new(tls.unwrap());
        // A client that doesn't trust the certificate hangs up.
        std::thread::spawn(move || listener.incoming().flatten().for_each(|stream| drop(serving.serve(stream, &tls))));
        provider
    }

    /// The key that signs its tokens, in PEM.
    pub(crate) fn public_key(&self) -> String {
        self.key.public_key_pem()
    }

    /// A token with these claims, which is otherwise valid for an hour.
    pub(crate) fn token(&self, claims: &Value) -> String {
        let now_s = quorate_base::Host::real().wall.now_ms() / 1_000;
        let all = crate::login::with(json!({ "iss": self.url, "iat": now_s, "exp": now_s + 3_600 }), claims);
        let signed = [r#"{"alg":"ES256","kid":"1"}"#, &all.to_string()].map(|it| URL_SAFE_NO_PAD.encode(it)).join(".");
        let random = SystemRandom::new();
        let key =
            EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, self.key.serialized_der(), &random).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(key.sign(&random, signed.as_bytes()).unwrap()))
    }

    fn serve(&self, stream: TcpStream, tls: &Arc<ServerConfig>) -> std::io::Result<()> {
        let mut stream = BufReader::new(StreamOwned::new(ServerConnection::new(tls.clone()).unwrap(), stream));
        let mut head = String::new();
        while stream.read_line(&mut head)? > "\r\n".len() {}
        let header = |name: &str| {
            let mut headers = head.lines().filter_map(|line| line.split_once(": "));
            headers.find(|(found, _)| found.eq_ignore_ascii_case(name)).map_or("", |(_, value)| value)
        };
        let mut body = String::new();
        (&mut stream).take(header("Content-Length").parse().unwrap_or(0)).read_to_string(&mut body)?;
        let request = head.split(" HTTP/").next().unwrap_or_default();
        let (status, answer) = match request.contains(" /api") {
            true => self.kubernetes(request, header("Authorization"), header("Content-Type"), &body),
            false => self.oidc(request, &body),
        };
        let answer = answer.to_string();
        let stream = stream.get_mut();
        let headers =
            format!("Connection: close\r\nContent-Type: application/json\r\nContent-Length: {}", answer.len());
        stream.write_all(format!("HTTP/1.1 {status}\r\n{headers}\r\n\r\n{answer}").as_bytes())?;
        stream.flush()
    }

    fn oidc(&self, request: &str, body: &str) -> (&'static str, Value) {
        let url = &self.url;
        let point = self.key.der_bytes();
        let answer = match request {
            "GET /.well-known/openid-configuration" => json!({
                "issuer": url,
                "jwks_uri": format!("{url}/keys"),
                "authorization_endpoint": format!("{url}/authorize"),
                "token_endpoint": format!("{url}/token"),
            }),
            "GET /keys" => {
                let [x, y] = [&point[1..33], &point[33..]].map(|number| URL_SAFE_NO_PAD.encode(number));
                json!({ "keys": [{ "kty": "EC", "crv": "P-256", "kid": "1", "x": x, "y": y }] })
            }
            // There is no browser: the test passes the nonce off as the code.
            "POST /token" => {
                let claims = json!({ "aud": "us", "team": "web", "nonce": parameter(body, "code") });
                json!({ "id_token": self.token(&claims) })
            }
            _ => return ("404 Not Found", Value::Null),
        };
        ("200 OK", answer)
    }

    fn kubernetes(&self, request: &str, authorization: &str, content_type: &str, body: &str) -> (&'static str, Value) {
        let failure =
            |message: &str| json!({ "kind": "Status", "apiVersion": "v1", "status": "Failure", "message": message });
        let review: Value = quorate_json::from_str(body).unwrap_or_default();
        let sent = format!("{request} {content_type} {} {} {}", review["apiVersion"], review["kind"], review["spec"]);
        self.reviews.lock().unwrap().push(if body.is_empty() { request.to_owned() } else { sent });
        if authorization != format!("Bearer {}", self.reviewer) {
            return ("401 Unauthorized", failure("Unauthorized"));
        }
        if let Some(token) = review["spec"]["token"].as_str() {
            let status = URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap()).unwrap();
            let status: Value = quorate_json::from_slice(&status).unwrap();
            return ("201 Created", crate::login::with(review, &json!({ "status": status })));
        }
        let annotations = match request.rsplit('/').next() {
            Some("web") => json!({}),
            Some("renamed") => json!({ "consul.hashicorp.com/service-name": "billing" }),
            _ => return ("404 Not Found", failure("serviceaccounts \"gone\" not found")),
        };
        ("200 OK", json!({ "kind": "ServiceAccount", "apiVersion": "v1", "metadata": { "annotations": annotations } }))
    }
}

/// A field of a query or a form, as it is written.
pub(crate) fn parameter<'a>(fields: &'a str, name: &str) -> &'a str {
    fields.split(['?', '&']).find_map(|field| field.strip_prefix(name)?.strip_prefix('=')).unwrap()
}
