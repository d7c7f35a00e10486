//! What a next hop answers (RFC 5321 §4.2), read with bounds. Three digits are the answer, whatever else is wrong with its
//! lines: a message whose acceptance is not understood would be sent again and again.

/// Longest answer in bytes, all lines together.
const MAX_ANSWER: usize = 64 * 1024;
/// Most lines that are kept of one answer.
const MAX_LINES: usize = 128;
/// Bytes that are read of a line that has no end.
const MAX_REST: usize = 1000;

/// A whole answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// Reply code: that of the first line.
    pub code: u16,
    /// Lines without code and separator. From a stranger: escape before showing.
    pub lines: Vec<String>,
}

impl Response {
    /// 2xx.
    pub fn is_positive(&self) -> bool {
        (200..300).contains(&self.code)
    }

    /// 3xx: the next hop waits for more, after DATA for the message.
    pub fn is_intermediate(&self) -> bool {
        (300..400).contains(&self.code)
    }

    /// 4xx.
    pub fn is_transient(&self) -> bool {
        (400..500).contains(&self.code)
    }

    /// 5xx.
    pub fn is_permanent(&self) -> bool {
        (500..600).contains(&self.code)
    }

    /// The enhanced status code at the start of the text (RFC 2034), if its class fits the reply code.
    pub fn enhanced(&self) -> Option<&str> {
        let word = self.lines.first()?.split(' ').next()?;
        let (class, rest) = word.split_once('.')?;
        let (subject, detail) = rest.split_once('.')?;
        let number = |s: &str| (1..=3).contains(&s.len()) && s.bytes().all(|b| b.is_ascii_digit());
        let fits = class == (self.code / 100).to_string();
        (fits && number(subject) && number(detail)).then_some(word)
    }

    /// The answer on one line, printable, at most 400 characters.
    pub fn text(&self) -> String {
        let text = format!("{} {}", self.code, self.lines.join(" "));
        text.trim_end().chars().map(|c| if c.is_control() { ' ' } else { c }).take(400).collect()
    }
}

/// Puts answers together from bytes.
#[derive(Debug, Default)]
pub struct ResponseReader {
    /// How far the buffer was looked at.
    seen: usize,
    /// Bytes of the answer whose lines have been taken out of the buffer.
    taken: usize,
    code: u16,
    lines: Vec<String>,
    /// There was a code: it speaks SMTP, and a line without one is only in the way.
    speaks: bool,
}

impl ResponseReader {
    /// The next answer, taken out of `buffer`; `None` if more bytes are needed. The error says what was wrong.
    pub fn next(&mut self, buffer: &mut Vec<u8>) -> Result<Option<Response>, &'static str> {
        loop {
            let found = buffer.iter().skip(self.seen).position(|byte| *byte == b'\n');
            let end = found.map_or(buffer.len(), |at| self.seen + at);
            if self.taken + end > MAX_ANSWER {
                return Err("its answer has no end");
            }
            if found.is_none() {
                self.seen = end;
                return Ok(None);
            }
            let line: Vec<u8> = buffer.drain(..=end).collect();
            (self.seen, self.taken) = (0, self.taken + line.len());
            if self.add(String::from_utf8_lossy(&line).trim_end_matches(['\r', '\n']))? {
                return Ok(self.take());
            }
        }
    }

    /// What there is of an answer whose end will not come.
    pub fn rest(&mut self, buffer: &mut Vec<u8>) -> Option<Response> {
        // of a line without end the beginning is enough
        buffer.truncate(MAX_REST);
        if !buffer.is_empty() {
            buffer.push(b'\n');
        }
        self.next(buffer).ok().flatten().or_else(|| self.take())
    }

    /// True with the last line of an answer.
    fn add(&mut self, line: &str) -> Result<bool, &'static str> {
        let Some((code, rest)) = split(line) else {
            return if self.speaks { Ok(false) } else { Err("it does not speak SMTP") };
        };
        self.speaks = true;
        if self.lines.is_empty() {
            self.code = code;
        }
        if self.lines.len() < MAX_LINES {
            self.lines.push(rest.strip_prefix(['-', ' ']).unwrap_or(rest).to_owned());
        }
        Ok(!rest.starts_with('-'))
    }

    fn take(&mut self) -> Option<Response> {
        self.taken = 0;
        let lines = std::mem::take(&mut self.lines);
        (!lines.is_empty()).then_some(Response { code: self.code, lines })
    }
}

/// The three digits at the start of a line, and the rest.
fn split(line: &str) -> Option<(u16, &str)> {
    let (code, rest) = line.split_at_checked(3)?;
    let digits = code.bytes().all(|byte| byte.is_ascii_digit());
    let fits = digits && !rest.starts_with(|c: char| c.is_ascii_digit());
    Some((code.parse().ok().filter(|_| fits)?, rest))
}
