//! Percent-encoding (RFC 3986) as Go's `net/url` does it.
//!
//! The crate `percent-encoding` does the work. It follows browsers and passes an invalid escape through, while Go
//! refuses it, so [`decode`] checks first. Forms differ as well: `form_urlencoded` escapes `~` and leaves `*`, and Go
//! does the opposite.

use std::borrow::Cow;

pub use percent_encoding::{AsciiSet, CONTROLS, percent_encode as encode, percent_encode_byte as encode_byte};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode};

/// Everything except letters, digits and `-._~`. Text that is encoded with this set fits anywhere in a URL.
pub const COMPONENT: &AsciiSet = &component_except(b"");

/// [`COMPONENT`] without the ASCII characters in `plain`.
pub const fn component_except(mut plain: &[u8]) -> AsciiSet {
    let mut set = NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    while let [first, rest @ ..] = plain {
        set = set.remove(*first);
        plain = rest;
    }
    set
}

/// Appends a name or value of a form, like Go's `QueryEscape`: a space becomes `+`.
pub fn encode_form(bytes: &[u8], text: &mut String) {
    text.extend(encode(bytes, COMPONENT).map(|piece| if piece == "%20" { "+" } else { piece }));
}

/// A `%` that is not followed by two hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokenEscape;

/// The first invalid escape: the `%` and up to two bytes after it.
pub fn find_broken_escape(raw: &[u8]) -> Option<&[u8]> {
    let mut escapes = (0..raw.len()).filter(|at| raw[*at] == b'%').map(|at| &raw[at..raw.len().min(at + 3)]);
    escapes.find(|escape| !matches!(escape, [_, high, low] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit()))
}

/// Decodes like Go's `PathUnescape`: a `+` stays a `+`.
#[inline]
pub fn decode(raw: &[u8]) -> Result<Cow<'_, [u8]>, BrokenEscape> {
    // Every request passes through here, and few have an escape.
    if !raw.contains(&b'%') {
        return Ok(Cow::Borrowed(raw));
    }
    if find_broken_escape(raw).is_some() { Err(BrokenEscape) } else { Ok(Cow::Owned(decode_leniently(raw))) }
}

/// Like [`decode`], but an invalid escape stays as it is.
pub fn decode_leniently(raw: &[u8]) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(raw.len());
    decoded.extend(percent_decode(raw));
    decoded
}

/// Decodes a name or value of a form, like Go's `QueryUnescape`: a `+` becomes a space.
pub fn decode_form(raw: &[u8]) -> Result<Vec<u8>, BrokenEscape> {
    if find_broken_escape(raw).is_some() {
        return Err(BrokenEscape);
    }
    let mut decoded = Vec::with_capacity(raw.len());
    for (number, word) in raw.split(|byte| *byte == b'+').enumerate() {
        if number > 0 {
            decoded.push(b' ');
        }
        decoded.extend(percent_decode(word));
    }
    Ok(decoded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forms_are_encoded_as_go_does() {
        let mut text = String::new();
        encode_form(b"a-._~ *+%20/\xff", &mut text);
        assert_eq!(text, "a-._~+%2A%2B%2520%2F%FF");
    }

    #[test]
    fn a_plus_is_a_space_only_in_a_form() {
        assert_eq!(decode(b"+a%2b+%2520+").as_deref(), Ok(&b"+a++%20+"[..]));
        assert_eq!(decode_form(b"+a%2b+%2520+").as_deref(), Ok(&b" a+ %20 "[..]));
    }

    #[test]
    fn invalid_escapes_are_refused_or_passed_through() {
        for (raw, escape) in [("%", "%"), ("a%2", "%2"), ("%zzz", "%zz"), ("%+1", "%+1"), ("%1%", "%1%")] {
            let raw = raw.as_bytes();
            assert_eq!(find_broken_escape(raw), Some(escape.as_bytes()));
            assert_eq!((decode(raw), decode_form(raw)), (Err(BrokenEscape), Err(BrokenEscape)));
            assert_eq!(decode_leniently(raw), raw);
        }
    }

    proptest::proptest! {
        #[test]
        fn what_is_encoded_is_decoded(bytes: Vec<u8>) {
            let component = encode(&bytes, COMPONENT).to_string();
            let mut form = String::new();
            encode_form(&bytes, &mut form);
            proptest::prop_assert_eq!(&*decode(component.as_bytes()).unwrap(), &bytes[..]);
            proptest::prop_assert_eq!(decode_form(form.as_bytes()), Ok(bytes));
        }
    }
}
