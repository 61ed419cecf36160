//! The serde deserializer for one JSON value whose syntax was checked.

use quorate_json::{RESERVED_KEY, free_form};
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use super::request::{self, Verdict};
use super::text::unescaped;
use super::{DURATION, Error, names, probe, scan};

/// Where a body comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// It was accepted earlier, by Quorate or by Consul, and must be read as it was then.
    Stored,
    /// A user asks for it now.
    Request,
}

/// Reads the value at `at`.
pub(super) struct Decoder<'a> {
    body: &'a [u8],
    at: usize,
    source: Source,
    /// The containers around the current value, outermost first.
    frames: Vec<Frame>,
    /// Whether unknown keys of stored data are ignored here.
    is_loose: bool,
    /// The Go type of the value at a position, where its visitor does not reveal it.
    named: Option<(usize, &'static str)>,
    /// How many more bytes the elements of lists and maps may take.
    room: usize,
}

/// How much memory the elements of all lists and maps in a body may take. In a list of checks, two bytes of text can
/// become hundreds in memory; real bodies take less memory than text.
const ROOM_BYTES: usize = 64 << 20;
/// How much memory lists and maps may take per byte of a body, if that is more than [`ROOM_BYTES`]. Bodies imported
/// from a file may be long.
const ROOM_PER_BYTE: usize = 16;

/// A container, and its field that is being read.
struct Frame {
    container: &'static str,
    field: &'static str,
}

fn room(body: &[u8]) -> usize {
    ROOM_BYTES.max(body.len().saturating_mul(ROOM_PER_BYTE))
}

impl<'a> Decoder<'a> {
    pub(super) fn new(value: &'a [u8], source: Source) -> Self {
        Self { body: value, at: 0, source, frames: Vec::new(), is_loose: false, named: None, room: room(value) }
    }

    /// Counts an element of a list or a map.
    fn take_room<T>(&mut self) -> Result<(), Error> {
        match self.room.checked_sub(size_of::<T>()) {
            Some(rest) => self.room = rest,
            None => {
                let limit = room(self.body);
                return Err(Error::new(format!(
                    "its lists take more than {limit} bytes of memory, which is the limit"
                )));
            }
        }
        Ok(())
    }

    fn peek(&self) -> u8 {
        self.body.get(self.at).copied().unwrap_or(b' ')
    }

    /// The next byte that is not a space.
    fn skip_spaces(&mut self) -> u8 {
        while matches!(self.peek(), b' ' | b'\t' | b'\r' | b'\n') && self.at < self.body.len() {
            self.at += 1;
        }
        self.peek()
    }

