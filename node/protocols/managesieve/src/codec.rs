//! Splits commands into atoms, quoted strings, literals and numbers (RFC 5804 §4).

/// The maximum length of a command before login, in bytes. It leaves room for a Kerberos ticket.
pub const MAX_BEFORE: usize = 96 << 10;
/// The maximum length of a command after login, in bytes.
pub const MAX_COMMAND: usize = 256 << 10;
/// The maximum number of tokens in a command.
const MAX_PARTS: usize = 8;

/// A token of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// An atom, in upper case.
    Word(String),
    /// A quoted string or a literal.
    Text(Vec<u8>),
    Number(u64),
}

/// A command exceeds the limits, or its end cannot be determined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooLong;

/// Parses the first complete command in the buffer and returns its tokens and its length in bytes.
/// Returns `None` if more input is needed.
pub fn parse(buffer: &[u8], most: usize) -> Result<Option<(Vec<Part>, usize)>, TooLong> {
    let (mut parts, mut at) = (Vec::new(), 0);
    let incomplete = || if buffer.len() >= most { Err(TooLong) } else { Ok(None) };
    loop {
        let Some(&byte) = buffer.get(at) else { return incomplete() };
        match byte {
            b' ' | b'\t' => at += 1,
            b'\n' => return Ok(Some((parts, at + 1))),
            b'\r' => at += 1,
            b'"' => match quoted(buffer, at + 1) {
                Some((text, end)) => {
                    parts.push(Part::Text(text));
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
                let size = size.and_then(|text| text.parse::<usize>().ok()).ok_or(TooLong)?;
                let begin = at + line.len();
                let end = begin.checked_add(size).filter(|end| *end <= most).ok_or(TooLong)?;
                let Some(text) = buffer.get(begin..end) else { return Ok(None) };
                parts.push(Part::Text(text.to_vec()));
                at = end;
            }
            _ => {
                let rest = buffer.get(at..).unwrap_or_default();
                let Some(length) = rest.iter().position(|byte| b" \t\r\n\"{".contains(byte)) else {
                    return incomplete();
                };
                let word = String::from_utf8_lossy(rest.get(..length).unwrap_or_default());
                parts.push(match word.parse() {
                    Ok(number) => Part::Number(number),
                    Err(_) => Part::Word(word.to_ascii_uppercase()),
                });
                at += length;
            }
        }
        if parts.len() > MAX_PARTS {
            return Err(TooLong);
        }
    }
}

/// Parses a quoted string from just after its opening quote. Returns its value and the position
/// after the closing quote.
fn quoted(buffer: &[u8], mut at: usize) -> Option<(Vec<u8>, usize)> {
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
pub fn written(text: &str) -> String {
    let plain = text.len() <= 1024 && !text.contains(['\r', '\n', '\0']);
    match plain {
        true => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
        false => format!("{{{}}}\r\n{text}", text.len()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn text(text: &str) -> Part {
        Part::Text(text.as_bytes().to_vec())
    }

    #[test]
    fn commands_are_read_in_all_their_forms() {
        let word = |word: &str| Part::Word(word.into());
        for (line, parts) in [
            ("listscripts\r\n", vec![word("LISTSCRIPTS")]),
            (
                "HAVESPACE \"my \\\"own\\\"\" 999\r\n",
                vec![word("HAVESPACE"), text("my \"own\""), Part::Number(999)],
            ),
            (
                "PutScript {1+}\r\nx {5+}\r\nkeep;\r\n",
                vec![word("PUTSCRIPT"), text("x"), text("keep;")],
            ),
            ("\r\n", vec![]),
            ("NOOP\n", vec![word("NOOP")]),
        ] {
            let whole = format!("{line}NEXT");
            assert_eq!(parse(whole.as_bytes(), 100), Ok(Some((parts, line.len()))), "{line:?}");
            for end in 0..line.len() {
                assert_eq!(parse(&line.as_bytes()[..end], 100), Ok(None), "{line:?} up to {end}");
            }
        }
        for bad in [
            "PUTSCRIPT {999999+}\r\n",
            "PUTSCRIPT {x}\r\n",
            "PUTSCRIPT {99999999999999999999+}\r\n",
        ] {
            assert_eq!(parse(bad.as_bytes(), 100), Err(TooLong), "{bad}");
        }
        assert_eq!(parse(&[b'x'; 100], 100), Err(TooLong));
    }

    proptest! {
        #[test]
        fn what_is_written_is_read_again(name in "\\PC{0,40}", script in "(\\PC|\r\n){0,60}") {
            let line = format!("PUTSCRIPT {} {}\r\n", written(&name), written(&script));
            let (parts, length) = parse(line.as_bytes(), MAX_COMMAND).unwrap().unwrap();
            prop_assert_eq!(length, line.len());
            prop_assert_eq!(&parts[1..], &[text(&name), text(&script)]);
        }

        #[test]
        fn no_input_makes_it_stumble(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            if let Ok(Some((_, length))) = parse(&bytes, 150) {
                prop_assert!(length <= bytes.len() && length > 0);
            }
        }
    }
}
