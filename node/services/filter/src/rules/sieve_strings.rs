//! Quotes Sieve strings, and rewrites those of a script so that the interpreter reads them as the
//! RFCs specify.
//!
//! The `sieve-rs` crate deviates in two ways. It expands `${…}` whether or not the script requires
//! "variables" (RFC 5229 §3) or "encoded-character" (RFC 5228 §2.4.2.4). It also lets the second
//! backslash of `\\` escape the next character, so that `"a\\"` has no end and `"C:\\new"` contains
//! a line break. The rewritten script is only compiled, never stored, and keeps its line numbers.

/// A rewritten script is at most this many times as long as the original.
pub(super) const MAX_GROWTH: usize = 5;
/// A reference to a variable that cannot be set and therefore expands to nothing. It is inserted
/// between `$` and `{` to keep a literal `${` from being expanded.
const EMPTY: &str = "${-}";
/// A backslash written as an encoded character, so that it does not escape the next character.
const BACKSLASH: &str = "${hex:5c}";

/// The extensions required so far that give `${…}` a meaning.
#[derive(Default)]
struct RequiredExtensions {
    variables: bool,
    encoded_character: bool,
}

/// Returns the script in the form that the interpreter needs. Syntax errors are left to its compiler.
pub(super) fn rewrite(script: &str) -> String {
    let mut out = String::with_capacity(script.len());
    let (mut required, mut in_require) = (RequiredExtensions::default(), false);
    let mut rest = script;
    while !rest.is_empty() {
        if let Some(quoted) = rest.strip_prefix('"') {
            let Some((value, after)) = unquote(quoted) else { return out + rest };
            required.variables |= in_require && value == "variables";
            required.encoded_character |= in_require && value == "encoded-character";
            out += &quote(&required.protect(&value));
            rest = after;
            continue;
        }
        let is_multi_line = starts_with(rest, "text:");
        let length = if is_multi_line { multi_line_length(rest) } else { token_length(rest) };
        let (token, after) = rest.split_at(length);
        in_require = token.eq_ignore_ascii_case("require") || in_require && token != ";";
        match is_multi_line {
            true => out += &required.protect(token),
            false => out += token,
        }
        rest = after;
    }
    out
}

impl RequiredExtensions {
    /// Makes each `${` literal unless the script requires the extension that it belongs to.
    fn protect(&self, value: &str) -> String {
        let mut pieces = value.split("${");
        let mut out = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let is_encoded = starts_with(piece, "hex:") || starts_with(piece, "unicode:");
            let expands = if is_encoded { self.encoded_character } else { self.variables };
            out.extend(["$", if expands { "" } else { EMPTY }, "{", piece]);
        }
        out
    }
}

fn starts_with(text: &str, prefix: &str) -> bool {
    text.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
}

/// Returns the length of the comment, word or single character at the start of `text`.
fn token_length(text: &str) -> usize {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let end = match text.chars().next() {
        Some('#') => text.find('\n'),
        Some('/') => text.strip_prefix("/*").map_or(Some(1), |rest| Some(rest.find("*/")? + 4)),
        Some(first) if is_word(first) => text.find(|c| !is_word(c)),
        first => first.map(char::len_utf8),
    };
    end.unwrap_or(text.len())
}

/// Returns the length of the multi-line string at the start of `text`, including the line that ends
/// it.
fn multi_line_length(text: &str) -> usize {
    let mut length = 0;
    for line in text.split_inclusive('\n') {
        length += line.len();
        if matches!(line, ".\n" | ".\r\n") {
            break;
        }
    }
    length
}

/// Reads a quoted string after its opening quote (RFC 5228 §2.4.2). Returns its value and the text
/// after it, or `None` if it is not terminated.
fn unquote(text: &str) -> Option<(String, &str)> {
    let (mut value, mut chars) = (String::new(), text.chars());
    loop {
        match chars.next()? {
            '"' => return Some((value, chars.as_str())),
            '\\' => value.push(chars.next()?),
            other => value.push(other),
        }
    }
}

/// Quotes a value for the interpreter. A backslash is encoded only where necessary, because the
/// interpreter rejects encoded characters in arguments that must be constant.
fn quote(value: &str) -> String {
    let mut out = String::from('"');
    let mut chars = value.chars().peekable();
    while let Some(c) = chars.next() {
        match (c, chars.peek()) {
            ('\\', None | Some('\\' | '"' | 'n' | 'r' | 't')) => out += BACKSLASH,
            ('\\' | '"', _) => out.extend(['\\', c]),
            _ => out.push(c),
        }
    }
    out + "\""
}

/// Formats text as a Sieve quoted string.
pub(super) fn quote_string(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Formats texts as a Sieve string list.
pub(super) fn quote_string_list<'a>(texts: impl Iterator<Item = &'a str>) -> String {
    let all: Vec<String> = texts.map(quote_string).collect();
    match all.as_slice() {
        [one] => one.clone(),
        all => format!("[{}]", all.join(", ")),
    }
}
