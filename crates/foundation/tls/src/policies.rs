//! Certificate policies (RFC 5280, section 6.1). Any policy will do, so they matter only if a CA requires one.
//!
//! The RFC builds a tree to report which policies are valid. We only ask whether one is, so its last level is enough.

use std::collections::BTreeSet;

use x509_parser::asn1_rs::{Any, Class, FromDer as _, Tag};

use crate::der::elements;
use crate::refusal::Refusal;

/// The encoded identifier of `anyPolicy`, 2.5.29.32.0.
const ANY: &[u8] = &[85, 29, 32, 0];

/// The policy extensions of a certificate, still encoded. They are parsed only after its signature is verified.
#[derive(Clone, Copy, Default)]
pub(crate) struct Policies<'a> {
    pub(crate) asserted: Option<&'a [u8]>,
    pub(crate) mappings: Option<&'a [u8]>,
    pub(crate) constraints: Option<&'a [u8]>,
    pub(crate) inhibit_any: Option<&'a [u8]>,
    pub(crate) is_self_issued: bool,
}

/// Checks a path, given its intermediates from the top down. As in Go, the root's extensions don't count.
pub(crate) fn check<'a>(cas: impl Iterator<Item = Policies<'a>>, leaf: Policies<'a>) -> Result<(), Refusal> {
    let mut state =
        State { valid: BTreeSet::from([ANY]), until_required: u32::MAX, mapping_left: u32::MAX, any_left: u32::MAX };
    for ca in cas {
        state.narrow(ca, state.any_left > 0 || ca.is_self_issued)?;
        state.map(ca)?;
        if !ca.is_self_issued {
            state.count_certificate();
        }
        state.limit(ca)?;
    }
    state.narrow(leaf, state.any_left > 0)?;
    state.count_certificate();
    state.limit(leaf)?;
    if state.until_required == 0 && state.valid.is_empty() { Err(Refusal::Policy) } else { Ok(()) }
}

/// The policies that are valid so far, and how many more certificates may come before each limit applies.
struct State<'a> {
    valid: BTreeSet<&'a [u8]>,
    until_required: u32,
    mapping_left: u32,
    any_left: u32,
}

impl<'a> State<'a> {
    /// Keeps the policies that the certificate asserts.
    fn narrow(&mut self, certificate: Policies<'a>, allows_any: bool) -> Result<(), Refusal> {
        let mut next = BTreeSet::new();
        let mut asserts_any = false;
        for entry in sequence(certificate.asserted)? {
            let policy = elements(entry.data)?.first().ok_or(Refusal::Malformed)?.data;
            if policy == ANY {
                asserts_any = true;
            } else if self.valid.contains(policy) || self.valid.contains(ANY) {
                next.insert(policy);
            }
        }
        if asserts_any && allows_any {
            next.append(&mut self.valid);
        }
        self.valid = next;
        Ok(())
    }

    /// Replaces the policies that a CA maps, or drops them if mapping is inhibited.
    fn map(&mut self, ca: Policies<'a>) -> Result<(), Refusal> {
        let before = self.valid.clone();
        let mut mapped = BTreeSet::new();
        for entry in sequence(ca.mappings)? {
            let [from, to] = &elements(entry.data)?[..] else { return Err(Refusal::Malformed) };
            if from.data == ANY || to.data == ANY {
                return Err(Refusal::Policy);
            }
            self.valid.remove(from.data);
            if self.mapping_left > 0 && (before.contains(from.data) || before.contains(ANY)) {
                mapped.insert(to.data);
            }
        }
        self.valid.append(&mut mapped);
        Ok(())
    }

    fn count_certificate(&mut self) {
        for left in [&mut self.until_required, &mut self.mapping_left, &mut self.any_left] {
            *left = left.saturating_sub(1);
        }
    }

    /// Applies the limits that the certificate sets, whether or not they are marked critical.
    fn limit(&mut self, certificate: Policies<'a>) -> Result<(), Refusal> {
        for field in sequence(certificate.constraints)? {
            let left = match (field.class(), field.tag()) {
                (Class::ContextSpecific, Tag(0)) => &mut self.until_required,
                (Class::ContextSpecific, Tag(1)) => &mut self.mapping_left,
                _ => return Err(Refusal::Malformed),
            };
            let limit = Any::from_tag_and_data(Tag::Integer, field.data).u32().map_err(|_| Refusal::Malformed)?;
            *left = limit.min(*left);
        }
        if let Some(value) = certificate.inhibit_any {
            let Ok(([], limit)) = u32::from_der(value) else { return Err(Refusal::Malformed) };
            self.any_left = limit.min(self.any_left);
        }
        Ok(())
    }
}

/// The elements of an extension that is a sequence; none if the extension is missing.
fn sequence(value: Option<&[u8]>) -> Result<Vec<Any<'_>>, Refusal> {
    match value.map(Any::from_der) {
        None => Ok(Vec::new()),
        Some(Ok(([], list))) if list.tag() == Tag::Sequence => elements(list.data),
        Some(_) => Err(Refusal::Malformed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_required_policy_must_reach_the_leaf() {
        let none = Policies::default();
        // The policies 1.2.1 and 1.2.2.
        let first = Policies { asserted: Some(&[0x30, 6, 0x30, 4, 6, 2, 42, 1]), ..none };
        let second = Policies { asserted: Some(&[0x30, 6, 0x30, 4, 6, 2, 42, 2]), ..none };
        let any = Policies { asserted: Some(&[0x30, 8, 0x30, 6, 6, 4, 85, 29, 32, 0]), ..none };
        let mapping = Policies { mappings: Some(&[0x30, 10, 0x30, 8, 6, 2, 42, 1, 6, 2, 42, 2]), ..first };
        let requiring = Policies { constraints: Some(&[0x30, 3, 0x80, 1, 0]), ..first };
        let requiring_later = Policies { constraints: Some(&[0x30, 3, 0x80, 1, 2]), ..first };
        let without_mapping = Policies { constraints: Some(&[0x30, 6, 0x80, 1, 0, 0x81, 1, 0]), ..first };
        let without_any = Policies { inhibit_any: Some(&[2, 1, 0]), ..requiring };
        let verify = |cas: &[Policies<'static>], leaf| check(cas.iter().copied(), leaf);

        assert_eq!(verify(&[first], second), Ok(()));
        assert_eq!(verify(&[requiring], first), Ok(()));
        assert_eq!(verify(&[requiring], second), Err(Refusal::Policy));
        assert_eq!(verify(&[requiring], any), Ok(()));
        assert_eq!(verify(&[without_any], any), Err(Refusal::Policy));
        assert_eq!(verify(&[requiring, mapping], second), Ok(()));
        assert_eq!(verify(&[requiring, mapping], first), Err(Refusal::Policy));
        assert_eq!(verify(&[without_mapping, mapping], second), Err(Refusal::Policy));
        assert_eq!(verify(&[requiring_later], none), Ok(()));
        assert_eq!(verify(&[requiring_later, none], none), Err(Refusal::Policy));
        assert_eq!(verify(&[requiring_later, Policies { is_self_issued: true, ..none }], none), Ok(()));
    }
}
