//! Finds the end of the first JSON value, and reports syntax errors in Go's words.

use quorate_base::quote::push_escaped;

use super::Error;

/// How deeply lists and objects may be nested. No body in the API needs more than eight levels. Go allows 10,000, which
/// is too much for a recursive parser.
pub(super) const DEPTH_MAX: usize = 128;

/// The first value in `body`, from its first byte to its last. Its syntax is checked.
pub(super) fn first_value(body: &[u8]) -> Result<&[u8], Error> {
    let mut scanner = Scanner { body, at: 0 };
    scanner.skip_spaces();
    let start = scanner.at;
    if start == body.len() {
        return Err(Error::new("EOF"));
    }
    scanner.value(0)?;
    Ok(&body[start..scanner.at])
}

/// The position after the value that begins at `at`. The syntax must have been checked.
pub(super) fn end_of_value(body: &[u8], at: usize) -> Result<usize, Error> {
    let mut scanner = Scanner { body, at };
    scanner.value(0)?;
    Ok(scanner.at)
}

struct Scanner<'a> {
    body: &'a [u8],
    at: usize,
}

impl Scanner<'_> {
    fn value(&mut self, depth: usize) -> Result<(), Error> {
        const CONTEXT: &str = "looking for beginning of value";
        match self.peek()? {
            b'{' => self.container(b'}', depth + 1),
            b'[' => self.container(b']', depth + 1),
            b'"' => self.string(),
            b'-' | b'0'..=b'9' => self.number(),
            b't' => self.literal("true"),
            b'f' => self.literal("false"),
            b'n' => self.literal("null"),
            _ => Err(self.unexpected(CONTEXT)),
        }
    }

    /// An object or a list, from its opening bracket to this closing one.
    fn container(&mut self, closing: u8, depth: usize) -> Result<(), Error> {
        if depth > DEPTH_MAX {
            return Err(Error::new("exceeded max depth"));
        }
        self.at += 1;
        if self.peek_after_spaces()? == closing {
            self.at += 1;
            return Ok(());
        }
        let is_object = closing == b'}';
        loop {
            if is_object {
                self.key()?;
            }
            self.peek_after_spaces()?;
            self.value(depth)?;
            match self.peek_after_spaces()? {
                b',' => self.at += 1,
                next if next == closing => break,
                _ if is_object => return Err(self.unexpected("after object key:value pair")),
                _ => return Err(self.unexpected("after array element")),
            }
        }
        self.at += 1;
        Ok(())
    }

    /// A key with its colon.
    fn key(&mut self) -> Result<(), Error> {
        if self.peek_after_spaces()? != b'"' {
            return Err(self.unexpected("looking for beginning of object key string"));
        }
        self.string()?;
        if self.peek_after_spaces()? != b':' {
            return Err(self.unexpected("after object key"));
        }
        self.at += 1;
        Ok(())
    }

    fn string(&mut self) -> Result<(), Error> {
        self.at += 1;
        loop {
            match self.peek()? {
                b'"' => break,
                b'\\' => self.escape()?,
                0..0x20 => return Err(self.unexpected("in string literal")),
                _ => self.at += 1,
            }
        }
        self.at += 1;
        Ok(())
    }

    fn escape(&mut self) -> Result<(), Error> {
        self.at += 1;
        let is_hexadecimal = match self.peek()? {
            b'b' | b'f' | b'n' | b'r' | b't' | b'\\' | b'/' | b'"' => false,
            b'u' => true,
            _ => return Err(self.unexpected("in string escape code")),
        };
        self.at += 1;
        for _ in 0..if is_hexadecimal { 4 } else { 0 } {
            if !self.peek()?.is_ascii_hexdigit() {
                return Err(self.unexpected("in \\u hexadecimal character escape"));
            }
            self.at += 1;
        }
        Ok(())
    }

    /// Unlike other values, a number may end with the body.
    fn number(&mut self) -> Result<(), Error> {
        if self.next_is(b"-") {
            self.at += 1;
        }
        match self.peek()? {
            b'0' => self.at += 1,
            b'1'..=b'9' => self.skip_digits(),
            _ => return Err(self.unexpected("in numeric literal")),
        }
        if self.next_is(b".") {
            self.at += 1;
            self.digits("after decimal point in numeric literal")?;
        }
        if self.next_is(b"eE") {
            self.at += 1;
            if self.next_is(b"+-") {
                self.at += 1;
            }
            self.digits("in exponent of numeric literal")?;
        }
        Ok(())
    }

    /// At least one digit.
    fn digits(&mut self, context: &str) -> Result<(), Error> {
        if !self.peek()?.is_ascii_digit() {
            return Err(self.unexpected(context));
        }
        self.skip_digits();
        Ok(())
    }

    fn skip_digits(&mut self) {
        while self.next_is(b"0123456789") {
            self.at += 1;
        }
    }

    fn literal(&mut self, word: &str) -> Result<(), Error> {
        for expected in word.bytes() {
            if self.peek()? != expected {
                let context = format!("in literal {word} (expecting '{}')", expected as char);
                return Err(self.unexpected(&context));
            }
            self.at += 1;
        }
        Ok(())
    }

    fn peek(&self) -> Result<u8, Error> {
        self.body.get(self.at).copied().ok_or_else(|| Error::new("unexpected EOF"))
    }

    fn peek_after_spaces(&mut self) -> Result<u8, Error> {
        self.skip_spaces();
        self.peek()
    }

    fn next_is(&self, any_of: &[u8]) -> bool {
        self.body.get(self.at).is_some_and(|byte| any_of.contains(byte))
    }

    fn skip_spaces(&mut self) {
        while self.next_is(b" \t\r\n") {
            self.at += 1;
        }
    }

    /// The error for the next byte. Go shows a byte as the character with that number.
    fn unexpected(&self, context: &str) -> Error {
        let mut message = "invalid character '".to_owned();
        match self.body.get(self.at).copied().unwrap_or(b' ') {
            b'\'' => message.push_str("\\'"),
            byte => push_escaped(&mut message, byte as char, "\""),
        }
        message.push_str("' ");
        message.push_str(context);
        Error::new(message)
    }
}
