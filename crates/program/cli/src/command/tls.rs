//! `tls ca create` and `tls cert create`: files for TLS in the current directory, with Consul's names and messages.
//!
//! Nothing is overwritten. Keys are readable by their owner only, whatever the umask.
//!
//! `tls ca roots` and `tls ca rotate` are about a different CA: the one that is built into the servers.

mod certificate;

use std::fs::OpenOptions;
use std::io::{ErrorKind, Write as _};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use quorate_ca::template::Profile;

use self::certificate::{Ca, Created, Subject};
use super::output::{Failure, print, print_block};
use crate::flags::{HttpFlags, TlsCaCreateFlags, TlsCertCreateFlags};

/// What Consul puts into the names of files for -domain.
const DOMAIN: &str = "#DOMAIN#";

/// The longest validity, a thousand years. Dates in certificates end with the year 9999.
const DAYS_MAX: i64 = 365_000;

/// How many certificates of a kind may be in one directory, as in Consul.
const NUMBERS: std::ops::RangeInclusive<u32> = 0..=10_000;

/// The warning with each server certificate.
const SERVER_WARNING: &str = "==> WARNING: Whoever has a server certificate can join the cluster as a server and read all of\n    \
    its data, including ACL tokens. Keep it on servers only, and as safe as the CA key.";

/// Creates a certificate authority.
pub(super) fn create_ca(flags: TlsCaCreateFlags) -> Result<(), Failure> {
    let domain = flags.domain;
    let names = [format!("{domain}-agent-ca.pem"), format!("{domain}-agent-ca-key.pem")];
    if let Some(name) = names.iter().find(|name| exists(name)) {
        return Err(already_exists(name));
    }
    let mut permitted_domains = Vec::new();
    if flags.name_constraint.unwrap_or(false) {
        permitted_domains = flags.additional_name_constraint;
        permitted_domains.extend([domain.clone(), "localhost".to_owned()]);
    }
    let uri = (!flags.cluster_id.is_empty()).then(|| format!("spiffe://{}.{domain}", flags.cluster_id).to_lowercase());
    let created = certificate::create_ca(&flags.common_name, days(flags.days)?, &permitted_domains, uri);
    save(&names, &created.map_err(Failure::of("Error creating the CA"))?)
}

/// Prints the roots of the built-in CA.
pub(super) async fn print_roots(flags: &HttpFlags) -> Result<(), Failure> {
    let failed = "Error getting the roots";
    let roots = flags.client().await?.ca_roots().await.map_err(Failure::of(failed))?;
    if roots.is_empty() {
        return Err(Failure::of(failed)("there are none until the first client agent has asked for a certificate"));
    }
    print_block(roots.iter().map(|root| root.root_cert.trim_end()).collect::<Vec<_>>().join("\n"))
}

/// Replaces the root of the built-in CA.
pub(super) async fn rotate(flags: &HttpFlags) -> Result<(), Failure> {
    let roots = flags.client().await?.ca_rotate().await.map_err(Failure::of("Error rotating the root"))?;
    print(match roots.get(1) {
        Some(old) => format!("A new root signs from now on. The old one is trusted until {}.", old.trusted_until),
        None => "A new root signs from now on.".to_owned(),
    })
}

