//! The grammar of HCL 1: turns words into items.
//!
//! ```text
//! file   = { item [","] }
//! item   = key { key } object | key "=" value
//! key    = name | text
//! value  = literal | text | object | list
//! object = "{" { item [","] } "}"
//! list   = "[" { element } "]"        with commas between elements; optional after a list, and extra ones are ignored
//! ```

use crate::DEPTH_MAX;
use crate::cursor::{Cursor, LineColumn};
use crate::error::{Error, Problem};
use crate::syntax::{Item, Key, Node, Shape};
use crate::token::{self, Token, Word};
use crate::value::Kind;

/// Parses a whole text.
pub(crate) fn parse(text: &str) -> Result<Vec<Item>, Error> {
    // Windows line breaks mean the same.
    let text = text.replace("\r\n", "\n");
    let mut reader = Reader { cursor: Cursor::new(&text), depth: 0 };
    reader.items(&Word::End, "a key or the end of the file")
}

struct Reader<'a> {
    cursor: Cursor<'a>,
    depth: usize,
}

impl Reader<'_> {
    fn next(&mut self) -> Result<Token, Error> {
        token::next(&mut self.cursor)
    }

    /// Takes items up to `end`.
    fn items(&mut self, end: &Word, expected: &'static str) -> Result<Vec<Item>, Error> {
        let mut items = Vec::new();
        let mut token = self.next()?;
        while token.word != *end {
            items.push(self.item(token, expected)?);
            token = self.next()?;
            if token.word == Word::Sign(',') {
                token = self.next()?;
            }
        }
        Ok(items)
    }

    fn item(&mut self, first: Token, expected: &'static str) -> Result<Item, Error> {
        let first = key(first, expected)?;
        let mut labels = Vec::new();
        loop {
            let token = self.next()?;
            match token.word {
                Word::Sign('=') if !labels.is_empty() => return Err(token.place.error(Problem::LabelledAssignment)),
                Word::Sign('=') => {
                    let token = self.next()?;
                    return Ok(Item { key: first, labels, node: self.value(token)? });
                }
                Word::Sign('{') => {
                    self.depth += labels.len();
                    let node = self.object(token.place)?;
                    self.depth -= labels.len();
                    return Ok(Item { key: first, labels, node });
                }
                // Each label becomes an object around the value.
                _ if self.depth + labels.len() == DEPTH_MAX => return Err(token.place.error(Problem::Depth)),
                _ => labels.push(key(token, "\"=\" or \"{\" after a key")?),
            }
        }
    }

    fn value(&mut self, token: Token) -> Result<Node, Error> {
        let literal = |kind| Ok(Node { place: token.place, shape: Shape::Literal(kind) });
        match token.word {
            Word::Literal(kind) => literal(kind),
            Word::Text(text) => literal(Kind::Text(text)),
            Word::Sign('{') => self.object(token.place),
            Word::Sign('[') => self.list(token.place),
            _ => Err(token.place.error(Problem::Expected { expected: "a value", found: token.word.found() })),
        }
    }

    fn object(&mut self, place: LineColumn) -> Result<Node, Error> {
        self.deeper(place, |reader| reader.items(&Word::Sign('}'), "a key or \"}\"").map(Shape::Object))
    }

    fn list(&mut self, place: LineColumn) -> Result<Node, Error> {
        self.deeper(place, |reader| {
            let mut elements = Vec::new();
            let mut needs_comma = false;
            loop {
                let token = reader.next()?;
                match token.word {
                    Word::Sign(']') => return Ok(Shape::List(elements)),
                    Word::Sign(',') => needs_comma = false,
                    word if needs_comma => {
                        let problem = Problem::Expected { expected: "\",\" or \"]\"", found: word.found() };
                        return Err(token.place.error(problem));
                    }
                    _ => {
                        let element = reader.value(token)?;
                        needs_comma = !matches!(element.shape, Shape::List(_));
                        elements.push(element);
                    }
                }
            }
        })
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
}

fn key(token: Token, expected: &'static str) -> Result<Key, Error> {
    match token.word {
        Word::Name(name) | Word::Text(name) => Ok(Key { place: token.place, name }),
        word => Err(token.place.error(Problem::Expected { expected, found: word.found() })),
    }
}
