//! Parses IMAP responses and encodes commands. Servers vary, so the parts of a response that cannot
//! be parsed are skipped.

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::{Bytes, BytesMut};
use data_encoding::HEXLOWER;
use md5::{Digest as _, Md5};
use zeroize::Zeroizing;

/// Maximum total size of the literals in one response, which limits the message size.
pub(super) const MAX_LITERAL: usize = 256 << 20;
/// Maximum size of a response, excluding its literals.
const MAX_RESPONSE_TEXT: usize = 1 << 20;
/// Maximum nesting depth of lists. Deeper lists are flattened.
const MAX_DEPTH: usize = 8;
/// Maximum backoff that a server can request.
const MAX_BACKOFF: Duration = Duration::from_secs(600);

/// An element of a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ImapValue {
    Atom(Bytes),
    /// A quoted string or a literal.
    Text(Bytes),
    List(Vec<ImapValue>),
}

impl ImapValue {
    pub(super) fn is(&self, word: &str) -> bool {
        matches!(self, Self::Atom(atom) if atom.eq_ignore_ascii_case(word.as_bytes()))
    }

    pub(super) fn bytes(&self) -> Option<&Bytes> {
        match self {
            Self::Atom(bytes) | Self::Text(bytes) => Some(bytes),
            Self::List(_) => None,
        }
    }

    pub(super) fn text(&self) -> Option<&str> {
        std::str::from_utf8(self.bytes()?).ok()
    }

    pub(super) fn number<T: std::str::FromStr>(&self) -> Option<T> {
        self.text()?.parse().ok()
    }

