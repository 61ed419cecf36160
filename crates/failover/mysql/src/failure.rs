//! What the failure of a connection or a statement says about a server. Pure.

use std::io;

use quorate_mysql_wire::LoginError;
use quorate_topology::{ProbeError, Symptom};
use rustix::io::Errno;

use crate::reading::ReadingError;

/// Why a connection or a statement failed.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) symptom: Symptom,
    /// The server's number for the error, if it has sent one.
    pub(crate) code: Option<u16>,
    pub(crate) message: String,
}

impl Failure {
    pub(crate) fn new(symptom: Symptom, message: impl Into<String>) -> Self {
        Self { symptom, code: None, message: message.into() }
    }

    pub(crate) fn of_server(code: u16, message: &str) -> Self {
        Self { symptom: symptom_of_code(code), code: Some(code), message: format!("error {code}: {message}") }
    }
}

/// The server lives, but what it has said won't do.
impl From<String> for Failure {
    fn from(message: String) -> Self {
        Self::new(Symptom::Refusing, message)
    }
}

impl From<&str> for Failure {
    fn from(message: &str) -> Self {
        message.to_owned().into()
    }
}

impl From<LoginError> for Failure {
    fn from(error: LoginError) -> Self {
        const UNTRUSTED: &str = "it asks for the password itself, and anybody who may replicate could have named it. If it \
            is yours, discover it, or list it in failover.trusted_hosts";
        if error == LoginError::Withheld { UNTRUSTED.into() } else { error.to_string().into() }
    }
}

impl From<ReadingError> for Failure {
    fn from(error: ReadingError) -> Self {
        error.to_string().into()
    }
}

impl From<Failure> for ProbeError {
    fn from(Failure { symptom, message, .. }: Failure) -> Self {
        Self { symptom, message }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::new(Symptom::Gone, "the connection was closed"),
            _ => Self::new(symptom_of_io(&error), quorate_tls::explain_io(&error)),
        }
    }
}

fn symptom_of_code(code: u16) -> Symptom {
    match code {
        // Too many in all, too many of this user, no thread left, and a limit of the account.
        1040 | 1203 | 1135 | 1226 => Symptom::TooManyConnections,
        // Also while it shuts down: it may still be sending its last transactions.
        _ => Symptom::Refusing,
    }
}

fn symptom_of_io(error: &io::Error) -> Symptom {
    // These are about our own host: no descriptor, memory or port left, or a rule that forbids connecting.
    const OWN: [Errno; 8] = {
        use Errno as E;
        [E::MFILE, E::NFILE, E::NOMEM, E::NOBUFS, E::ADDRNOTAVAIL, E::AFNOSUPPORT, E::ACCESS, E::PERM]
    };
    match (Errno::from_io_error(error), error.kind()) {
        (Some(errno), _) if OWN.contains(&errno) => Symptom::Untried,
        (_, io::ErrorKind::TimedOut) => Symptom::Silent,
        (Some(_), _) => Symptom::Gone,
        // Something has answered, with a certificate or a packet that won't do.
        (None, _) => Symptom::Refusing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trouble_of_our_own_host_says_nothing_about_the_server() {
        let symptom = |errno: Errno| symptom_of_io(&errno.into());
        assert_eq!([Errno::MFILE, Errno::ADDRNOTAVAIL].map(symptom), [Symptom::Untried; 2]);
        assert_eq!([Errno::CONNREFUSED, Errno::CONNRESET, Errno::HOSTUNREACH].map(symptom), [Symptom::Gone; 3]);
    }
}
