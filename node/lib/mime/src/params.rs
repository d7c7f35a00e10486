//! Parses values with parameters: Content-Type and Content-Disposition (RFC 2045 §5.1, RFC 2183,
//! RFC 2231).

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::{address::token, charset};

/// Maximum number of parameters in one field.
const MAX_PARAMS: usize = 64;

/// The number of bytes that are searched for the start of the next parameter.
const LOOKAHEAD: usize = 128;

/// Common parameter names, which are recognised even where the preceding `;` is missing.
const KNOWN_PARAMS: [&str; 16] = [
    "boundary",
    "charset",
    "name",
    "filename",
    "type",
    "start",
    "format",
    "delsp",
    "size",
    "creation-date",
    "modification-date",
    "read-date",
    "report-type",
    "protocol",
    "micalg",
    "method",
];

/// Parameter names and values.
pub(crate) type Params = Vec<(String, String)>;

/// A field value with its parameters.
pub(crate) struct ParsedValue {
    pub main: String,
    pub params: Params,
    /// Every parameter was read.
    pub is_complete: bool,
}

/// Returns the main value in lower case, and the parameters with their names in lower case.
/// RFC 2231 continuations are joined. Non-ASCII values stay encoded under `name*`, which is the
/// form that clients understand (RFC 2231 §6).
pub(crate) fn parse(value: &str) -> (String, Params) {
    let ParsedValue { main, params, .. } = parse_checked(value);
    (main, params)
}

/// Like [`parse`], and also returns whether every parameter was read.
pub(crate) fn parse_checked(value: &str) -> ParsedValue {
    let mut scanner =
        ParamScanner { text: value, at: 0, has_unclosed_comment: false, has_unclosed_quote: false };
    let first = scanner.main_value();
    let mut params = Vec::new();
    while params.len() < MAX_PARAMS
        && let Some(param) = scanner.next_param()
    {
        params.extend(param);
    }
    let is_complete = params.len() < MAX_PARAMS || scanner.next_param().is_none();
    ParsedValue { main: first, params: join_continuations(params), is_complete }
}

/// Returns the decoded value of a parameter in either plain or RFC 2231 form.
pub(crate) fn find(params: &[(String, String)], name: &str) -> Option<String> {
    let extended = params.iter().find(|(key, _)| key.strip_suffix('*') == Some(name));
    let plain = || params.iter().find(|(key, _)| key == name).map(|(_, value)| value.clone());
    extended.and_then(|(_, value)| decode(&[(true, value)])).or_else(plain)
}

struct ParamScanner<'a> {
    text: &'a str,
    at: usize,
    /// A comment is unterminated, so no further comments are searched for.
    has_unclosed_comment: bool,
    /// A quoted file name is unterminated, so no further closing quotes of file names are searched
    /// for.
    has_unclosed_quote: bool,
}

