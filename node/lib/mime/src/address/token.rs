//! Tokenises structured header fields (RFC 5322 §3.2) for both the lenient and the strict address
//! parser.

/// A token of a structured field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Token<'a> {
    /// Whitespace.
    Space,
    /// A run of non-special characters. An encoded word (RFC 2047) or an address literal is one
    /// word, whatever it contains.
    Word(&'a str),
    /// A quoted string, including its quotes.
    Quoted(&'a str),
    /// A comment, including its parentheses.
    Comment(&'a str),
    /// An unterminated quoted string or comment, which extends to the end of the value.
    Unclosed(&'a str),
    /// One of `<>,;:@`, or a character that is not allowed at its position.
    Special(char),
}

/// An iterator over the tokens of an unfolded field value.
#[derive(Clone)]
pub(crate) struct Tokens<'a> {
    rest: &'a str,
}

impl<'a> Tokens<'a> {
    pub(crate) fn new(value: &'a str) -> Self {
        Self { rest: value }
    }

    fn take(&mut self, length: usize) -> &'a str {
        let (token, rest) = self.rest.split_at_checked(length).unwrap_or((self.rest, ""));
        self.rest = rest;
        token
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        let bytes = self.rest.as_bytes();
        let is_space = |byte: &u8| matches!(byte, b' ' | b'\t');
        let token = match bytes.first()? {
            byte if is_space(byte) => {
                let length = bytes.iter().position(|byte| !is_space(byte)).unwrap_or(bytes.len());
                self.take(length);
                Token::Space
            }
            b'"' => match quoted_length(bytes) {
                Some(length) => Token::Quoted(self.take(length)),
                None => Token::Unclosed(self.take(bytes.len())),
            },
            b'(' => match comment_length(bytes) {
                Some(length) => Token::Comment(self.take(length)),
                None => Token::Unclosed(self.take(bytes.len())),
            },
            byte if is_special(*byte) => {
                self.take(1);
                Token::Special(char::from(*byte))
            }
            b'=' if bytes.starts_with(b"=?") => {
                let length = encoded_word_length(self.rest).unwrap_or_else(|| word_length(bytes));
                Token::Word(self.take(length))
            }
            b'[' => {
                Token::Word(self.take(literal_length(bytes).unwrap_or_else(|| word_length(bytes))))
            }
            _ => Token::Word(self.take(word_length(bytes))),
        };
        Some(token)
    }
}

const fn is_special(byte: u8) -> bool {
    matches!(byte, b'<' | b'>' | b',' | b';' | b':' | b'@' | b')')
}

fn word_length(bytes: &[u8]) -> usize {
    let ends = |byte: &u8| is_special(*byte) || matches!(byte, b' ' | b'\t' | b'"' | b'(');
    let length = bytes.iter().skip(1).position(ends);
    length.map_or(bytes.len(), |length| length + 1)
}

/// Returns the length of a quoted string including its quotes, or `None` if it is unterminated.
fn quoted_length(bytes: &[u8]) -> Option<usize> {
    let mut escaped = false;
    let end = bytes.iter().skip(1).position(|byte| {
        let closes = *byte == b'"' && !escaped;
        escaped = *byte == b'\\' && !escaped;
        closes
    });
    end.map(|end| end + 2)
}

/// Returns the length of a comment including its parentheses and nested comments, or `None` if it
/// is unterminated.
pub(crate) fn comment_length(bytes: &[u8]) -> Option<usize> {
    let (mut depth, mut escaped) = (0_usize, false);
    let end = bytes.iter().position(|byte| {
        match byte {
            _ if escaped => {}
            b'(' => depth += 1,
            b')' => depth -= 1,
            _ => {}
        }
        escaped = *byte == b'\\' && !escaped;
        depth == 0
    });
    end.map(|end| end + 1)
}

/// Returns the length of an address literal such as `[192.0.2.1]` or `[IPv6:2001:db8::1]`.
fn literal_length(bytes: &[u8]) -> Option<usize> {
    let end = bytes.iter().take(64).position(|byte| matches!(byte, b']' | b' ' | b'<'))?;
    (bytes.get(end) == Some(&b']')).then_some(end + 1)
}

/// Returns the length of the encoded word at the start of `text`. Some clients put whitespace,
/// commas and other specials inside it.
fn encoded_word_length(text: &str) -> Option<usize> {
    let inner = text.strip_prefix("=?")?;
    let (charset, rest) =
        inner.split_at_checked(inner.bytes().take(64).position(|b| b == b'?')?)?;
    let encoded = rest.get(3..).filter(|_| {
        matches!(rest.as_bytes(), [b'?', b'q' | b'Q' | b'b' | b'B', b'?', ..])
            && !charset.contains(' ')
    })?;
    let bytes = encoded.as_bytes();
    // If another encoded word or an address begins first, this word is unterminated.
    let end = bytes.iter().enumerate().position(|(at, byte)| match byte {
        b'<' | b'"' => true,
        b'?' => bytes.get(at + 1) == Some(&b'='),
        b'=' => bytes.get(at + 1) == Some(&b'?'),
        _ => false,
    })?;
    (bytes.get(end) == Some(&b'?')).then_some(2 + charset.len() + 3 + end + 2)
}

/// Returns the text of a token without its quotes or parentheses and without the backslashes of
/// quoted pairs.
pub(crate) fn unquote(token: Token<'_>) -> String {
    let inner = match token {
        Token::Quoted(text) | Token::Comment(text) => text.get(1..text.len() - 1),
        Token::Unclosed(text) => text.get(1..),
        Token::Word(text) => return text.to_owned(),
        Token::Space | Token::Special(_) => None,
    };
    let mut out = String::new();
    let mut chars = inner.unwrap_or_default().chars();
    while let Some(c) = chars.next() {
        out.extend(if c == '\\' { chars.next() } else { Some(c) });
    }
    out
}