    /// Skips the value here and returns its text.
    fn take_value(&mut self) -> Result<&'a [u8], Error> {
        let start = self.at;
        self.at = scan::end_of_value(self.body, start)?;
        Ok(&self.body[start..self.at])
    }

    /// Skips `null`, if it is here.
    fn take_null(&mut self) -> bool {
        let is_null = self.peek() == b'n';
        if is_null {
            self.at += "null".len();
        }
        is_null
    }

    fn take_string(&mut self) -> Result<String, Error> {
        let text = self.take_value()?;
        Ok(unescaped(&text[1..text.len() - 1]))
    }

    /// The value here does not have the expected type.
    fn mismatch(&self, wanted: &str) -> Error {
        self.mismatch_of(kind(self.peek()), wanted)
    }

    fn mismatch_of(&self, found: &str, wanted: &str) -> Error {
        let wanted = self.named.filter(|(at, _)| *at == self.at).map_or(wanted, |(_, name)| name);
        // For types with their own `UnmarshalJSON`, Go names the last container before the first of them.
        let ends = |frame: &Frame| frame.container.starts_with("struct {");
        let own = self.frames.iter().skip(1).position(ends).map_or(self.frames.len(), |after_first| after_first + 1);
        let Some(last) = self.frames[..own].last() else {
            return Error::new(format!("json: cannot unmarshal {found} into Go value of type {wanted}"));
        };
        let container = if ends(last) { "" } else { last.container.rsplit('.').next().unwrap_or_default() };
        let path: Vec<_> = self.frames.iter().map(|frame| names::path_of_field(frame.container, frame.field)).collect();
        let path = path.join(".");
        Error::new(format!("json: cannot unmarshal {found} into Go struct field {container}.{path} of type {wanted}"))
    }

    /// The text of a number; `None` for null.
    fn take_number(&mut self, wanted: &str) -> Result<Option<&'a str>, Error> {
        match self.peek() {
            b'n' => {
                self.take_null();
                Ok(None)
            }
            b'-' | b'0'..=b'9' => {
                let start = self.at;
                let text = self.take_value()?;
                self.at = start;
                Ok(Some(std::str::from_utf8(text).map_err(|_| self.mismatch(wanted))?))
            }
            _ => Err(self.mismatch(wanted)),
        }
    }

    /// A number, parsed like Go's `strconv` for that type; zero for null.
    fn parse_number<N: std::str::FromStr + Default>(&mut self, wanted: &str) -> Result<N, Error> {
        let Some(text) = self.take_number(wanted)? else { return Ok(N::default()) };
        let number = text.parse().map_err(|_| self.mismatch_of(&format!("number {text}"), wanted))?;
        self.at += text.len();
        Ok(number)
    }

    fn any_number<'de, V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        let text = self.take_number("float64")?.unwrap_or("0");
        if let Ok(number) = text.parse() {
            self.at += text.len();
            return visitor.visit_u64(number);
        }
        // Only floats have a negative zero.
        if let Some(number) = text.parse().ok().filter(|number| *number != 0) {
            self.at += text.len();
            return visitor.visit_i64(number);
        }
        match text.parse::<f64>() {
            Ok(number) if number.is_finite() => {
                self.at += text.len();
                visitor.visit_f64(number)
            }
            _ => Err(self.mismatch_of(&format!("number {text}"), "float64")),
        }
    }
}

/// Go's name for a value that begins with this byte.
fn kind(first: u8) -> &'static str {
    match first {
        b'{' => "object",
        b'[' => "array",
        b'"' => "string",
        b't' | b'f' => "bool",
        b'n' => "null",
        _ => "number",
    }
}

