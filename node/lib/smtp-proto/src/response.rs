//! Parses the replies of a next hop (RFC 5321 §4.2) within size limits. The three-digit code is
//! used even if the reply is otherwise malformed, because failing to recognise an acceptance would
//! cause the message to be sent again.

/// Maximum size of a reply in bytes, over all its lines.
const MAX_RESPONSE_SIZE: usize = 64 * 1024;
/// Maximum number of lines kept from one reply.
const MAX_LINES: usize = 128;
/// Maximum number of bytes read from an unterminated line.
const MAX_PARTIAL_LINE: usize = 1000;

/// A complete reply from a next hop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SmtpResponse {
    /// The reply code of the first line.
    pub code: u16,
    /// The lines without code and separator. This text is untrusted and must be escaped for
    /// display.
    pub lines: Vec<String>,
}

impl SmtpResponse {
    /// Returns whether the code is 2xx.
    pub fn is_positive(&self) -> bool {
        (200..300).contains(&self.code)
    }

    /// Returns whether the code is 3xx, which means that the next hop expects more input, such as
    /// the message after DATA.
    pub fn is_intermediate(&self) -> bool {
        (300..400).contains(&self.code)
    }

    /// Returns whether the code is 4xx.
    pub fn is_transient(&self) -> bool {
        (400..500).contains(&self.code)
    }

    /// Returns whether the code is 5xx.
    pub fn is_permanent(&self) -> bool {
        (500..600).contains(&self.code)
    }

    /// Returns the enhanced status code at the start of the text (RFC 2034), if its class matches
    /// the reply code.
    pub fn enhanced(&self) -> Option<&str> {
        let word = self.lines.first()?.split(' ').next()?;
        let (class, rest) = word.split_once('.')?;
        let (subject, detail) = rest.split_once('.')?;
        let number = |s: &str| (1..=3).contains(&s.len()) && s.bytes().all(|b| b.is_ascii_digit());
        let fits = class == (self.code / 100).to_string();
        (fits && number(subject) && number(detail)).then_some(word)
    }

    /// Returns the reply as one printable line of at most 400 characters.
    pub fn text(&self) -> String {
        let text = format!("{} {}", self.code, self.lines.join(" "));
        text.trim_end().chars().map(|c| if c.is_control() { ' ' } else { c }).take(400).collect()
    }
}

/// Assembles replies from received bytes.
#[derive(Debug, Default)]
pub struct ResponseReader {
    /// The number of bytes of the buffer that have been scanned.
    scanned: usize,
    /// The number of bytes of the current reply that have been removed from the buffer.
    consumed: usize,
    code: u16,
    lines: Vec<String>,
    /// The peer has sent a reply code and therefore speaks SMTP. Later lines without a code are
    /// skipped.
    seen_code: bool,
}

impl ResponseReader {
    /// Removes the next reply from `buffer` and returns it, or `None` if more input is needed. The
    /// error describes the protocol violation.
    pub fn next(&mut self, buffer: &mut Vec<u8>) -> Result<Option<SmtpResponse>, &'static str> {
        loop {
            let found = buffer.iter().skip(self.scanned).position(|byte| *byte == b'\n');
            let end = found.map_or(buffer.len(), |at| self.scanned + at);
            if self.consumed + end > MAX_RESPONSE_SIZE {
                return Err("the reply of the remote server is too long");
            }
            if found.is_none() {
                self.scanned = end;
                return Ok(None);
            }
            let line: Vec<u8> = buffer.drain(..=end).collect();
            (self.scanned, self.consumed) = (0, self.consumed + line.len());
            if self.add_line(String::from_utf8_lossy(&line).trim_end_matches(['\r', '\n']))? {
                return Ok(self.take());
            }
        }
    }

    /// Returns the part of a reply that was received before the connection failed or timed out.
    pub fn take_partial(&mut self, buffer: &mut Vec<u8>) -> Option<SmtpResponse> {
        // The unterminated last line is truncated and given a line ending, so that its reply code
        // can be parsed.
        buffer.truncate(MAX_PARTIAL_LINE);
        if !buffer.is_empty() {
            buffer.push(b'\n');
        }
        self.next(buffer).ok().flatten().or_else(|| self.take())
    }

    /// Adds a line to the current reply and returns whether it was the last line.
    fn add_line(&mut self, line: &str) -> Result<bool, &'static str> {
        let Some((code, rest)) = split_code(line) else {
            return if self.seen_code {
                Ok(false)
            } else {
                Err("the remote server sent an invalid SMTP reply")
            };
        };
        self.seen_code = true;
        if self.lines.is_empty() {
            self.code = code;
        }
        if self.lines.len() < MAX_LINES {
            self.lines.push(rest.strip_prefix(['-', ' ']).unwrap_or(rest).to_owned());
        }
        Ok(!rest.starts_with('-'))
    }

    fn take(&mut self) -> Option<SmtpResponse> {
        self.consumed = 0;
        let lines = std::mem::take(&mut self.lines);
        (!lines.is_empty()).then_some(SmtpResponse { code: self.code, lines })
    }
}

/// Splits a line into its three-digit code and the remaining text.
fn split_code(line: &str) -> Option<(u16, &str)> {
    let (code, rest) = line.split_at_checked(3)?;
    let digits = code.bytes().all(|byte| byte.is_ascii_digit());
    let fits = digits && !rest.starts_with(|c: char| c.is_ascii_digit());
    Some((code.parse().ok().filter(|_| fits)?, rest))
}