impl<'a> ParamScanner<'a> {
    fn rest(&self) -> &'a str {
        self.text.get(self.at..).unwrap_or_default()
    }

    /// Skips comments and any of the bytes in `what`.
    fn skip(&mut self, what: &[u8]) {
        loop {
            let rest = self.rest().as_bytes();
            let gap = rest.iter().position(|byte| !what.contains(byte)).unwrap_or(rest.len());
            let found = rest.get(gap..).filter(|rest| rest.starts_with(b"("));
            let comment = found.filter(|_| !self.has_unclosed_comment).map(token::comment_length);
            self.at += gap;
            match comment {
                Some(Some(length)) => self.at += length,
                Some(None) => self.has_unclosed_comment = true,
                None => return,
            }
        }
    }

    /// Consumes and returns the text up to the first delimiter.
    fn take_until(&mut self, delimiters: &[u8]) -> String {
        let rest = self.rest();
        let length = rest.bytes().position(|byte| delimiters.contains(&byte)).unwrap_or(rest.len());
        let text = rest.get(..length).unwrap_or_default().to_owned();
        self.at += length;
        text
    }

    /// Reads the value that precedes the parameters.
    fn main_value(&mut self) -> String {
        self.skip(b" \t\"");
        let start = self.at;
        let mut first = self.take_until(b"; \t,\"(/");
        self.skip(b" \t");
        if self.rest().starts_with('/') {
            self.at += 1;
            self.skip(b" \t/");
            first = format!("{first}/{}", self.take_until(b"; \t,\"(/"));
        }
        if first.contains('=') {
            // The main value is missing and this text is the first parameter, so the position is
            // reset to read it again.
            self.at = start;
            return String::new();
        }
        first.to_ascii_lowercase()
    }

    /// Reads the next parameter. Returns `Some(None)` for text that is not a parameter.
    fn next_param(&mut self) -> Option<Option<(String, String)>> {
        self.skip(b"; \t,\"");
        if self.rest().is_empty() {
            return None;
        }
        let name = self.take_until(b"= \t;,(\"").to_ascii_lowercase();
        self.skip(b" \t");
        if !self.rest().starts_with('=') {
            self.at += usize::from(name.is_empty() && !self.rest().is_empty());
            return Some(None);
        }
        self.at += 1;
        let gap = self.rest().len() - self.rest().trim_start().len();
        self.at += gap;
        let base = name.split('*').next().unwrap_or_default();
        let is_file_name = matches!(base, "name" | "filename");
        let value = match self.rest().strip_prefix('"') {
            Some(_) => self.quoted_value(is_file_name),
            None if is_file_name || base == "boundary" => self.unquoted_value(),
            None => self.take_until(b"; \t,(\""),
        };
        Some((!name.is_empty()).then_some((name, value)))
    }

    /// Reads a quoted string. File names may contain unescaped quotes and backslashes.
    fn quoted_value(&mut self, is_file_name: bool) -> String {
        let rest = self.rest().get(1..).unwrap_or_default();
        let (mut out, mut chars) = (String::new(), rest.char_indices());
        while !(is_file_name && self.has_unclosed_quote)
            && let Some((at, c)) = chars.next()
        {
            let after = rest.get(at + 1..).unwrap_or_default();
            match c {
                '"' if !is_file_name || is_value_end(after) => {
                    self.at += 1 + at + 1;
                    return out;
                }
                '\\' if after.starts_with(['"', '\\']) || (!is_file_name && !after.is_empty()) => {
                    out.extend(chars.next().map(|(_, c)| c));
                }
                c => out.push(c),
            }
        }
        // The string is unterminated.
        self.has_unclosed_quote |= is_file_name;
        let end = rest
            .char_indices()
            .find(|(at, c)| *c == ';' && is_value_end(rest.get(*at..).unwrap_or_default()));
        let end = end.map_or(rest.len(), |(at, _)| at);
        self.at += 1 + end;
        rest.get(..end).unwrap_or_default().trim_end_matches(['"', ' ']).to_owned()
    }

    /// Reads an unquoted value that may contain whitespace, semicolons and parentheses.
    fn unquoted_value(&mut self) -> String {
        let rest = self.rest();
        let is_end = |(at, c): &(usize, char)| match c {
            ';' => is_value_end(rest.get(*at..).unwrap_or_default()),
            ' ' | '\t' | ',' => is_param(rest.get(at + 1..).unwrap_or_default(), true),
            _ => false,
        };
        let length = rest.char_indices().find(is_end).map_or(rest.len(), |(at, _)| at);
        let value = rest.get(..length).unwrap_or_default();
        let value = value.trim_end_matches(['"', ' ', '\t', ',']).to_owned();
        self.at += length;
        value
    }
}

/// Returns whether a value ends before `rest`, because either nothing or another parameter follows.
fn is_value_end(rest: &str) -> bool {
    let rest = rest.get(..rest.floor_char_boundary(LOOKAHEAD)).unwrap_or_default();
    let text = rest.trim_start_matches([' ', '\t']);
    match text.chars().next() {
        None | Some('(') => true,
        Some(';' | ',') => {
            let next = text.trim_start_matches([';', ',', ' ', '\t']);
            next.is_empty() || next.starts_with('(') || is_param(next, false)
        }
        Some(_) => rest.len() > text.len() && is_param(text, true),
    }
}

/// Returns whether the text begins with `name=`. If `known` is true, the name must be in
/// [`KNOWN_PARAMS`].
fn is_param(text: &str, known: bool) -> bool {
    let is_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_*.".contains(byte);
    let text = text.get(..text.floor_char_boundary(LOOKAHEAD)).unwrap_or_default();
    let bytes = text.trim_start_matches([' ', '\t']).as_bytes();
    let length = bytes.iter().take(64).position(|byte| !is_name(byte)).unwrap_or(0);
    let (name, rest) = bytes.split_at(length);
    let base = name.split(|byte| *byte == b'*').next().unwrap_or_default();
    length > 0
        && rest.trim_ascii_start().starts_with(b"=")
        && (!known || KNOWN_PARAMS.iter().any(|known| base.eq_ignore_ascii_case(known.as_bytes())))
}

