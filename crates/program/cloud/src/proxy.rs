//! Which HTTP proxy a request goes through. The variables mean what they mean to Go programs, such as Consul.

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_base::network::is_in_network;
use quorate_base::percent;

use crate::error::Error;
use crate::local::Environment;
use crate::origin::Origin;
use crate::secret::Secret;

/// An HTTP proxy.
pub(crate) struct Proxy {
    pub(crate) origin: Origin,
    /// The value of `Proxy-Authorization`.
    pub(crate) authorization: Option<Secret>,
}

impl Proxy {
    /// The proxy for a server, unless the server is reached directly.
    pub(crate) fn of(server: &Origin, environment: &Environment) -> Result<Option<Self>, Error> {
        let variable = |name: &str| environment.get(name).or_else(|| environment.get(&name.to_ascii_lowercase()));
        let name = if server.is_tls { "HTTPS_PROXY" } else { "HTTP_PROXY" };
        let mut exceptions = variable("NO_PROXY").unwrap_or_default().split(',');
        if is_local(server) || exceptions.any(|exception| covers(&exception.trim().to_ascii_lowercase(), server)) {
            return Ok(None);
        }
        variable(name).map(Self::parse).transpose().map_err(|error| error.about(name))
    }

    /// Reads `[http[s]://][USER[:PASSWORD]@]HOST[:PORT]`.
    fn parse(url: &str) -> Result<Self, Error> {
        let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
        let (user, server) = rest.rsplit_once('@').map_or((None, rest), |(user, server)| (Some(user), server));
        let basic = |user: &str| {
            let (name, password) = user.split_once(':').unwrap_or((user, ""));
            let pair = format!("{name}:{password}");
            format!("Basic {}", STANDARD.encode(percent::decode_leniently(pair.as_bytes()))).into()
        };
        let origin = Origin::parse(&format!("{}://{server}", scheme.to_ascii_lowercase()))?;
        Ok(Self { origin, authorization: user.map(basic) })
    }
}

/// To a proxy, such a server would be a different one.
fn is_local(server: &Origin) -> bool {
    server.host == "localhost" || server.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Whether an entry of `NO_PROXY` applies: `*`, a network, or an address or a domain with an optional port.
fn covers(exception: &str, server: &Origin) -> bool {
    let ip = server.host.parse::<IpAddr>().ok();
    if let Some((network, length)) = exception.split_once('/') {
        let parts = network.parse().ok().zip(length.parse().ok());
        return parts.zip(ip).is_some_and(|((network, length), ip)| is_in_network(ip, network, length));
    }
    let host = match exception.rsplit_once(':') {
        Some((host, port)) if !host.contains(':') || host.ends_with(']') => {
            if port.parse() != Ok(server.port) {
                return false;
            }
            host
        }
        _ => exception,
    };
    match (host.trim_matches(['[', ']']), ip) {
        ("*", _) => true,
        ("", _) => false,
        (host, Some(ip)) => host.parse() == Ok(ip),
        // With a dot before it, a domain stands only for its subdomains.
        (host, None) => match host.strip_prefix("*.").or(host.strip_prefix('.')) {
            Some(domain) => server.host.ends_with(&format!(".{domain}")),
            None => server.host == host || server.host.ends_with(&format!(".{host}")),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(url: &str, variables: &[(&str, &str)]) -> Result<Option<Proxy>, Error> {
        Proxy::of(&Origin::parse(url).unwrap(), &Environment::of(variables))
    }

    #[test]
    fn exceptions_are_those_of_go() {
        for (exceptions, url, is_direct) in [
            ("", "https://a.test", false),
            ("", "https://localhost", true),
            ("", "https://[::1]:1", true),
            ("*", "https://a.test", true),
            ("b.test, A.test", "https://a.test", true),
            ("a.test", "https://b.a.test", true),
            ("a.test", "https://ba.test", false),
            (".a.test", "https://a.test", false),
            ("*.a.test", "https://b.a.test", true),
            ("a.test:443", "https://a.test", true),
            ("a.test:80", "https://a.test", false),
            ("0.1", "https://10.0.0.1", false),
            ("10.0.0.0/8", "https://10.9.0.1", true),
            ("10.0.0.0/8,::/0,11.0.0.1/33", "https://11.0.0.1", false),
            ("fd00::1", "https://[fd00:0::1]", true),
            ("[fd00::1]:443", "https://[fd00::1]", true),
        ] {
            let found = proxy(url, &[("https_proxy", "proxy.test:3128"), ("no_proxy", exceptions)]).unwrap();
            assert_eq!(found.is_none(), is_direct, "{exceptions} {url}");
        }
    }

    #[test]
    fn a_password_is_decoded_and_never_quoted() {
        let found = proxy("https://a.test", &[("HTTPS_PROXY", "http://me:a%40b@proxy.test/")]).unwrap().unwrap();
        assert_eq!(found.origin.to_string(), "proxy.test:80");
        assert_eq!(found.authorization.unwrap().expose(), "Basic bWU6YUBi");
        let error = proxy("https://a.test", &[("HTTPS_PROXY", "socks5://me:secret@proxy.test")]).err().unwrap();
        assert_eq!(error.to_string(), "HTTPS_PROXY: the URL must start with http:// or https://");
        assert!(proxy("http://a.test", &[("HTTPS_PROXY", "proxy.test")]).unwrap().is_none());
    }
}
