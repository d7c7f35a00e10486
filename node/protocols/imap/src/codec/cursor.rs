//! Reads the lexical elements of RFC 9051 §9 from a command.

use bytes::Bytes;

use super::{
    char_classes::{is_astring_char, is_atom_char, is_login_char, is_name_char},
    frame::RawCommand,
    limits,
    sequence_set::{SeqNumber, SequenceSet},
};

/// An error in a command. The message is sent to the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    #[error("{0}")]
    Syntax(&'static str),
    /// SEARCH in a charset other than US-ASCII and UTF-8.
    #[error("unknown charset")]
    BadCharset,
    /// CREATE with a special-use attribute that this server does not support (RFC 6154 §3).
    #[error("the special use must be one of \\Drafts, \\Sent, \\Trash, \\Junk or \\Archive")]
    UseAttr,
    /// The command name is not one that this server implements.
    #[error("unknown command")]
    UnknownCommand,
}

pub(super) type Result<T> = std::result::Result<T, ParseError>;

pub(super) fn syntax_error<T>(text: &'static str) -> Result<T> {
    Err(ParseError::Syntax(text))
}

/// A read position in a command. The cursor tolerates repeated and trailing spaces, which some
/// clients send.
pub(super) struct Cursor<'a> {
    full_text: &'a [u8],
    text: &'a [u8],
    literals: std::slice::Iter<'a, Bytes>,
    search_key_count: usize,
    /// Whether the error refers to the next token rather than to the last one that was read.
    error_at_next_token: bool,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(command: &'a RawCommand) -> Self {
        let end = command.text.iter().rposition(|byte| *byte != b' ').map_or(0, |last| last + 1);
        let text = command.text.get(..end).unwrap_or_default();
        Self {
            full_text: text,
            text,
            literals: command.literals.iter(),
            search_key_count: 0,
            error_at_next_token: false,
        }
    }

    /// Returns the token that caused the error: the last token read, or the next one if something
    /// else was expected. Returns `None` at the end of the command.
    pub(super) fn offending_token(&mut self) -> Option<String> {
        if self.error_at_next_token {
            self.consume(b' ');
            if self.is_at_end() {
                return None;
            }
        }
        let ends = |byte: &u8| matches!(byte, b' ' | b'(' | b')' | b'\r' | b'\n');
        let (before, after) = self.full_text.split_at(self.full_text.len() - self.text.len());
        let from = before.iter().rposition(ends).map_or(0, |at| at + 1);
        let to = before.len() + after.iter().position(ends).unwrap_or(after.len());
        let word =
            self.full_text.get(from..to).filter(|word| !word.is_empty()).or(after.get(..1))?;
        let shown = word.iter().take(limits::MAX_ERROR_TOKEN).map(|byte| match byte {
            b' '..=b'~' => char::from(*byte),
            _ => '?',
        });
        Some(shown.collect())
    }

    /// Returns a syntax error that refers to the next token.
    fn unexpected_token<T>(&mut self, text: &'static str) -> Result<T> {
        self.error_at_next_token = true;
        syntax_error(text)
    }

    pub(super) fn peek(&self) -> Option<u8> {
        self.text.first().copied()
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.text.is_empty()
    }

    pub(super) fn end(&mut self) -> Result<()> {
        if self.is_at_end() {
            Ok(())
        } else {
            self.unexpected_token("too many arguments (quote names that contain spaces)")
        }
    }

    /// Consumes `byte` if it is next. A run of spaces is consumed as one space.
    pub(super) fn consume(&mut self, byte: u8) -> bool {
        match self.text.strip_prefix(&[byte]) {
            Some(rest) => {
                self.text = rest;
                if byte == b' ' {
                    self.take_while(|next| next == b' ');
                }
                true
            }
            None => false,
        }
    }

    pub(super) fn expect(&mut self, byte: u8, text: &'static str) -> Result<()> {
        if self.consume(byte) { Ok(()) } else { self.unexpected_token(text) }
    }

    pub(super) fn space(&mut self) -> Result<()> {
        self.expect(b' ', "a space is expected")
    }

    /// Consumes `word`, ignoring case, if it is next and no letter or digit follows it.
    pub(super) fn keyword(&mut self, word: &str) -> bool {
        let Some(head) = self.text.get(..word.len()) else { return false };
        let ends = self.text.get(word.len()).is_none_or(|b| !b.is_ascii_alphanumeric());
        let found = ends && head.eq_ignore_ascii_case(word.as_bytes());
        if found {
            self.text = self.text.get(word.len()..).unwrap_or_default();
        }
        found
    }

    fn take_while(&mut self, is_valid: impl Fn(u8) -> bool) -> &'a [u8] {
        let end = self.text.iter().position(|b| !is_valid(*b)).unwrap_or(self.text.len());
        let (head, rest) = self.text.split_at(end);
        self.text = rest;
        head
    }

    /// Reads the name of an item or option (letters, digits, `.`, `-`, `=` and `_`) and returns it
    /// in upper case.
    pub(super) fn word(&mut self) -> Result<String> {
        let word = self
            .take_while(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'=' | b'_'));
        if word.is_empty() {
            return self.unexpected_token("a keyword is expected");
        }
        if word.len() > limits::MAX_TAG {
            return syntax_error("the keyword is too long");
        }
        Ok(String::from_utf8_lossy(word).to_ascii_uppercase())
    }

    pub(super) fn atom(&mut self) -> Result<String> {
        let atom = self.take_while(is_atom_char);
        if atom.is_empty() {
            return self.unexpected_token("an atom is expected");
        }
        Ok(String::from_utf8_lossy(atom).into_owned())
    }

    pub(super) fn base64(&mut self) -> &'a [u8] {
        self.take_while(|b| b.is_ascii_alphanumeric() || matches!(b, b'+' | b'/' | b'='))
    }

    pub(super) fn number(&mut self) -> Result<u32> {
        self.number64().and_then(|n| u32::try_from(n).or(syntax_error("the number is too large")))
    }

    pub(super) fn nz_number(&mut self) -> Result<u32> {
        self.number()
            .and_then(|n| if n == 0 { syntax_error("0 is not allowed here") } else { Ok(n) })
    }

    /// Reads a number below 2^63 (RFC 9051 `number64`).
    pub(super) fn number64(&mut self) -> Result<u64> {
        let digits = self.take_while(|b| b.is_ascii_digit());
        if digits.is_empty() {
            return self.unexpected_token("a number is expected");
        }
        let parsed = std::str::from_utf8(digits).ok().and_then(|d| d.parse::<u64>().ok());
        match parsed.filter(|n| *n < 1 << 63) {
            Some(number) => Ok(number),
            None => syntax_error("the number is too large"),
        }
    }

    /// Reads a literal or, with a `~` prefix, a literal8.
    pub(super) fn literal(&mut self) -> Result<Bytes> {
        self.consume(b'~');
        self.expect(b'{', "a literal is missing")?;
        self.take_while(|b| b.is_ascii_digit() || b == b'+');
        self.text = match self.text.strip_prefix(b"}\r\n") {
            Some(rest) => rest,
            None => return syntax_error("a literal is malformed"),
        };
        match self.literals.next() {
            Some(literal) => Ok(literal.clone()),
            None => syntax_error("a literal is missing"),
        }
    }

    /// Returns whether a literal or literal8 is next. In any other position, `~` is an ordinary
    /// character.
    fn is_at_literal(&self) -> bool {
        self.text.strip_prefix(b"~").unwrap_or(self.text).starts_with(b"{")
    }

    fn quoted(&mut self) -> Result<Vec<u8>> {
        self.expect(b'"', "a quoted string is missing")?;
        let mut value = Vec::new();
        loop {
            let (first, rest) = match self.text.split_first() {
                Some(split) => split,
                None => return syntax_error("unterminated quoted string"),
            };
            self.text = rest;
            match first {
                b'"' => return Ok(value),
                b'\\' => match self.text.split_first() {
                    Some((byte @ (b'"' | b'\\'), rest)) => {
                        value.push(*byte);
                        self.text = rest;
                    }
                    _ => return syntax_error("only \" and \\ can be escaped"),
                },
                0 | b'\r' | b'\n' => {
                    return syntax_error("a quoted string contains a control character");
                }
                byte => value.push(*byte),
            }
        }
    }

    /// Reads a quoted or literal `string` as bytes.
    pub(super) fn string_bytes(&mut self) -> Result<Vec<u8>> {
        match self.peek() {
            Some(b'"') => self.quoted(),
            _ => self.literal().map(|literal| literal.to_vec()),
        }
    }

    pub(super) fn string(&mut self) -> Result<String> {
        self.string_bytes().and_then(text)
    }

    pub(super) fn astring(&mut self) -> Result<String> {
        self.atom_or_string(is_astring_char, "a string is expected")
    }

    /// Reads a user name or a password.
    pub(super) fn login_argument(&mut self) -> Result<String> {
        self.atom_or_string(is_login_char, "a user name and a password are expected")
    }

    /// Reads a mailbox name without decoding it.
    pub(super) fn mailbox(&mut self) -> Result<String> {
        let name = self.atom_or_string(is_name_char, "a mailbox name is expected")?;
        if name.len() > limits::MAX_MAILBOX_NAME {
            syntax_error("the mailbox name is too long")
        } else {
            Ok(name)
        }
    }

    /// Like [`Self::mailbox`], for positions where no other atom can follow. An unquoted name may
    /// then contain spaces (`Sent Items`).
    pub(super) fn last_mailbox(&mut self) -> Result<String> {
        if self.peek() == Some(b'"') || self.is_at_literal() {
            return self.mailbox();
        }
        let mut name = self.mailbox()?;
        loop {
            let before = self.text;
            let continues = self.consume(b' ')
                && self.peek().is_some_and(is_name_char)
                && !self.is_at_literal()
                // `UTF8 (` starts the message of APPEND (RFC 6855 §4).
                && !self.text.starts_with(b"UTF8 (");
            if !continues {
                self.text = before;
                break;
            }
            name = format!("{name} {}", self.mailbox()?);
        }
        if name.len() > limits::MAX_MAILBOX_NAME {
            syntax_error("the mailbox name is too long")
        } else {
            Ok(name)
        }
    }

    fn atom_or_string(
        &mut self,
        is_valid: fn(u8) -> bool,
        expected: &'static str,
    ) -> Result<String> {
        match self.peek() {
            Some(b'"') => self.string(),
            _ if self.is_at_literal() => self.string(),
            Some(byte) if is_valid(byte) => text(self.take_while(is_valid).to_vec()),
            _ => self.unexpected_token(expected),
        }
    }

    /// Reads `( element SP element … )`. The list may be empty, and its length is limited.
    pub(super) fn list<T>(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        self.expect(b'(', "a list in parentheses is expected")?;
        self.consume(b' ');
        let mut all = Vec::new();
        let mut separated = true;
        while !self.consume(b')') {
            if !separated {
                return self.unexpected_token("a space or a parenthesis is expected");
            }
            all.push(element(self)?);
            if all.len() > limits::MAX_LIST_ITEMS {
                return syntax_error("the list is too long");
            }
            separated = self.consume(b' ');
        }
        Ok(all)
    }

    /// Reads a `flag`: `\Name` or a keyword.
    pub(super) fn flag(&mut self) -> Result<String> {
        if self.peek() == Some(b'"') {
            return self.quoted_flag();
        }
        let system = self.consume(b'\\');
        let name = self.atom()?;
        if name.len() > posthouse_store::Flags::MAX_KEYWORD_BYTES {
            return syntax_error("the keyword is too long");
        }
        Ok(if system { format!("\\{name}") } else { name })
    }

    /// Reads a quoted flag. Some clients quote every argument.
    fn quoted_flag(&mut self) -> Result<String> {
        let name = self.string()?;
        let word = name.strip_prefix('\\').unwrap_or(&name);
        let is_valid = (1..=posthouse_store::Flags::MAX_KEYWORD_BYTES).contains(&word.len());
        if is_valid && word.bytes().all(is_atom_char) {
            Ok(name)
        } else {
            syntax_error("a flag is expected")
        }
    }

    fn seq_number(&mut self) -> Result<SeqNumber> {
        match self.peek() {
            Some(b'*') => {
                self.consume(b'*');
                Ok(SeqNumber::Last)
            }
            Some(b'0'..=b'9') => self.nz_number().map(SeqNumber::Number),
            _ => self.unexpected_token("a sequence set is expected"),
        }
    }

    /// Reads a `sequence-set`, or `$` for the saved search result.
    pub(super) fn sequence_set(&mut self) -> Result<SequenceSet> {
        if self.consume(b'$') {
            return Ok(SequenceSet::Saved);
        }
        let mut ranges = Vec::new();
        loop {
            let first = self.seq_number()?;
            let last = if self.consume(b':') { self.seq_number()? } else { first };
            // Consecutive duplicates (`1:*,1:*,…`) are stored only once.
            if ranges.last() != Some(&(first, last)) {
                ranges.push((first, last));
            }
            if !self.consume(b',') {
                return Ok(SequenceSet::Ranges(ranges));
            }
        }
    }

    /// Counts a search key and fails if the command has too many.
    pub(super) fn count_search_key(&mut self) -> Result<()> {
        self.search_key_count += 1;
        if self.search_key_count > limits::MAX_SEARCH_KEYS {
            syntax_error("too many search keys")
        } else {
            Ok(())
        }
    }
}

fn text(bytes: Vec<u8>) -> Result<String> {
    match String::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => Ok(text),
        _ => syntax_error("a string is not valid UTF-8 or contains NUL"),
    }
}