/// Joins RFC 2231 continuations, and places each joined parameter at the position of its first
/// section.
fn join_continuations(params: Params) -> Params {
    if !params.iter().any(|(name, _)| name.contains('*')) {
        return params;
    }
    let mut out: Params = Vec::with_capacity(params.len());
    let mut done: Vec<&str> = Vec::new();
    for (name, value) in &params {
        let Some((base, _)) = name.split_once('*') else {
            if !done.contains(&name.as_str()) {
                out.push((name.clone(), value.clone()));
            }
            continue;
        };
        if done.contains(&base) {
            continue;
        }
        done.push(base);
        let mut sections: Vec<(Option<u32>, bool, &str)> = params
            .iter()
            .filter_map(|(name, value)| {
                let rest = name.strip_prefix(base)?.strip_prefix('*')?;
                let (number, is_encoded) = match rest.strip_suffix('*') {
                    Some(number) => (number, true),
                    None => (rest, rest.is_empty()),
                };
                Some((number.parse().ok(), is_encoded, value.as_str()))
            })
            .collect();
        sections.sort_by_key(|(number, ..)| *number);
        if sections.first().is_some_and(|(number, ..)| number.is_none()) {
            sections.truncate(1);
        }
        let sections: Vec<(bool, &str)> =
            sections.into_iter().map(|(_, is, value)| (is, value)).collect();
        let Some(text) = decode(&sections) else { continue };
        if text.is_ascii() {
            out.retain(|(known, _)| known != base);
            out.push((base.to_owned(), text));
        } else {
            out.push((format!("{base}*"), encode(&text)));
        }
    }
    out
}

/// Decodes and concatenates encoded and plain sections. The first encoded section declares the
/// charset.
fn decode(sections: &[(bool, impl AsRef<str>)]) -> Option<String> {
    let (mut charset, mut bytes) = (None, Vec::new());
    for (is_encoded, value) in sections {
        let mut value = value.as_ref();
        if !is_encoded {
            bytes.extend_from_slice(value.as_bytes());
            continue;
        }
        if charset.is_none() {
            let mut parts = value.splitn(3, '\'');
            if let (Some(name), Some(_), Some(text)) = (parts.next(), parts.next(), parts.next()) {
                (charset, value) = (Some(name), text);
            }
        }
        bytes.extend(percent_decode_str(value));
    }
    let text = match String::from_utf8(bytes) {
        Ok(text) if text.is_ascii() => text,
        Ok(text) if charset.is_none_or(|c| c.is_empty() || c.eq_ignore_ascii_case("utf-8")) => text,
        Ok(text) => charset::decode(charset?.as_bytes(), text.as_bytes()).unwrap_or(text),
        Err(error) => {
            let bytes = error.into_bytes();
            let named = charset.and_then(|name| charset::decode(name.as_bytes(), &bytes));
            named.or_else(|| charset::decode(b"windows-1252", &bytes))?
        }
    };
    Some(text.replace(|c: char| c.is_control(), " "))
}

