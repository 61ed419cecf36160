//! Writes a value in either [form](super::token), and notes whether the plain one may have lost something.

use std::cell::Cell;

use serde::{Serialize, Serializer, ser};

use super::token::{ESCAPE, EXTENSION, Form, Header, NIL, Token, VERSION, put, put_signed, put_unsigned};
use super::{Error, RECURSION_MAX, Result};

/// What was noticed while a value was written.
#[derive(Clone, Copy, Default)]
pub(super) struct Written {
    /// A different value may have the same plain bytes.
    pub(super) is_doubtful: bool,
    /// It has a map of unknown length, which is how serde writes a struct with a flattened field.
    pub(super) is_flattened: bool,
}

#[inline]
pub(super) fn write<T: Serialize + ?Sized>(value: &T, form: Form, bytes: &mut Vec<u8>) -> Result<Written> {
    write_revealing(value, form, None, bytes)
}

/// Writes nil for the fields with the name `revealed` that `skip_serializing_if` leaves out.
#[inline]
pub(super) fn write_revealing<T: Serialize + ?Sized>(
    value: &T,
    form: Form,
    revealed: Option<&str>,
    bytes: &mut Vec<u8>,
) -> Result<Written> {
    if form == Form::Extended {
        bytes.extend([ESCAPE, VERSION]);
    }
    let mut writer =
        Writer { bytes, form, revealed, depth: 0, has_two_forms: Cell::new(false), written: Written::default() };
    value.serialize(&mut writer)?;
    Ok(writer.written)
}

struct Writer<'b> {
    bytes: &'b mut Vec<u8>,
    form: Form,
    revealed: Option<&'b str>,
    depth: u32,
    /// Whether some type has asked if it should write its text or its compact form.
    has_two_forms: Cell<bool>,
    written: Written,
}

impl<'b> Writer<'b> {
    #[inline]
    fn descend(&mut self) -> Result<()> {
        self.depth += 1;
        if self.depth > RECURSION_MAX { Err(Error::too_deep()) } else { Ok(()) }
    }

    #[inline]
    fn wrapped<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.descend()?;
        value.serialize(&mut *self)?;
        self.depth -= 1;
        Ok(())
    }

    #[inline]
    fn begin(&mut self, header: Header, announced: usize) -> Result<Container<'_, 'b>> {
        self.descend()?;
        let start = self.bytes.len();
        header.put(self.bytes, announced)?;
        Ok(Container { writer: self, header, start, announced, count: 0 })
    }

    #[inline]
    fn variant(&mut self, name: &str) -> Result<&mut Self> {
        Header::Map.put(self.bytes, 1)?;
        self.serialize_str(name)?;
        Ok(self)
    }

    #[inline]
    fn data(&mut self, header: Header, data: &[u8]) -> Result<()> {
        header.put(self.bytes, data.len())?;
        self.bytes.extend_from_slice(data);
        Ok(())
    }

    /// Keeps the `Some` around the value at `start` from being read as `None`.
    #[inline]
    fn mark_some(&mut self, start: usize) {
        if matches!(self.bytes.get(start), Some(&(NIL | ESCAPE))) {
            match self.form {
                Form::Plain => self.written.is_doubtful = true,
                Form::Extended => self.bytes.insert(start, ESCAPE),
            }
        }
    }

    /// Replaces the header at `start`, when the length is known at last.
    fn correct(&mut self, start: usize, header: Header, length: usize) -> Result<()> {
        let mut after = &self.bytes[start..];
        let mut correct = Vec::new();
        Token::read(&mut after)?;
        header.put(&mut correct, length)?;
        let end = self.bytes.len() - after.len();
        self.bytes.splice(start..end, correct);
        Ok(())
    }

    /// Turns the pair at `start` into an extension.
    fn make_extension(&mut self, start: usize) -> Result<()> {
        let pair = self.bytes.split_off(start);
        let rest = &mut &pair[..];
        let tokens = (Token::read(rest)?, Token::read(rest)?.integer().map(i8::try_from), Token::read(rest)?);
        let (Token::Array(2), Some(Ok(kind)), Token::Bytes(data)) = tokens else {
            return Err(Error::new(&"an extension must be a pair of an i8 and bytes"));
        };
        Header::Extension.put(self.bytes, data.len())?;
        self.bytes.push(kind.cast_unsigned());
        self.bytes.extend_from_slice(data);
        Ok(())
    }
}

macro_rules! integers {
    ($put:ident: $($method:ident($integer:ty)),*) => {$(
        #[inline]
        fn $method(self, number: $integer) -> Result<()> {
            $put(self.bytes, number.into());
            Ok(())
        }
    )*};
}

