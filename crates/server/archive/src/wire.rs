//! How values are read from Consul's structs and written to them, and the macro that derives both from a table.
//!
//! Reading never fails. As in Go, a field that is absent, nil or of a different type has its zero value.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_base::msgpack::Value;
use quorate_state::{Secret, parse_id};
use serde_json::{Map, Value as Json};
use uuid::Uuid;

/// A value in one of Consul's structs.
pub trait Wire {
    fn read(value: &Value<'_>) -> Self;
    fn write(&self) -> Json;
}

/// A type with a table of fields.
pub trait Struct: Sized {
    /// What a struct without any field is read as.
    fn empty() -> Self;
    /// Reads one field. Returns whether the table has it.
    fn read_field(&mut self, name: &[u8], value: &Value<'_>) -> bool;
    fn write_fields(&self, out: &mut Map<String, Json>);

    fn has(name: &[u8]) -> bool {
        Self::empty().read_field(name, &Value::Nil)
    }
}

/// Implements [`Struct`] and [`Wire`] for each type, from rows like these:
///
/// ```text
/// "Port" => port;                           Consul's name, and ours
/// "DNS" => ttl, read dns, write to_dns;     with functions in place of those of `Wire`. `None` is not written
/// ..stamp;                                  the fields of a struct that Go embeds
/// ```
macro_rules! tables {
    ($($type:ident $(from ($empty:expr))? {
        $($name:literal => $field:ident $(, read $read:expr)? $(, write $write:path)?;)*
        $(..$embedded:ident;)*
    })*) => {$(
        impl Struct for $type {
            fn empty() -> Self {
                tables!(@first $($empty,)? Self::default())
            }

            fn read_field(&mut self, name: &[u8], value: &Value<'_>) -> bool {
                $(if name == $name.as_bytes() {
                    let read: fn(&Value<'_>) -> _ = tables!(@first $($read,)? Wire::read);
                    if !matches!(value, Value::Nil) {
                        self.$field = read(value);
                    }
                    return true;
                })*
                false $(|| self.$embedded.read_field(name, value))*
            }

            fn write_fields(&self, out: &mut Map<String, Json>) {
                $($crate::wire::insert(out, $name, tables!(@first $($write,)? Wire::write)(&self.$field).into());)*
                $(self.$embedded.write_fields(out);)*
            }
        }

        impl Wire for $type {
            fn read(value: &Value<'_>) -> Self {
                let mut read = Self::empty();
                for (name, value) in value.fields() {
                    read.read_field(name, value);
                }
                read
            }

            fn write(&self) -> Json {
                let mut fields = Map::new();
                self.write_fields(&mut fields);
                fields.into()
            }
        }
    )*};
    (@first $first:expr $(, $other:expr)?) => { $first };
}
pub(crate) use tables;

pub(crate) fn insert(fields: &mut Map<String, Json>, name: &str, value: Option<Json>) {
    if let Some(value) = value {
        fields.insert(name.to_owned(), value);
    }
}

/// Writes nil for an empty list or map. Consul would show it as `[]` or `{}` otherwise.
pub(crate) fn nil_if_empty(value: &impl Wire) -> Json {
    match value.write() {
        Json::Array(items) if items.is_empty() => Json::Null,
        Json::Object(fields) if fields.is_empty() => Json::Null,
        written => written,
    }
}

pub(crate) fn if_set(text: &str) -> Option<Json> {
    (!text.is_empty()).then(|| text.into())
}

/// For the second name of a field, and for bytes, which JSON can't hold.
pub(crate) fn never<T>(_: &T) -> Option<Json> {
    None
}

/// Implements [`Wire`] for each type, with its generic parameter in brackets.
macro_rules! wire {
    ($it:ident; $($([$item:ident])? $type:path => $read:expr, $write:expr;)*) => {$(
        impl$(<$item: Wire>)? Wire for $type {
            fn read($it: &Value<'_>) -> Self {
                $read
            }

            fn write(&self) -> Json {
                let $it = self;
                $write
            }
        }
    )*};
}
pub(crate) use wire;

wire! { it;
    bool => it.is_true(), (*it).into();
    u32 => it.unsigned().try_into().unwrap_or(0), (*it).into();
    u64 => it.unsigned(), (*it).into();
    i64 => it.signed(), (*it).into();
    f64 => it.float(), (*it).into();
    String => it.text(), it.as_str().into();
    Arc<str> => it.text().into(), (**it).into();
    Secret => Self { exposed: it.text() }, it.exposed.write();
    Uuid => parse_id(&it.text()).unwrap_or_default(), it.to_string().into();
    [T] Option<T> => (*it != Value::Nil).then(|| T::read(it)), it.as_ref().map_or(Json::Null, T::write);
    [T] Vec<T> => it.items().iter().map(T::read).collect(), it.iter().map(T::write).collect();
    [T] Arc<[T]> => it.items().iter().map(T::read).collect(), it.iter().map(T::write).collect();
    [T] BTreeMap<String, T> =>
        it.fields().map(|(key, value)| (String::from_utf8_lossy(key).into_owned(), T::read(value))).collect(),
        it.iter().map(|(key, value)| (key.clone(), value.write())).collect();
}
