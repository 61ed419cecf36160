//! Implements `Wire` for a struct or an enum, from a list of its fields or variants.

/// A struct whose fields are encoded in the order given. A field that was added later says in which format, and its
/// value in older ones: `name since 2 else String::new()`.
///
/// A `hint` is an added field that older formats always leave out. It is read as its default there.
///
/// `Name(_)` is a struct with one unnamed field.
macro_rules! wire_struct {
    ($type:ident(_)) => {
        impl Wire for $type {
            fn put(&self, out: &mut Writer<'_>) {
                self.0.put(out);
            }

            fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
                Wire::take(from).map(Self)
            }
        }
    };
    (
        $type:ident { $($field:ident $(since $since:literal else $absent:expr)?),+ $(,)? }
        $(hint $hint:ident since $hinted:literal)*
    ) => {
        impl Wire for $type {
            fn put(&self, out: &mut Writer<'_>) {
                let Self { $($field,)+ $($hint,)* } = self;
                $(wire_field!(put $field out $(since $since else $absent)?);)+
                $(if out.knows($hinted) {
                    $hint.put(out);
                })*
            }

            fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
                $(let $field = wire_field!(take from $(since $since else $absent)?);)+
                $(let $hint = wire_field!(take from since $hinted else Default::default());)*
                Ok(Self { $($field,)+ $($hint,)* })
            }
        }
    };
}

/// One field of a struct, or one part of a variant.
macro_rules! wire_field {
    (put $field:ident $out:ident) => {
        $field.put($out)
    };
    (put $field:ident $out:ident since $since:literal else $absent:expr) => {
        if $out.knows($since) {
            $field.put($out);
        } else if *$field != $absent {
            $out.need($since);
        }
    };
    (take $from:ident) => {
        Wire::take($from)?
    };
    (take $from:ident by $take:ident) => {
        $take($from)?
    };
    (take $from:ident since $since:literal else $absent:expr) => {
        if $from.knows($since) { Wire::take($from)? } else { $absent }
    };
}

/// An enum: a tag byte for the variant, then its parts in order. A variant that was added later says in which format:
/// `9 = Name(part) since 2`. A part may name the function that reads it: `Name(part by take_part)`.
macro_rules! wire_enum {
    ($type:ident {
        $(
            $tag:literal = $variant:ident $(( $($part:ident $(by $take:ident)?),+ ))? $({ $($field:ident),+ })?
            $(since $since:literal)?
        ),+ $(,)?
    }) => {
        impl Wire for $type {
            fn put(&self, out: &mut Writer<'_>) {
                match self {
                    $(Self::$variant $(( $($part),+ ))? $({ $($field),+ })? => {
                        $(out.need($since);)?
                        out.push($tag);
                        $($($part.put(out);)+)?
                        $($($field.put(out);)+)?
                    })+
                }
            }

            fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
                match from.byte()? {
                    $($tag $(if from.knows($since))? => {
                        $($(let $part = $crate::codec::wire::wire_field!(take from $(by $take)?);)+)?
                        $($(let $field = Wire::take(from)?;)+)?
                        Ok(Self::$variant $(( $($part),+ ))? $({ $($field),+ })?)
                    })+
                    tag => Err(Malformed::Tag(tag)),
                }
            }
        }
    };
}

pub(crate) use {wire_enum, wire_field, wire_struct};