impl<'w, 'b> Serializer for &'w mut Writer<'b> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Container<'w, 'b>;
    type SerializeTuple = Container<'w, 'b>;
    type SerializeTupleStruct = Container<'w, 'b>;
    type SerializeTupleVariant = Container<'w, 'b>;
    type SerializeMap = Container<'w, 'b>;
    type SerializeStruct = Container<'w, 'b>;
    type SerializeStructVariant = Container<'w, 'b>;

    /// serde buffers tagged, untagged and flattened types as it reads them, and its buffer always expects text.
    #[inline]
    fn is_human_readable(&self) -> bool {
        self.has_two_forms.set(true);
        self.form == Form::Extended
    }

    integers!(put_unsigned: serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64));
    integers!(put_signed: serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64));

    fn serialize_u128(self, number: u128) -> Result<()> {
        self.serialize_bytes(&number.to_be_bytes())
    }

    fn serialize_i128(self, number: i128) -> Result<()> {
        self.serialize_bytes(&number.to_be_bytes())
    }

    #[inline]
    fn serialize_bool(self, value: bool) -> Result<()> {
        self.bytes.push(0xc2 + u8::from(value));
        Ok(())
    }

    #[inline]
    fn serialize_f32(self, number: f32) -> Result<()> {
        put(self.bytes, 0xca, number.to_be_bytes());
        Ok(())
    }

    #[inline]
    fn serialize_f64(self, number: f64) -> Result<()> {
        put(self.bytes, 0xcb, number.to_be_bytes());
        Ok(())
    }

    fn serialize_char(self, character: char) -> Result<()> {
        self.serialize_str(character.encode_utf8(&mut [0; 4]))
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Result<()> {
        self.data(Header::Text, text.as_bytes())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<()> {
        self.data(Header::Bytes, bytes)
    }

    #[inline]
    fn serialize_none(self) -> Result<()> {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        let start = self.bytes.len();
        self.wrapped(value)?;
        self.mark_some(start);
        Ok(())
    }

    #[inline]
    fn serialize_unit(self) -> Result<()> {
        self.bytes.push(NIL);
        Ok(())
    }

    fn serialize_unit_struct(self, _: &str) -> Result<()> {
        match self.form {
            Form::Plain => Header::Array.put(self.bytes, 0),
            Form::Extended => self.serialize_unit(),
        }
    }

    #[inline]
    fn serialize_unit_variant(self, _: &str, _: u32, variant: &str) -> Result<()> {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Result<()> {
        let start = self.bytes.len();
        value.serialize(&mut *self)?;
        if name == EXTENSION { self.make_extension(start) } else { Ok(()) }
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: &str, _: u32, variant: &str, value: &T) -> Result<()> {
        self.variant(variant)?.wrapped(value)
    }

    #[inline]
    fn serialize_seq(self, length: Option<usize>) -> Result<Container<'w, 'b>> {
        self.begin(Header::Array, length.unwrap_or(0))
    }

    #[inline]
    fn serialize_tuple(self, length: usize) -> Result<Container<'w, 'b>> {
        // This may be the IP address of a `SocketAddrV6`, whose compact form leaves out the scope.
        self.written.is_doubtful |= length == 16 && self.has_two_forms.get();
        self.begin(Header::Array, length)
    }

    #[inline]
    fn serialize_tuple_struct(self, _: &str, length: usize) -> Result<Container<'w, 'b>> {
        self.begin(Header::Array, length)
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, variant: &str, length: usize) -> Result<Container<'w, 'b>> {
        self.variant(variant)?.begin(Header::Array, length)
    }

    #[inline]
    fn serialize_map(self, length: Option<usize>) -> Result<Container<'w, 'b>> {
        self.written.is_flattened |= length.is_none();
        self.begin(Header::Map, length.unwrap_or(0))
    }

    #[inline]
    fn serialize_struct(self, _: &str, length: usize) -> Result<Container<'w, 'b>> {
        self.begin(Header::Map, length)
    }

    fn serialize_struct_variant(self, _: &str, _: u32, variant: &str, length: usize) -> Result<Container<'w, 'b>> {
        self.variant(variant)?.begin(Header::Map, length)
    }
}

/// An array or a map that is being written.
struct Container<'w, 'b> {
    writer: &'w mut Writer<'b>,
    header: Header,
    start: usize,
    announced: usize,
    count: usize,
}

impl Container<'_, '_> {
    #[inline]
    fn finish(self) -> Result<()> {
        self.writer.depth -= 1;
        if self.count == self.announced { Ok(()) } else { self.writer.correct(self.start, self.header, self.count) }
    }
}

macro_rules! container {
    ($name:ident::$method:ident($($field:ident)?) $($more:item)?) => {
        impl ser::$name for Container<'_, '_> {
            type Ok = ();
            type Error = Error;

            #[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, $($field: &str,)? value: &T) -> Result<()> {
                $(self.writer.serialize_str($field)?;)?
                self.count += 1;
                value.serialize(&mut *self.writer)
            }

            $(
                #[inline]
                fn skip_field(&mut self, $field: &'static str) -> Result<()> {
                    if self.writer.revealed == Some($field) { ser::$name::$method(self, $field, &()) } else { Ok(()) }
                }
            )?

            #[inline]
            fn end(self) -> Result<()> {
                self.finish()
            }

            $($more)?
        }
    };
}

container!(SerializeSeq::serialize_element());
container!(SerializeTuple::serialize_element());
container!(SerializeTupleStruct::serialize_field());
container!(SerializeTupleVariant::serialize_field());
container!(SerializeStruct::serialize_field(name));
container!(SerializeStructVariant::serialize_field(name));
container! {
    SerializeMap::serialize_value()

    #[inline]
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        key.serialize(&mut *self.writer)
    }
}