    pub(super) fn list(&self) -> &[Self] {
        match self {
            Self::List(values) => values,
            _ => &[],
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StatusKind {
    Ok,
    No,
    Bad,
    Bye,
    Preauth,
}

/// A tagged or untagged (`*`) status response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StatusResponse {
    pub tag: String,
    pub kind: StatusKind,
    /// The text, including the response code, with control characters removed.
    pub text: String,
}

impl StatusResponse {
    fn parse(line: &[u8]) -> Option<Self> {
        let mut words = line.trim_ascii_end().splitn(3, |byte| *byte == b' ');
        let (tag, word) = (words.next()?, words.next().filter(|word| word.len() < 8)?);
        let kind = match word.to_ascii_uppercase().as_slice() {
            b"OK" => StatusKind::Ok,
            b"NO" => StatusKind::No,
            b"BAD" => StatusKind::Bad,
            b"BYE" => StatusKind::Bye,
            b"PREAUTH" => StatusKind::Preauth,
            _ => return None,
        };
        let text = String::from_utf8_lossy(words.next().unwrap_or_default());
        let limit = if text.starts_with("[CAPABILITY") { 4000 } else { 300 };
        let text = text.chars().filter(|c| !c.is_control()).take(limit).collect();
        Some(Self { tag: String::from_utf8_lossy(tag).into_owned(), kind, text })
    }

    /// Returns the arguments of the response code, if the code has this name.
    pub(super) fn code(&self, name: &str) -> Option<&str> {
        let (code, _) = self.text.strip_prefix('[')?.split_once(']')?;
        let (word, rest) = code.split_once(' ').unwrap_or((code, ""));
        word.eq_ignore_ascii_case(name).then_some(rest)
    }

    pub(super) fn capabilities(&self) -> Option<Vec<String>> {
        Some(self.code("CAPABILITY")?.split(' ').map(str::to_ascii_uppercase).collect())
    }

    /// Returns whether the response reports that a Gmail account has reached its daily limits.
    pub(super) fn is_rate_limit(&self) -> bool {
        let text = self.text.to_ascii_lowercase();
        self.kind != StatusKind::Ok
            && (self.code("OVERQUOTA").is_some() || text.contains("bandwidth limit"))
    }

    /// Returns the delay before a retry if the response is a temporary failure.
    pub(super) fn backoff(&self) -> Option<Duration> {
        let text = self.text.to_ascii_lowercase();
        if let Some((_, rest)) = text.split_once("backoff time:") {
            let millis = rest.split_whitespace().next().and_then(|number| number.parse().ok());
            return Some(Duration::from_millis(millis.unwrap_or(0)).min(MAX_BACKOFF));
        }
        let codes = ["UNAVAILABLE", "INUSE", "LIMIT", "THROTTLED"];
        let words = ["but not connected", "too many simultaneous", "server unavailable"];
        let is_transient = codes.iter().any(|code| self.code(code).is_some())
            || words.iter().any(|words| text.contains(words));
        (is_transient && self.kind != StatusKind::Ok).then_some(Duration::ZERO)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ImapResponse {
    StatusResponse(StatusResponse),
    /// A command continuation request.
    Continuation(Bytes),
    /// The values of an untagged data response.
    Data(Vec<ImapValue>),
}

/// Splits the input into responses. Each byte is examined once, however the input is chunked.
#[derive(Default)]
pub(super) struct Framer {
    /// The offset of the current line, which may lie beyond the data received so far.
    line_start: usize,
    /// The offset up to which the line has been searched for its end.
    searched: usize,
    /// The total size of the literals that precede the current line.
    literals: usize,
}

impl Framer {
    /// Removes the next response from the buffer, if it is complete.
    pub(super) fn next(
        &mut self,
        buffer: &mut BytesMut,
    ) -> Result<Option<ImapResponse>, &'static str> {
        loop {
            let Some(rest) = buffer.get(self.searched..) else { return Ok(None) };
            let found = memchr::memchr(b'\n', rest);
            self.searched += found.map_or(rest.len(), |at| at + 1);
            if self.searched - self.literals > MAX_RESPONSE_TEXT {
                return Err("the server sent a response line that is too long");
            }
            if found.is_none() {
                return Ok(None);
            }
            let line = buffer.get(self.line_start..self.searched).unwrap_or_default();
            let is_first = self.line_start == 0;
            let is_continuation = is_first && line.starts_with(b"+");
            let status =
                if is_first && !is_continuation { StatusResponse::parse(line) } else { None };
            if let Some(length) =
                literal_length(line).filter(|_| status.is_none() && !is_continuation)
            {
                self.literals = self.literals.saturating_add(length);
                if self.literals > MAX_LITERAL {
                    return Err("the server sent more than 256 MB in one response");
                }
                self.searched += length;
                self.line_start = self.searched;
                continue;
            }
            let bytes = buffer.split_to(std::mem::take(self).searched).freeze();
            return Ok(Some(match status {
                Some(status) => ImapResponse::StatusResponse(status),
                None if is_continuation => {
                    ImapResponse::Continuation(bytes.slice_ref(bytes[1..].trim_ascii()))
                }
                None if bytes.starts_with(b"*") => ImapResponse::Data(parse_values(&bytes)),
                None => ImapResponse::Data(Vec::new()),
            }));
        }
    }

    /// Returns the number of literal bytes that have been announced but not yet received.
    pub(super) fn bytes_expected(&self, buffer: &BytesMut) -> usize {
        self.searched.saturating_sub(buffer.len())
    }
}

/// Returns the length of the literal that the line announces at its end.
fn literal_length(line: &[u8]) -> Option<usize> {
    let line = line.trim_ascii_end().strip_suffix(b"}")?;
    let digits = line.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
    let (before, digits) = line.split_at(line.len() - digits);
    before.ends_with(b"{").then(|| std::str::from_utf8(digits).ok()?.parse().ok())?
}

fn parse_values(bytes: &Bytes) -> Vec<ImapValue> {
    let (mut open, mut current, mut too_deep) = (Vec::<Vec<ImapValue>>::new(), Vec::new(), 0);
    let mut at = 1;
    while let Some(rest @ [first, ..]) = bytes.get(at..) {
        let announced = || {
            let end = rest.iter().take(24).position(|byte| *byte == b'\n')? + 1;
            Some((at + end, literal_length(&rest[..end])?))
        };
        match first {
            b' ' | b'\t' | b'\r' | b'\n' => {}
            b'(' if open.len() == MAX_DEPTH => too_deep += 1,
            b'(' => open.push(std::mem::take(&mut current)),
            b')' if too_deep > 0 => too_deep -= 1,
            b')' => close_list(&mut open, &mut current),
            b'"' => {
                let (text, length) = parse_quoted(&rest[1..]);
                current.push(ImapValue::Text(text.into()));
                at += length;
            }
            _ => {
                let announced_literal =
                    matches!(rest, [b'{', ..] | [b'~', b'{', ..]).then(announced);
                let (from, length, make): (_, _, fn(Bytes) -> ImapValue) =
                    match announced_literal.flatten() {
                        Some((from, length)) => (from, length, ImapValue::Text),
                        None => {
                            let is_atom_byte = |byte: &&u8| !b" ()\r\n".contains(byte);
                            (at, rest.iter().take_while(is_atom_byte).count(), ImapValue::Atom)
                        }
                    };
                at = from.saturating_add(length).min(bytes.len());
                current.push(make(bytes.slice(from..at)));
                continue;
            }
        }
        at += 1;
    }
    while !open.is_empty() {
        close_list(&mut open, &mut current);
    }
    current
}

fn close_list(open: &mut Vec<Vec<ImapValue>>, current: &mut Vec<ImapValue>) {
    if let Some(outer) = open.pop() {
        let list = std::mem::replace(current, outer);
        current.push(ImapValue::List(list));
    }
}

/// Returns the text up to the closing quote, and the number of bytes consumed including that quote.
fn parse_quoted(rest: &[u8]) -> (Vec<u8>, usize) {
    let (mut text, mut at) = (Vec::new(), 0);
    loop {
        match rest.get(at..).unwrap_or_default() {
            [] | [b'"' | b'\r' | b'\n', ..] => return (text, at + 1),
            // Some servers do not escape a backslash that is the hierarchy separator.
            [b'\\', b'"', b' ', ..] if text.is_empty() => text.push(b'\\'),
            [b'\\', byte @ (b'"' | b'\\'), ..] => {
                text.push(*byte);
                at += 1;
            }
            [byte, ..] => text.push(*byte),
        }
        at += 1;
    }
}

/// A command without its tag. Each line after the first is sent in response to a continuation
/// request.
pub(super) struct ImapCommand {
    pub lines: Vec<Zeroizing<Vec<u8>>>,
    /// The password for a challenge-response login. If it is set, the last line sent is the digest
    /// of this password and the server's challenge.
    pub digest_password: Option<Zeroizing<String>>,
}

impl ImapCommand {
    pub(super) fn new(text: &str) -> Self {
        Self { lines: vec![text.as_bytes().to_vec().into()], digest_password: None }
    }

    pub(super) fn string(mut self, text: &[u8]) -> Self {
        let Some(line) = self.lines.last_mut() else { return self };
        if text.iter().all(|byte| (b' '..=b'~').contains(byte)) {
            line.extend(b" \"");
            for byte in text {
                line.extend(matches!(byte, b'"' | b'\\').then_some(b'\\'));
                line.push(*byte);
            }
            line.push(b'"');
        } else {
            line.extend(format!(" {{{}}}", text.len()).bytes());
            self.lines.push(text.to_vec().into());
        }
        self
    }

    pub(super) fn sasl(mechanism: &str, parts: &[&str]) -> Self {
        let mut command = Self::new(&format!("AUTHENTICATE {mechanism}"));
        command.lines.push(STANDARD.encode(Zeroizing::new(parts.concat())).into_bytes().into());
        command
    }
}

/// Returns the response that Kerio Connect expects to its master password challenge.
pub(super) fn kerio_digest(challenge: &[u8], password: &str) -> Vec<u8> {
    let hash = Md5::new().chain_update(challenge).chain_update(password).finalize();
    HEXLOWER.encode(&hash).into_bytes()
}
