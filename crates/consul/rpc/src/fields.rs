//! Writes the arguments of calls. A Go struct is a MessagePack map with the names of its fields.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_archive::structs::put;
use quorate_base::msgpack::{put_bool, put_float, put_list, put_map, put_signed, put_text, put_unsigned};
use serde_json::Value as Json;
use uuid::Uuid;

/// A struct that is being written. If a name occurs twice, Go uses the later value. It may hold secrets, so it can't be
/// printed.
#[derive(Clone, Default)]
pub(crate) struct Fields {
    count: usize,
    bytes: Vec<u8>,
}

impl Fields {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    pub(crate) fn with(mut self, name: &str, value: impl Encode) -> Self {
        self.count += 1;
        name.encode(&mut self.bytes);
        value.encode(&mut self.bytes);
        self
    }

    /// Adds all fields of a JSON object.
    pub(crate) fn with_all(self, object: &Json) -> Self {
        object.as_object().into_iter().flatten().fold(self, |fields, (name, value)| fields.with(name, value))
    }

    /// Adds all fields of a different struct.
    pub(crate) fn and(mut self, other: &Self) -> Self {
        self.count += other.count;
        self.bytes.extend_from_slice(&other.bytes);
        self
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.encode(&mut bytes);
        bytes
    }
}

/// Go's `[]byte`, or a string that need not be UTF-8.
pub(crate) struct Binary<'a>(pub(crate) &'a [u8]);

/// One value that is MessagePack already.
pub(crate) struct Encoded<'a>(pub(crate) &'a [u8]);

/// What can be the value of a field.
pub(crate) trait Encode {
    fn encode(&self, out: &mut Vec<u8>);
}

/// Implements [`Encode`] for each type, with its generic parameters in brackets.
macro_rules! encodings {
    ($value:ident, $out:ident; $([$($generics:tt)*] $type:ty => $body:expr,)*) => {$(
        impl<$($generics)*> Encode for $type {
            fn encode(&self, $out: &mut Vec<u8>) {
                let $value = self;
                $body
            }
        }
    )*};
}

encodings! { value, out;
    [] bool => put_bool(out, *value),
    [] u8 => put_unsigned(out, (*value).into()),
    [] u16 => put_unsigned(out, (*value).into()),
    [] u32 => put_unsigned(out, (*value).into()),
    [] u64 => put_unsigned(out, *value),
    [] usize => put_unsigned(out, *value as u64),
    [] i64 => put_signed(out, *value),
    [] f64 => put_float(out, *value),
    [] str => put_text(out, value.as_bytes()),
    [] String => put_text(out, value.as_bytes()),
    [] Uuid => value.to_string().encode(out),
    [] Duration => put_signed(out, value.as_nanos().try_into().unwrap_or(i64::MAX)),
    [] Json => put(out, value),
    [] Binary<'_> => put_text(out, value.0),
    [] Encoded<'_> => out.extend_from_slice(value.0),
    [T: Encode] Vec<T> => value[..].encode(out),
    [T: Encode + ?Sized] &T => T::encode(value, out),
    [T: Encode + ?Sized] Box<T> => T::encode(value, out),
    [T: Encode + ?Sized] Arc<T> => T::encode(value, out),
}

impl Encode for Fields {
    fn encode(&self, out: &mut Vec<u8>) {
        put_map(out, self.count);
        out.extend_from_slice(&self.bytes);
    }
}

impl<T: Encode> Encode for Option<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Some(value) => value.encode(out),
            None => Json::Null.encode(out),
        }
    }
}

impl<T: Encode> Encode for [T] {
    fn encode(&self, out: &mut Vec<u8>) {
        put_list(out, self.len());
        self.iter().for_each(|item| item.encode(out));
    }
}

impl<K: Encode, V: Encode> Encode for BTreeMap<K, V> {
    fn encode(&self, out: &mut Vec<u8>) {
        put_map(out, self.len());
        for (key, value) in self {
            key.encode(out);
            value.encode(out);
        }
    }
}