/// Encodes text as an RFC 2231 extended value, such as `utf-8''Gr%C3%BC%C3%9Fe`.
fn encode(text: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~')
        .remove(b'!')
        .remove(b'#')
        .remove(b'$')
        .remove(b'&')
        .remove(b'+')
        .remove(b'^')
        .remove(b'`')
        .remove(b'{')
        .remove(b'}')
        .remove(b'|');
    format!("utf-8''{}", utf8_percent_encode(text, ENCODED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_with_parameters() {
        for (value, first, params) in [
            ("text/plain", "text/plain", vec![]),
            ("Text/HTML; Charset=\"utf-8\" (why not)", "text/html", vec![("charset", "utf-8")]),
            ("a/b; name=\"x; y=\\\"z\\\"\"", "a/b", vec![("name", "x; y=\"z\"")]),
            (
                "a/b; x=\"\\a\\\"b\"; charset=us-ascii (Plain text)",
                "a/b",
                vec![("x", "a\"b"), ("charset", "us-ascii")],
            ),
            ("", "", vec![]),
            (";;=x;boundary=", "", vec![("boundary", "")]),
            // These cases use RFC 2231.
            ("a/b; filename*0*=utf-8''a%20; filename*1=b", "a/b", vec![("filename", "a b")]),
            (
                "a/b; boundary*1=\"two_=\"; boundary*0=\"=_one\"",
                "a/b",
                vec![("boundary", "=_onetwo_=")],
            ),
            ("a/b; boundary*=us-ascii'en'x%3D", "a/b", vec![("boundary", "x=")]),
            (
                "a/b; name*=iso-8859-1''Gr%FC%DFe; size=3",
                "a/b",
                vec![("name*", "utf-8''Gr%C3%BC%C3%9Fe"), ("size", "3")],
            ),
            (
                "a/b; name=Gr.pdf; name*0*=utf-8''Gr%C3; name*1*=%BC.pdf",
                "a/b",
                vec![("name", "Gr.pdf"), ("name*", "utf-8''Gr%C3%BC.pdf")],
            ),
            // These cases are malformed but recoverable.
            ("multipart/mixed boundary=\"b\"", "multipart/mixed", vec![("boundary", "b")]),
            ("text/plain charset=utf-8", "text/plain", vec![("charset", "utf-8")]),
            ("text/html, charset=utf-8", "text/html", vec![("charset", "utf-8")]),
            (
                "text/html charset=utf-8, format=flowed",
                "text/html",
                vec![("charset", "utf-8"), ("format", "flowed")],
            ),
            ("text / plain; charset = utf-8;;", "text/plain", vec![("charset", "utf-8")]),
            ("\"text/plain\"; charset=utf-8", "text/plain", vec![("charset", "utf-8")]),
            ("charset=utf-8", "", vec![("charset", "utf-8")]),
            ("a/b; charset=\"utf-8; name=x", "a/b", vec![("charset", "utf-8"), ("name", "x")]),
            ("a/b; boundary=\"b", "a/b", vec![("boundary", "b")]),
            ("a/b; boundary=----=_Part:1?(2)", "a/b", vec![("boundary", "----=_Part:1?(2)")]),
            ("a/b; filename=Rechnung (1).pdf", "a/b", vec![("filename", "Rechnung (1).pdf")]),
            (
                "a/b; filename=Rechnung; Mai (1).pdf; size=3",
                "a/b",
                vec![("filename", "Rechnung; Mai (1).pdf"), ("size", "3")],
            ),
            ("a/b; filename=a b.pdf size=3", "a/b", vec![("filename", "a b.pdf"), ("size", "3")]),
            (
                "a/b; filename=\"say \"hi\".pdf\"; size=3",
                "a/b",
                vec![("filename", "say \"hi\".pdf"), ("size", "3")],
            ),
            ("a/b; filename=\"C:\\temp\\a.pdf\"", "a/b", vec![("filename", "C:\\temp\\a.pdf")]),
        ] {
            let (found, found_params) = parse(value);
            let expected: Vec<_> = params
                .into_iter()
                .map(|(n, v): (&str, &str)| (n.to_owned(), v.to_owned()))
                .collect();
            assert_eq!((found.as_str(), found_params), (first, expected), "{value}");
        }
    }

    #[test]
    fn parameter_is_found_in_plain_and_rfc2231_form() {
        for (value, name) in [
            ("a; filename=\"x.pdf\"", "x.pdf"),
            ("a; filename=Gr.pdf; filename*=utf-8''Gr%C3%BC.pdf", "Grü.pdf"),
            ("a; filename*0*=koi8-r''%F0; filename*1*=%D2.pdf", "Пр.pdf"),
        ] {
            assert_eq!(find(&parse(value).1, "filename").as_deref(), Some(name), "{value}");
        }
    }

    #[test]
    fn hostile_parameters_are_parsed_in_linear_time() {
        for piece in [
            "a=\"b;",
            "name=\"a\"b;",
            ";",
            "name=a ",
            "a*0=b;",
            "(",
            "\"",
            "= ",
            "name=;;;;;;;;",
            "a ",
            "; ",
        ] {
            let value = format!("a/b; name={}", piece.repeat((64 << 10) / piece.len()));
            let started = cpu_time::ThreadTime::now();
            parse(&value);
            assert!(started.elapsed().as_secs() < 2, "{piece}: {:?}", started.elapsed());
        }
    }
}
