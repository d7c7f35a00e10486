//! Tokens of structured fields (RFC 5322 §3.2), for whoever reads addresses, tolerantly or strictly.

/// A piece of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Token<'a> {
    /// White space.
    Space,
    /// A run without special characters; encoded words (RFC 2047) and address literals are one, whatever is in them.
    Word(&'a str),
    /// With its quotes.
    Quoted(&'a str),
    /// With its parentheses.
    Comment(&'a str),
    /// A quoted string or comment that goes on to the end.
    Unclosed(&'a str),
    /// One of `<>,;:@`, or a character that stands where it may not.
    Mark(char),
}

/// Cuts an unfolded value into tokens.
#[derive(Clone)]
pub(crate) struct Tokens<'a> {
    rest: &'a str,
}

impl<'a> Tokens<'a> {
    pub(crate) fn of(value: &'a str) -> Self {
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
            b'"' => match quoted(bytes) {
                Some(length) => Token::Quoted(self.take(length)),
                None => Token::Unclosed(self.take(bytes.len())),
            },
            b'(' => match comment(bytes) {
                Some(length) => Token::Comment(self.take(length)),
                None => Token::Unclosed(self.take(bytes.len())),
            },
            byte if is_mark(*byte) => {
                self.take(1);
                Token::Mark(char::from(*byte))
            }
            b'=' if bytes.starts_with(b"=?") => {
                let length = encoded_word(self.rest).unwrap_or_else(|| word(bytes));
                Token::Word(self.take(length))
            }
            b'[' => Token::Word(self.take(literal(bytes).unwrap_or_else(|| word(bytes)))),
            _ => Token::Word(self.take(word(bytes))),
        };
        Some(token)
    }
}

const fn is_mark(byte: u8) -> bool {
    matches!(byte, b'<' | b'>' | b',' | b';' | b':' | b'@' | b')')
}

fn word(bytes: &[u8]) -> usize {
    let ends = |byte: &u8| is_mark(*byte) || matches!(byte, b' ' | b'\t' | b'"' | b'(');
    let length = bytes.iter().skip(1).position(ends);
    length.map_or(bytes.len(), |length| length + 1)
}

/// Length with the quotes, if it is closed.
fn quoted(bytes: &[u8]) -> Option<usize> {
    let mut escaped = false;
    let end = bytes.iter().skip(1).position(|byte| {
        let closes = *byte == b'"' && !escaped;
        escaped = *byte == b'\\' && !escaped;
        closes
    });
    end.map(|end| end + 2)
}

/// Length with the parentheses, comments in it included, if it is closed.
pub(crate) fn comment(bytes: &[u8]) -> Option<usize> {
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

/// `[192.0.2.1]`, `[IPv6:2001:db8::1]`.
fn literal(bytes: &[u8]) -> Option<usize> {
    let end = bytes.iter().take(64).position(|byte| matches!(byte, b']' | b' ' | b'<'))?;
    (bytes.get(end) == Some(&b']')).then_some(end + 1)
}

/// Length of an encoded word at the start of `text`. Programs write white space, commas and more into it.
fn encoded_word(text: &str) -> Option<usize> {
    let inner = text.strip_prefix("=?")?;
    let (charset, rest) =
        inner.split_at_checked(inner.bytes().take(64).position(|b| b == b'?')?)?;
    let encoded = rest.get(3..).filter(|_| {
        matches!(rest.as_bytes(), [b'?', b'q' | b'Q' | b'b' | b'B', b'?', ..])
            && !charset.contains(' ')
    })?;
    let bytes = encoded.as_bytes();
    // another one begins, or an address: this one was never closed
    let end = bytes.iter().enumerate().position(|(at, byte)| match byte {
        b'<' | b'"' => true,
        b'?' => bytes.get(at + 1) == Some(&b'='),
        b'=' => bytes.get(at + 1) == Some(&b'?'),
        _ => false,
    })?;
    (bytes.get(end) == Some(&b'?')).then_some(2 + charset.len() + 3 + end + 2)
}

/// Without the quotes or parentheses and the backslashes of quoted pairs.
pub(crate) fn content(token: Token<'_>) -> String {
    let inner = match token {
        Token::Quoted(text) | Token::Comment(text) => text.get(1..text.len() - 1),
        Token::Unclosed(text) => text.get(1..),
        Token::Word(text) => return text.to_owned(),
        Token::Space | Token::Mark(_) => None,
    };
    let mut out = String::new();
    let mut chars = inner.unwrap_or_default().chars();
    while let Some(c) = chars.next() {
        out.extend(if c == '\\' { chars.next() } else { Some(c) });
    }
    out
}
