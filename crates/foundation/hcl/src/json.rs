//! JSON, parsed to the same items and values as HCL.

use std::collections::BTreeMap;

use crate::DEPTH_MAX;
use crate::cursor::{Cursor, LineColumn};
use crate::error::{Error, Problem};
use crate::syntax::{Item, Key, Node, Shape};
use crate::value::{Kind, Member, Object, Value};
use crate::{number, quoted};

/// Whether a comma may follow the last element of a list or an object.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TrailingComma {
    Refused,
    Allowed,
}

/// Parses a whole text, which must be an object.
pub(crate) fn parse(text: &str, trailing_comma: TrailingComma) -> Result<Vec<Item>, Error> {
    let mut reader = Reader { cursor: Cursor::new(text), depth: 0, trailing_comma };
    reader.skip();
    let place = reader.cursor.place;
    let value = reader.value()?;
    reader.skip();
    if reader.cursor.peek().is_some() {
        return reader.unexpected("the end of the file");
    }
    match value.shape {
        Shape::Object(items) => Ok(items),
        Shape::Literal(Kind::Null) => Ok(Vec::new()),
        other => Err(place.error(Problem::Expected { expected: "an object", found: other.name().to_owned() })),
    }
}

/// The object of these items. The last value of a repeated key counts.
pub(crate) fn decode(items: Vec<Item>) -> Object {
    let mut object = Object::default();
    let mut positions = BTreeMap::new();
    for Item { key, node, .. } in items {
        let member = Member { key: key.name, line: key.place.line, earlier_line: None, value: decode_value(node) };
        match positions.get(&member.key).and_then(|position: &usize| object.members.get_mut(*position)) {
            Some(known) => *known = Member { earlier_line: Some(known.line), ..member },
            None => {
                positions.insert(member.key.clone(), object.members.len());
                object.members.push(member);
            }
        }
    }
    object
}

fn decode_value(node: Node) -> Value {
    let kind = match node.shape {
        Shape::Literal(kind) => kind,
        Shape::Object(items) => Kind::Object(decode(items)),
        Shape::List(nodes) => Kind::List(nodes.into_iter().map(decode_value).collect()),
    };
    Value { line: node.place.line, kind }
}

struct Reader<'a> {
    cursor: Cursor<'a>,
    depth: usize,
    trailing_comma: TrailingComma,
}

impl Reader<'_> {
    fn skip(&mut self) {
        self.cursor.take(|c| matches!(c, ' ' | '\t' | '\r' | '\n'));
    }

    fn value(&mut self) -> Result<Node, Error> {
        let place = self.cursor.place;
        let kind = match self.cursor.peek() {
            Some('{') => return self.deeper(place, Self::object),
            Some('[') => return self.deeper(place, Self::list),
            Some('"') => Kind::Text(quoted::json(&mut self.cursor)?),
            Some('-' | '0'..='9') => number::json(&mut self.cursor)?,
            _ if self.cursor.eat("true") => Kind::Bool(true),
            _ if self.cursor.eat("false") => Kind::Bool(false),
            _ if self.cursor.eat("null") => Kind::Null,
            _ => return self.unexpected("a value"),
        };
        Ok(Node { place, shape: Shape::Literal(kind) })
    }

    fn object(&mut self) -> Result<Shape, Error> {
        let mut items = Vec::new();
        self.sequence("}", "\",\" or \"}\"", |reader| {
            let place = reader.cursor.place;
            if reader.cursor.peek() != Some('"') {
                return reader.unexpected("a key in quotes");
            }
            let key = Key { place, name: quoted::json(&mut reader.cursor)? };
            reader.skip();
            if !reader.cursor.eat(":") {
                return reader.unexpected("\":\" after a key");
            }
            reader.skip();
            items.push(Item { key, labels: Vec::new(), node: reader.value()? });
            Ok(())
        })?;
        Ok(Shape::Object(items))
    }

    fn list(&mut self) -> Result<Shape, Error> {
        let mut elements = Vec::new();
        self.sequence("]", "\",\" or \"]\"", |reader| {
            elements.push(reader.value()?);
            Ok(())
        })?;
        Ok(Shape::List(elements))
    }

    /// Takes the elements between brackets, separated by commas.
    fn sequence(
        &mut self,
        end: &'static str,
        expected: &'static str,
        mut take: impl FnMut(&mut Self) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.cursor.next();
        self.skip();
        if self.cursor.eat(end) {
            return Ok(());
        }
        loop {
            self.skip();
            if self.trailing_comma == TrailingComma::Allowed && self.cursor.eat(end) {
                return Ok(());
            }
            take(self)?;
            self.skip();
            if self.cursor.eat(end) {
                return Ok(());
            }
            if !self.cursor.eat(",") {
                return self.unexpected(expected);
            }
        }
    }

    fn deeper(
        &mut self,
        place: LineColumn,
        read: impl FnOnce(&mut Self) -> Result<Shape, Error>,
    ) -> Result<Node, Error> {
        if self.depth == DEPTH_MAX {
            return Err(place.error(Problem::Depth));
        }
        self.depth += 1;
        let shape = read(self)?;
        self.depth -= 1;
        Ok(Node { place, shape })
    }

    fn unexpected<T>(&self, expected: &'static str) -> Result<T, Error> {
        let found = self.cursor.peek().map_or_else(|| "the end of the file".to_owned(), |c| format!("{c:?}"));
        self.cursor.error(Problem::Expected { expected, found })
    }
}
