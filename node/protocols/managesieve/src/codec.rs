//! Splits commands into atoms, quoted strings, literals and numbers (RFC 5804 §4).

/// The maximum length of a command before login, in bytes. It leaves room for a Kerberos ticket.
pub const MAX_COMMAND_PRE_LOGIN: usize = 96 << 10;
/// The maximum length of a command after login, in bytes.
pub const MAX_COMMAND: usize = 256 << 10;
/// The maximum number of tokens in a command.
const MAX_TOKENS: usize = 8;

/// A token of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Token {
    /// An atom, in upper case.
    Atom(String),
    /// A quoted string or a literal.
    Text(Vec<u8>),
    Number(u64),
}

/// A command exceeds the limits, or its end cannot be determined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FramingError;

/// Parses the first complete command in the buffer and returns its tokens and its length in bytes.
/// Returns `None` if more input is needed.
pub fn parse(buffer: &[u8], max_len: usize) -> Result<Option<(Vec<Token>, usize)>, FramingError> {
    let (mut tokens, mut at) = (Vec::new(), 0);
    let incomplete = || if buffer.len() >= max_len { Err(FramingError) } else { Ok(None) };
    loop {
        let Some(&byte) = buffer.get(at) else { return incomplete() };
        match byte {
            b' ' | b'\t' => at += 1,
            b'\n' => return Ok(Some((tokens, at + 1))),
            b'\r' => at += 1,
            b'"' => match parse_quoted(buffer, at + 1) {
                Some((text, end)) => {
                    tokens.push(Token::Text(text));
                    at = end;
                }
                None => return incomplete(),
            },
            b'{' => {
                let Some(line) = buffer.get(at..).and_then(|rest| {
                    rest.iter().position(|byte| *byte == b'\n').and_then(|end| rest.get(..=end))
                }) else {
                    return incomplete();
                };
                let size = std::str::from_utf8(line).ok().map(str::trim_end);
                let size = size.and_then(|text| text.strip_prefix('{')?.strip_suffix('}'));
                let size = size.map(|text| text.strip_suffix('+').unwrap_or(text));
                let size = size.and_then(|text| text.parse::<usize>().ok()).ok_or(FramingError)?;
                let begin = at + line.len();
                let end =
                    begin.checked_add(size).filter(|end| *end <= max_len).ok_or(FramingError)?;
                let Some(text) = buffer.get(begin..end) else { return Ok(None) };
                tokens.push(Token::Text(text.to_vec()));
                at = end;
            }
            _ => {
                let rest = buffer.get(at..).unwrap_or_default();
                let Some(length) = rest.iter().position(|byte| b" \t\r\n\"{".contains(byte)) else {
                    return incomplete();
                };
                let word = String::from_utf8_lossy(rest.get(..length).unwrap_or_default());
                tokens.push(match word.parse() {
                    Ok(number) => Token::Number(number),
                    Err(_) => Token::Atom(word.to_ascii_uppercase()),
                });
                at += length;
            }
        }
        if tokens.len() > MAX_TOKENS {
            return Err(FramingError);
        }
    }
}

/// Parses a quoted string from just after its opening quote. Returns its value and the position
/// after the closing quote.
fn parse_quoted(buffer: &[u8], mut at: usize) -> Option<(Vec<u8>, usize)> {
    let mut text = Vec::new();
    loop {
        match buffer.get(at)? {
            b'"' => return Some((text, at + 1)),
            b'\\' => {
                text.push(*buffer.get(at + 1)?);
                at += 2;
            }
            byte => {
                text.push(*byte);
                at += 1;
            }
        }
    }
}

/// Encodes a string for a response, quoted if possible and otherwise as a literal.
pub fn encode_string(text: &str) -> String {
    let quotable = text.len() <= 1024 && !text.contains(['\r', '\n', '\0']);
    match quotable {
        true => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
        false => format!("{{{}}}\r\n{text}", text.len()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn text(text: &str) -> Token {
        Token::Text(text.as_bytes().to_vec())
    }

    #[test]
    fn all_token_forms_are_parsed() {
        let word = |word: &str| Token::Atom(word.into());
        for (line, tokens) in [
            ("listscripts\r\n", vec![word("LISTSCRIPTS")]),
            (
                "HAVESPACE \"my \\\"own\\\"\" 999\r\n",
                vec![word("HAVESPACE"), text("my \"own\""), Token::Number(999)],
            ),
            (
                "PutScript {1+}\r\nx {5+}\r\nkeep;\r\n",
                vec![word("PUTSCRIPT"), text("x"), text("keep;")],
            ),
            ("\r\n", vec![]),
            ("NOOP\n", vec![word("NOOP")]),
        ] {
            let whole = format!("{line}NEXT");
            assert_eq!(parse(whole.as_bytes(), 100), Ok(Some((tokens, line.len()))), "{line:?}");
            for end in 0..line.len() {
                assert_eq!(parse(&line.as_bytes()[..end], 100), Ok(None), "{line:?} up to {end}");
            }
        }
        for bad in [
            "PUTSCRIPT {999999+}\r\n",
            "PUTSCRIPT {x}\r\n",
            "PUTSCRIPT {99999999999999999999+}\r\n",
        ] {
            assert_eq!(parse(bad.as_bytes(), 100), Err(FramingError), "{bad}");
        }
        assert_eq!(parse(&[b'x'; 100], 100), Err(FramingError));
    }

    proptest! {
        #[test]
        fn encoded_strings_round_trip(name in "\\PC{0,40}", script in "(\\PC|\r\n){0,60}") {
            let line = format!("PUTSCRIPT {} {}\r\n", encode_string(&name), encode_string(&script));
            let (tokens, length) = parse(line.as_bytes(), MAX_COMMAND).unwrap().unwrap();
            prop_assert_eq!(length, line.len());
            prop_assert_eq!(&tokens[1..], &[text(&name), text(&script)]);
        }

        #[test]
        fn arbitrary_input_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            if let Ok(Some((_, length))) = parse(&bytes, 150) {
                prop_assert!(length <= bytes.len() && length > 0);
            }
        }
    }
}
