//! Derives a struct's table of fields, its reader and its writer from one declaration.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::duration::GoDuration;
use serde_json::{Map, Value};

use crate::decode::scalar;
use crate::encode::encode;
use crate::flaw::Flaw;
use crate::shape::{Check, Field, Shape, Shown, accept};
use crate::tree::{Tree, is_zero};

/// A struct that can be read from the API's JSON.
pub trait View: Default {
    /// Reads it. What is missing or can't work gets its default.
    fn from_api(value: &Value) -> Self;
}

/// The type of a field.
pub(crate) trait Typed: Sized {
    const SHAPE: Shape;
    /// Refuses what has the right shape, but is no value of this type. In a list it applies to each item.
    const CHECK: Check = accept;

    /// `None` if it is no value of this type.
    fn read(value: &Value) -> Option<Self>;

    fn write(&self) -> Value;
}

/// Declares a struct. Each field says when the API shows it and by which name; calls on the [`Field`] may follow.
macro_rules! record {
    ($(
        $(#[$about:meta])*
        $visibility:vis struct $name:ident {
            $($(#[$doc:meta])* $field:ident: $type:ty = $shown:ident($key:literal) $(.$with:ident($($argument:expr),*))*,)*
        }
    )*) => {$(
        $(#[$about])*
        #[derive(Clone, Debug, Default, PartialEq)]
        $visibility struct $name {
            $($(#[$doc])* #[doc = concat!("\n\n`", $key, "` in the API.")] $visibility $field: $type,)*
        }

        #[allow(dead_code, reason = "not every struct is both read and written")]
        impl $name {
            pub(crate) const FIELDS: &'static [$crate::shape::Field] = &[$(
                $crate::shape::$shown($key, <$type as $crate::model::Typed>::SHAPE)
                    .of_type(<$type as $crate::model::Typed>::CHECK)
                    $(.$with($($argument),*))*,
            )*];

            /// Reads the API's JSON. What is missing or can't work gets its default.
            $visibility fn from_api(value: &serde_json::Value) -> Self {
                Self { $($field: $crate::model::Typed::read(&value[$key]).unwrap_or_default(),)* }
            }

            /// Reads a proxy's free-form settings, in which keys and values may have any spelling.
            $visibility fn from_config(settings: &serde_json::Value) -> Self {
                Self::from_api(&$crate::decode::respelled(settings, <Self as $crate::model::Typed>::SHAPE))
            }

            /// As the API's JSON.
            $visibility fn to_api(&self) -> serde_json::Value {
                $crate::model::object(Self::FIELDS, [$($crate::model::Typed::write(&self.$field),)*])
            }
        }

        impl $crate::model::View for $name {
            fn from_api(value: &serde_json::Value) -> Self {
                Self::from_api(value)
            }
        }

        impl $crate::model::Typed for $name {
            const SHAPE: $crate::shape::Shape = $crate::shape::Shape::Record(Self::FIELDS);

            fn read(value: &serde_json::Value) -> Option<Self> {
                Some(Self::from_api(value))
            }

            fn write(&self) -> serde_json::Value {
                self.to_api()
            }
        }
    )*};
}
pub(crate) use record;

/// The text that the API shows.
pub(crate) fn show<T: Typed>(value: &T) -> String {
    encode(&value.write(), T::SHAPE)
}

/// A record with a value for each field, as it would be decoded.
pub(crate) fn object(fields: &[Field], values: impl IntoIterator<Item = Value>) -> Value {
    let mut object = Map::new();
    for (field, mut value) in fields.iter().zip(values) {
        if let Shape::Duration = field.shape {
            value = scalar(&value, field.shape).unwrap_or_default();
        }
        if !value.is_null() && (field.shown != Shown::IfSet || !is_zero(&value)) {
            object.insert(field.name.to_owned(), value);
        }
    }
    Value::Object(object)
}

impl Typed for String {
    const SHAPE: Shape = Shape::Text;

    fn read(value: &Value) -> Option<Self> {
        value.as_str().map(str::to_owned)
    }

    fn write(&self) -> Value {
        self.as_str().into()
    }
}

impl Typed for bool {
    const SHAPE: Shape = Shape::Flag;

    fn read(value: &Value) -> Option<Self> {
        value.as_bool()
    }

    fn write(&self) -> Value {
        (*self).into()
    }
}

/// A number that is too large reads as the largest.
macro_rules! unsigned {
    ($($type:ty: $shape:ident),*) => {$(
        impl Typed for $type {
            const SHAPE: Shape = Shape::$shape;
            const CHECK: Check = |value| {
                Flaw::unless_in_range(value.as_i64().unwrap_or_default(), 0, i64::try_from(Self::MAX).unwrap_or(i64::MAX))
            };

            fn read(value: &Value) -> Option<Self> {
                value.as_u64().map(|number| Self::try_from(number).unwrap_or(Self::MAX))
            }

            fn write(&self) -> Value {
                (*self).into()
            }
        }
    )*};
}
unsigned!(u16: Int, u32: Count, u64: Int);

impl Typed for i64 {
    const SHAPE: Shape = Shape::Int;

    fn read(value: &Value) -> Option<Self> {
        value.as_i64()
    }

    fn write(&self) -> Value {
        (*self).into()
    }
}

impl Typed for Duration {
    const SHAPE: Shape = Shape::Nanoseconds;
    const CHECK: Check =
        |value| if go_duration(value).is_some_and(|it| it.0 < 0) { Err(Flaw::Negative) } else { Ok(()) };

    fn read(value: &Value) -> Option<Self> {
        u64::try_from(go_duration(value)?.0).ok().map(Self::from_nanos)
    }

    fn write(&self) -> Value {
        i64::try_from(self.as_nanos()).unwrap_or(i64::MAX).into()
    }
}

/// A duration in nanoseconds or in Go's notation.
pub(crate) fn go_duration(value: &Value) -> Option<GoDuration> {
    value.as_i64().map(GoDuration).or_else(|| GoDuration::parse(value.as_str()?).ok())
}

/// Settings that only a proxy understands.
impl Typed for Value {
    const SHAPE: Shape = Shape::Map(&Shape::Any);

    fn read(value: &Value) -> Option<Self> {
        Some(value.clone())
    }

    fn write(&self) -> Value {
        self.clone()
    }
}

impl<T: Typed> Typed for Option<T> {
    const SHAPE: Shape = T::SHAPE;
    const CHECK: Check = T::CHECK;

    fn read(value: &Value) -> Option<Self> {
        (!value.is_null()).then(|| T::read(value))
    }

    fn write(&self) -> Value {
        self.as_ref().map_or(Value::Null, T::write)
    }
}

impl<T: Typed> Typed for Vec<T> {
    const SHAPE: Shape = Shape::List(&T::SHAPE);
    const CHECK: Check = T::CHECK;

    fn read(value: &Value) -> Option<Self> {
        Some(value.as_array()?.iter().filter_map(T::read).collect())
    }

    fn write(&self) -> Value {
        self.iter().map(T::write).collect()
    }
}

impl<T: Typed> Typed for BTreeMap<String, T> {
    const SHAPE: Shape = Shape::Map(&T::SHAPE);

    fn read(value: &Value) -> Option<Self> {
        Some(value.pairs().filter_map(|(key, item)| Some((key.clone(), T::read(item)?))).collect())
    }

    fn write(&self) -> Value {
        Value::Object(self.iter().map(|(key, item)| (key.clone(), item.write())).collect())
    }
}
