//! Verifies that a certificate comes from a trusted root, by the rules of Go's `crypto/x509`.
//!
//! A certificate is trusted if it is one of the roots itself, or if a path of signatures leads to it from one. The
//! intermediates may come in any order, and with others that play no part. Each certificate of the path, the root too,
//! must be valid now, allow the purpose, and keep the limits of those above it.

use rustls::DistinguishedName;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use crate::certificate::Certificate;
use crate::constraints::Constraints;
use crate::refusal::{Purpose, Refusal, Unusable, seconds};
use crate::{names, policies};

/// The most intermediates in a path. Real ones have up to three.
const INTERMEDIATES_MAX: usize = 10;
/// The most certificates that are tried as the next of a path, for one chain.
const STEPS_MAX: usize = 200;
/// The most signatures that are verified for one chain. One on P-521 takes about a millisecond.
const SIGNATURES_MAX: usize = 50;
/// The most comparisons of a name with a constraint, for one chain; as in Go.
const COMPARISONS_MAX: usize = 250_000;

/// The certificates that are trusted.
#[derive(Clone, Debug, Default)]
pub struct Roots(Vec<Root>);

#[derive(Clone, Debug)]
struct Root {
    der: CertificateDer<'static>,
    subject: Vec<u8>,
}

impl Extend<CertificateDer<'static>> for Roots {
    /// Leaves out those that are malformed, as Go does.
    fn extend<I: IntoIterator<Item = CertificateDer<'static>>>(&mut self, certificates: I) {
        self.0.extend(certificates.into_iter().filter_map(|der| {
            let subject = Certificate::parse(&der).ok()?.subject().to_vec();
            Some(Root { der, subject })
        }));
    }
}

impl FromIterator<CertificateDer<'static>> for Roots {
    fn from_iter<I: IntoIterator<Item = CertificateDer<'static>>>(certificates: I) -> Self {
        let mut roots = Self::default();
        roots.extend(certificates);
        roots
    }
}

impl Roots {
    /// Whether nothing is trusted.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Trusts these too.
    pub fn append(&mut self, mut others: Self) {
        self.0.append(&mut others.0);
    }

    /// Fails if no root can ever verify anything again, with the reason for the first.
    pub fn check(&self, now: UnixTime) -> Result<(), Unusable> {
        let mut first = None;
        for root in &self.0 {
            let root = Certificate::parse(&root.der)?;
            match root.check(seconds(now)) {
                Ok(()) | Err(Refusal::NotYetValid(_)) => return Ok(()),
                Err(refusal) => first = first.or_else(|| Some(root.blame(refusal))),
            }
        }
        Err(first.map_or_else(|| Unusable::new("there is no CA to verify with", "set ca_file"), Unusable::from))
    }

    /// Verifies a certificate, which must be valid for the name if there is one.
    pub fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        purpose: Purpose,
        name: Option<&ServerName<'_>>,
        now: UnixTime,
    ) -> Result<(), Refusal> {
        let leaf = Certificate::parse(certificate)?;
        let now = seconds(now);
        leaf.check(now)?;
        name.map_or(Ok(()), |name| names::check(&leaf, name))?;
        leaf.check_purpose(purpose)?;
        if self.0.iter().any(|root| *root.der == **certificate) {
            return Ok(());
        }
        leaf.algorithm()?;
        let intermediates: Vec<_> = intermediates.iter().filter_map(|der| Certificate::parse(der).ok()).collect();
        let budget = Budget { steps: STEPS_MAX, signatures: SIGNATURES_MAX, comparisons: COMPARISONS_MAX };
        Search { roots: self, intermediates: &intermediates, purpose, now, budget }.extend(&mut vec![&leaf])
    }

    pub fn certificates(&self) -> impl Iterator<Item = &CertificateDer<'static>> {
        self.0.iter().map(|root| &root.der)
    }

    /// For a server to tell its clients which certificates it accepts.
    pub(crate) fn subjects(&self) -> Vec<DistinguishedName> {
        self.0.iter().map(|root| root.subject.clone().into()).collect()
    }
}

/// The work that is left for one chain.
struct Budget {
    steps: usize,
    signatures: usize,
    comparisons: usize,
}

fn spend(left: &mut usize, amount: usize) -> Result<(), Refusal> {
    *left = left.checked_sub(amount).ok_or(Refusal::TooLarge)?;
    Ok(())
}

/// A depth-first search for a path. A path lists the leaf first, and then the issuer of each certificate.
struct Search<'s> {
    roots: &'s Roots,
    intermediates: &'s [Certificate<'s>],
    purpose: Purpose,
    now: i64,
    budget: Budget,
}

impl<'s> Search<'s> {
    /// Continues a path up to a root. If there is no way, the error is that of the first which led to one.
    fn extend(&mut self, path: &mut Vec<&'s Certificate<'s>>) -> Result<(), Refusal> {
        let issuer = path.last().copied().ok_or(Refusal::UnknownIssuer)?.issuer();
        let mut reason = Refusal::UnknownIssuer;
        let mut note = |refusal| {
            if reason == Refusal::UnknownIssuer {
                reason = refusal;
            }
        };
        for root in self.roots.0.iter().filter(|root| root.subject == issuer) {
            match self.check(path, &Certificate::parse(&root.der)?) {
                Ok(()) => return Ok(()),
                Err(refusal) => note(refusal),
            }
        }
        for next in self.intermediates.iter().filter(|next| next.subject() == issuer) {
            if path.len() > INTERMEDIATES_MAX || path.iter().any(|used| std::ptr::eq(*used, next)) {
                continue;
            }
            spend(&mut self.budget.steps, 1)?;
            path.push(next);
            let found = self.extend(path);
            path.pop();
            match found {
                Ok(()) => return Ok(()),
                Err(refusal) => note(refusal),
            }
        }
        Err(reason)
    }

    /// Checks a path that reaches a root by its names. The leaf's own checks are done.
    fn check(&mut self, path: &[&Certificate<'_>], root: &Certificate<'_>) -> Result<(), Refusal> {
        // From the root down, so that no time is spent on keys that nobody vouches for.
        let mut key = root.key().map_err(|refusal| root.blame(refusal))?;
        for certificate in path.iter().rev() {
            spend(&mut self.budget.signatures, 1)?;
            let blame = |refusal| certificate.blame(refusal);
            if !certificate.is_signed(key, certificate.algorithm().map_err(blame)?) {
                return Err(Refusal::UnknownIssuer);
            }
            key = certificate.key().map_err(blame)?;
        }
        for (position, ca) in path.iter().enumerate().skip(1) {
            let checked = ca.check_as_ca(position - 1).and_then(|()| self.check_issuer(ca, &path[..position]));
            checked.map_err(|refusal| ca.blame(refusal))?;
        }
        let checked = root.check_as_root(path.len() - 1).and_then(|()| self.check_issuer(root, path));
        checked.map_err(|refusal| root.blame(refusal))?;
        policies::check(path[1..].iter().rev().map(|ca| ca.policies()), path[0].policies())
    }

    fn check_issuer(&mut self, ca: &Certificate<'_>, below: &[&Certificate<'_>]) -> Result<(), Refusal> {
        ca.check(self.now)?;
        ca.check_purpose(self.purpose)?;
        let Some(extension) = ca.name_constraints() else { return Ok(()) };
        let constraints = Constraints::read(extension)?;
        for name in below.iter().flat_map(|certificate| certificate.names()) {
            spend(&mut self.budget.comparisons, constraints.count())?;
            constraints.check(name)?;
        }
        Ok(())
    }
}