/// Creates a certificate that a CA signs.
pub(super) fn create_certificate(flags: TlsCertCreateFlags) -> Result<(), Failure> {
    let wanted = [(flags.server, "server"), (flags.client, "client"), (flags.cli, "cli")];
    let wanted: Vec<&str> = wanted.iter().filter(|(flag, _)| flag.unwrap_or(false)).map(|(_, kind)| *kind).collect();
    let [kind] = wanted[..] else {
        return Err(Failure::new("Please provide either -server, -client, or -cli"));
    };
    if !flags.node.is_empty() && kind != "server" {
        return Err(Failure::new("-node requires -server"));
    }
    let subject = subject(&flags, kind)?;
    let names = free_names(&format!("{}-{kind}-{}", flags.dc, flags.domain))?;
    let [ca_file, key_file] = [&flags.ca, &flags.key].map(|file| file.replacen(DOMAIN, &flags.domain, 1));
    let read = |file: &str, what: &str| {
        std::fs::read(file).map_err(|error| Failure::new(format!("Error reading {what}: open {file}: {error}")))
    };
    let certificate = read(&ca_file, "CA")?;
    let key = read(&key_file, "CA key")?;
    if kind == "server" {
        print_block(SERVER_WARNING)?;
    }
    print(format!("==> Using {ca_file} and {key_file}"))?;
    let ca = Ca::from_pem(&certificate, &key);
    let ca = ca.map_err(Failure::of(&format!("Error using {ca_file} and {key_file}")))?;
    let created = ca.create_certificate(&subject, days(flags.days)?);
    save(&names, &created.map_err(Failure::of("Error creating the certificate"))?)
}

/// Who the certificate is for.
fn subject(flags: &TlsCertCreateFlags, kind: &str) -> Result<Subject, Failure> {
    let datacenter = &flags.dc;
    let domain = &flags.domain;
    let name = format!("{kind}.{datacenter}.{domain}");
    let given = |values: &[String]| -> Vec<String> {
        values.iter().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty()).collect()
    };
    let mut dns_names = given(&flags.additional_dnsname);
    if !flags.node.is_empty() {
        dns_names.push(format!("{}.server.{datacenter}.{domain}", flags.node));
    }
    dns_names.extend([name.clone(), "localhost".to_owned()]);
    let parse = |ip: String| {
        ip.parse::<IpAddr>().map_err(|_| Failure::new(format!("-additional-ipaddress: {ip:?} is not an IP address")))
    };
    let mut ip_addresses: Vec<IpAddr> =
        given(&flags.additional_ipaddress).into_iter().map(parse).collect::<Result<_, _>>()?;
    if kind != "cli" {
        ip_addresses.push(Ipv4Addr::LOCALHOST.into());
    }
    let profile = if kind == "cli" { Profile::Cli } else { Profile::Node };
    Ok(Subject { name, dns_names, ip_addresses, profile })
}

fn days(days: i64) -> Result<u32, Failure> {
    match u32::try_from(days) {
        Ok(number) if (1..=DAYS_MAX).contains(&days) => Ok(number),
        _ => Err(Failure::new(format!("-days must be between 1 and {DAYS_MAX}"))),
    }
}

/// The next names for a certificate and its key that are both free.
fn free_names(prefix: &str) -> Result<[String; 2], Failure> {
    let mut names = NUMBERS.map(|number| [format!("{prefix}-{number}.pem"), format!("{prefix}-{number}-key.pem")]);
    let free = names.find(|names| !names.iter().any(|name| exists(name)));
    free.ok_or_else(|| Failure::new("Could not find a filename that doesn't already exist"))
}

/// Whether this path exists, even as a dangling symlink.
fn exists(name: &str) -> bool {
    Path::new(name).symlink_metadata().is_ok()
}

fn already_exists(name: &str) -> Failure {
    Failure::new(format!("{name} already exists."))
}

/// Writes a certificate and its key.
fn save([certificate_file, key_file]: &[String; 2], created: &Created) -> Result<(), Failure> {
    save_as(certificate_file, &created.certificate, 0o644)?;
    save_as(key_file, &created.key, 0o600)
}

fn save_as(name: &str, content: &str, mode: u32) -> Result<(), Failure> {
    let mut file = match OpenOptions::new().write(true).create_new(true).mode(mode).open(name) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return Err(already_exists(name)),
        opened => opened.map_err(Failure::of(&format!("open {name}")))?,
    };
    let written = file.write_all(content.as_bytes()).and_then(|()| file.sync_all());
    if written.is_err() {
        // Half a file would be in the way of the next try.
        let _ = std::fs::remove_file(name);
    }
    written.map_err(Failure::of(&format!("write {name}")))?;
    print(format!("==> Saved {name}"))
}