impl<'de> Deserializer<'de> for &mut Decoder<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.peek() {
            b'{' => self.deserialize_map(visitor),
            b'[' => self.deserialize_seq(visitor),
            b'"' => self.deserialize_string(visitor),
            b't' | b'f' => self.deserialize_bool(visitor),
            b'n' => {
                self.take_null();
                visitor.visit_unit()
            }
            _ => self.any_number(visitor),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.peek() {
            b't' | b'f' => visitor.visit_bool(self.take_value()? == b"true"),
            _ if self.take_null() => visitor.visit_bool(false),
            _ => Err(self.mismatch("bool")),
        }
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_i64(self.parse_number("int")?)
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u64(self.parse_number("uint64")?)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.any_number(visitor)
    }

    fn deserialize_u8<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u8(self.parse_number("uint8")?)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.peek() {
            b'"' => visitor.visit_string(self.take_string()?),
            _ if self.take_null() => visitor.visit_str(""),
            _ => Err(self.mismatch("string")),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_string(visitor)
    }

    /// Base64, or a list of numbers.
    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.peek() {
            b'"' => visitor.visit_string(self.take_string()?),
            b'[' => self.deserialize_seq(visitor),
            _ if self.take_null() => visitor.visit_str(""),
            _ => Err(self.mismatch("[]uint8")),
        }
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_byte_buf(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.take_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Error> {
        if name == DURATION && self.source == Source::Request && matches!(self.peek(), b'{' | b'[' | b't' | b'f') {
            return Err(self.mismatch(DURATION));
        }
        if name != free_form::NAME {
            self.named = Some((self.at, name));
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.enter(b'[') {
            Some(elements) => visitor.visit_seq(elements),
            None => Err(self.mismatch(&probe::list_type(visitor))),
        }
    }

    /// Like Go with an array, this skips further elements.
    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        let start = self.at;
        let tuple = self.deserialize_any(visitor)?;
        // Its visitor doesn't read on to the closing bracket.
        self.at = start;
        self.take_value().map(|_| tuple)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(self, _: &str, len: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(len, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.enter(b'{') {
            Some(entries) => visitor.visit_map(entries),
            None => Err(self.mismatch(&probe::map_type(visitor))),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let is_object = self.peek() == b'{';
        if !is_object && !self.take_null() {
            return Err(self.mismatch(probe::container_type(name)));
        }
        let outer_is_loose = self.is_loose;
        if name.starts_with("struct {") {
            self.is_loose = name.ends_with(" loose");
        }
        let members = if is_object { self.members(name, fields)? } else { Vec::new() };
        let end = self.at;
        let value = visitor.visit_map(Members {
            decoder: self,
            container: name,
            fields,
            members: members.into_iter(),
            current: Member { field: UNKNOWN, at: end },
        })?;
        self.at = end;
        self.is_loose = outer_is_loose;
        Ok(value)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.take_value()?;
        visitor.visit_unit()
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i32 i128 u16 u32 u128 f32 char unit unit_struct enum identifier
    }
}

impl Decoder<'_> {
    /// The fields that the object here contains, each once, with the positions of their values. Skips the object.
    fn members(&mut self, container: &str, fields: &'static [&'static str]) -> Result<Vec<Member>, Error> {
        let mut members: Vec<Member> = Vec::new();
        // The first unknown key is an error, so there is no need to note more. A body may contain a great many.
        let mut has_unknown = false;
        self.at += 1;
        while !self.has_ended(b'}') {
            let key_at = self.at;
            let key = self.take_string()?;
            self.skip_spaces();
            self.at += 1;
            self.skip_spaces();
            let value_at = self.at;
            let value = self.take_value()?;
            let exact = fields.iter().find(|field| **field == key);
            let field = exact.or_else(|| fields.iter().find(|field| field.eq_ignore_ascii_case(&key)));
            let verdict = match (self.source, field) {
                (Source::Request, _) => request::judge(container, &key, value, field.is_some()),
                (Source::Stored, Some(_)) => Verdict::Read,
                (Source::Stored, None) if self.is_loose => Verdict::Skip,
                (Source::Stored, None) => Verdict::Refuse,
            };
            if let (Verdict::Read, Some(field)) = (&verdict, field) {
                let member = Member { field, at: value_at };
                match members.iter_mut().find(|earlier| earlier.field == *field) {
                    Some(earlier) => self.check_dropped(&std::mem::replace(earlier, member), value_at)?,
                    None => members.push(member),
                }
            } else if verdict == Verdict::Refuse && !has_unknown {
                has_unknown = true;
                members.push(Member { field: UNKNOWN, at: key_at });
            }
        }
        self.without_older_spellings(members)
    }

    /// If a field is given in several spellings, the newest one that is not empty counts.
    fn without_older_spellings(&self, members: Vec<Member>) -> Result<Vec<Member>, Error> {
        if !members.iter().any(|member| names::age(member.field) > 0) {
            return Ok(members);
        }
        // The smallest counts. There are at most as many as the type has fields.
        let rank = |member: &Member| (request::is_empty(self.value_at(member.at)), names::age(member.field));
        let ranks: Vec<_> = members.iter().map(|member| (member, rank(member))).collect();
        let mut kept = Vec::new();
        for (member, own) in &ranks {
            match ranks.iter().find(|(other, rank)| names::are_one_field(other.field, member.field) && rank < own) {
                Some((newer, _)) => self.check_dropped(member, newer.at)?,
                None => kept.push(**member),
            }
        }
        Ok(kept)
    }

    /// In a request, a value may give way to the one at `winner` only if nothing is lost.
    fn check_dropped(&self, dropped: &Member, winner: usize) -> Result<(), Error> {
        let value = self.value_at(dropped.at);
        if self.source == Source::Request && !request::is_empty(value) && value != self.value_at(winner) {
            return Err(Error::given_twice(dropped.field));
        }
        Ok(())
    }

    /// The text of the value at a position.
    fn value_at(&self, at: usize) -> &[u8] {
        &self.body[at..scan::end_of_value(self.body, at).unwrap_or(at)]
    }
}

/// A field of an object, with the position of its value.
#[derive(Clone, Copy)]
struct Member {
    field: &'static str,
    at: usize,
}

/// Stands for an unknown key, with the position of the key. It becomes an error only when it is reached: of several
/// errors in a body, the first is reported.
const UNKNOWN: &str = "";

/// The members of an object that is read as a container.
struct Members<'d, 'a> {
    decoder: &'d mut Decoder<'a>,
    container: &'static str,
    fields: &'static [&'static str],
    members: std::vec::IntoIter<Member>,
    current: Member,
}

