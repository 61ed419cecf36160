//! Random values from all of serde's data model, in each of its representations. The grid's tests use this file too.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, SocketAddrV6};

use bytes::Bytes;
use fastrand::Rng;
use serde::{Deserialize, Serialize};

macro_rules! data {
    ($($item:item)*) => {$(
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        $item
    )*};
}

data! {
    pub(crate) enum Any {
        Empty,
        Unsigned(u8, u16, u32, u64),
        Signed(i8, i16, i32, i64),
        Wide(u128, i128),
        Floats { single: Option<Single>, double: Double },
        Scalars((bool, char, String, Bytes)),
        Units(Option<()>, Option<Unit>),
        Addresses(IpAddr, SocketAddr),
        Optional(Option<Option<Newtype>>),
        Sequence(Vec<Any>),
        Map(BTreeMap<Any, Any>),
        Numbered(BTreeMap<i8, Pair>),
        Internal(Internal),
        Adjacent(Adjacent),
        Untagged(Untagged),
        Flattened(Flattened),
    }

    pub(crate) struct Unit;
    pub(crate) struct Newtype(Option<Box<Any>>);
    pub(crate) struct Pair(Unit, Any);

    #[serde(tag = "type")]
    pub(crate) enum Internal { Nothing, Something { value: Box<Any> } }

    #[serde(tag = "type", content = "content")]
    pub(crate) enum Adjacent { Something(Box<Any>) }

    #[serde(untagged)]
    pub(crate) enum Untagged { Address(IpAddr), Something { value: Box<Any> } }

    pub(crate) struct Flattened { id: u8, #[serde(flatten)] others: BTreeMap<String, Any> }
}

/// Floats that are compared by their bits.
macro_rules! float {
    ($name:ident, $float:ident, $text:literal, $bits:ident) => {
        data! {
            #[serde(from = $text, into = $text)]
            pub(crate) struct $name($bits);
        }

        impl From<$float> for $name {
            fn from(number: $float) -> Self {
                Self(number.to_bits())
            }
        }

        impl From<$name> for $float {
            fn from(number: $name) -> Self {
                Self::from_bits(number.0)
            }
        }

        impl $name {
            fn random(rng: &mut Rng) -> Self {
                let special = [$float::NAN, -$float::NAN, $float::INFINITY, $float::NEG_INFINITY, -0.0];
                special.get(rng.usize(..20)).map_or(Self(rng.$bits(..)), |number| Self::from(*number))
            }
        }
    };
}

float!(Single, f32, "f32", u32);
float!(Double, f64, "f64", u64);

/// One value for each seed. `VALUES=100000` makes more.
pub(crate) fn values(count: u64) -> impl Iterator<Item = Any> {
    let count = std::env::var("VALUES").map_or(count, |count| count.parse().unwrap());
    (0..count).map(|seed| any(&mut Rng::with_seed(seed), 3, false))
}

/// serde's buffer has no 128-bit integers, so there are none below a type that `is_buffered`.
fn any(rng: &mut Rng, depth: u32, is_buffered: bool) -> Any {
    let inner = |rng: &mut Rng| any(rng, depth - 1, is_buffered);
    let buffered = |rng: &mut Rng| any(rng, depth - 1, true);
    let few = 0..rng.u8(..4);
    match rng.u8(..12) {
        _ if depth == 0 => leaf(rng, is_buffered),
        0 => Any::Optional(rng.bool().then(|| rng.bool().then(|| Newtype(rng.bool().then(|| inner(rng).into()))))),
        1 => Any::Sequence(few.map(|_| inner(rng)).collect()),
        2 => Any::Map(few.map(|_| (inner(rng), inner(rng))).collect()),
        3 => Any::Numbered(few.map(|_| (rng.i8(..), Pair(Unit, inner(rng)))).collect()),
        4 => Any::Internal(Internal::Something { value: buffered(rng).into() }),
        5 => Any::Adjacent(Adjacent::Something(inner(rng).into())),
        6 => Any::Untagged(Untagged::Something { value: buffered(rng).into() }),
        7 => Any::Flattened(Flattened { id: 1, others: few.map(|key| (key.to_string(), buffered(rng))).collect() }),
        _ => leaf(rng, is_buffered),
    }
}

fn leaf(rng: &mut Rng, is_buffered: bool) -> Any {
    let ip = if rng.bool() { IpAddr::V4(rng.u32(..).into()) } else { IpAddr::V6(rng.u128(..).into()) };
    match rng.u8(..12) {
        0 => Any::Empty,
        1 => Any::Unsigned(rng.u8(..), rng.u16(..), rng.u32(..), rng.u64(..) >> rng.u8(..64)),
        2 => Any::Signed(rng.i8(..), rng.i16(..), rng.i32(..), rng.i64(..) >> rng.u8(..64)),
        3 if !is_buffered => Any::Wide(rng.u128(..), rng.i128(..)),
        4 => {
            let text = (0..rng.u8(..12)).map(|_| if rng.bool() { rng.char(..) } else { rng.char(..'~') }).collect();
            Any::Scalars((rng.bool(), rng.char(..), text, (0..rng.u8(..20)).map(|_| rng.u8(..)).collect()))
        }
        5 => Any::Units(rng.bool().then_some(()), rng.bool().then_some(Unit)),
        6 => Any::Addresses(ip, SocketAddr::new(ip, rng.u16(..))),
        7 => Any::Addresses(ip, SocketAddrV6::new(rng.u128(..).into(), 80, 0, rng.u32(..2)).into()),
        8 => Any::Internal(Internal::Nothing),
        9 => Any::Untagged(Untagged::Address(ip)),
        _ => Any::Floats { single: Some(Single::random(rng)), double: Double::random(rng) },
    }
}