impl<'de> MapAccess<'de> for Members<'_, '_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let Some(member) = self.members.next() else { return Ok(None) };
        if member.field == UNKNOWN {
            self.decoder.at = member.at;
            return Err(Error::no_such_field(&self.decoder.take_string()?, self.fields));
        }
        self.current = member;
        seed.deserialize(serde::de::value::StrDeserializer::new(self.current.field)).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let Self { decoder, container, current, .. } = self;
        decoder.at = current.at;
        decoder.named = names::type_of_field(container, current.field).map(|name| (current.at, name));
        decoder.frames.push(Frame { container, field: current.field });
        let value = seed.deserialize(&mut **decoder)?;
        decoder.frames.pop();
        Ok(value)
    }
}

/// The elements of a list, or the entries of an object that is read as a map.
struct Elements<'d, 'a> {
    decoder: &'d mut Decoder<'a>,
    has_ended: bool,
}

impl<'de> SeqAccess<'de> for Elements<'_, '_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.has_ended = self.has_ended || self.decoder.has_ended(b']');
        if self.has_ended {
            return Ok(None);
        }
        self.decoder.take_room::<S::Value>()?;
        seed.deserialize(&mut *self.decoder).map(Some)
    }
}

impl<'de> MapAccess<'de> for Elements<'_, '_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.has_ended = self.has_ended || self.decoder.has_ended(b'}');
        if self.has_ended {
            return Ok(None);
        }
        // Typed maps too, since others read them back as free-form JSON.
        let key = self.decoder.take_string()?;
        if key == RESERVED_KEY {
            return Err(Error::new(format!("the key {RESERVED_KEY:?} is reserved")));
        }
        seed.deserialize(serde::de::value::StringDeserializer::new(key)).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.decoder.take_room::<S::Value>()?;
        self.decoder.skip_spaces();
        self.decoder.at += 1;
        self.decoder.skip_spaces();
        seed.deserialize(&mut *self.decoder)
    }
}

impl<'a> Decoder<'a> {
    /// Moves past this opening bracket, or past `null`, which has no elements. `None` for any other value.
    fn enter(&mut self, opening: u8) -> Option<Elements<'_, 'a>> {
        if self.peek() == opening {
            self.at += 1;
            return Some(Elements { decoder: self, has_ended: false });
        }
        self.take_null().then_some(Elements { decoder: self, has_ended: true })
    }

    /// Moves to the next element, or past the closing bracket.
    fn has_ended(&mut self, closing: u8) -> bool {
        let next = self.skip_spaces();
        if next == closing {
            self.at += 1;
        } else if next == b',' {
            self.at += 1;
            self.skip_spaces();
        }
        next == closing
    }
}
