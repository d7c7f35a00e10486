//! Table-driven tests of command parsing and message encoding.

use proptest::prelude::*;

use super::*;

fn user(name: &str) -> Result<Command, ParseError> {
    Ok(Command::User(name.to_owned()))
}

fn auth(mechanism: Option<&str>, initial: Option<&str>) -> Result<Command, ParseError> {
    let initial = initial.map(|text| text.as_bytes().to_vec());
    Ok(Command::Auth { mechanism: mechanism.map(str::to_owned), initial })
}

/// Compares two parse results, ignoring the text of argument errors. `assert_eq!` cannot be used,
/// because commands do not implement `Debug`.
fn results_match(
    actual: &Result<Command, ParseError>,
    expected: &Result<Command, ParseError>,
) -> bool {
    match (actual, expected) {
        (Err(ParseError::Arguments(_)), Err(ParseError::Arguments(_))) => true,
        (actual, expected) => actual == expected,
    }
}

#[test]
fn lines_parse_to_commands_or_errors() {
    let arguments = || Err(ParseError::Arguments(""));
    for (line, expected) in [
        (&b"STAT"[..], Ok(Command::Stat)),
        (b"sTaT ", Ok(Command::Stat)),
        (b"STAT 1", arguments()),
        (b"LIST", Ok(Command::List(None))),
        (b"LIST 7", Ok(Command::List(Some(7)))),
        (b"LIST  7 ", Ok(Command::List(Some(7)))),
        (b"LIST 7 8", arguments()),
        (b"LIST -1", arguments()),
        (b"LIST +1", arguments()),
        (b"LIST 99999999999999999999", Ok(Command::List(Some(u32::MAX)))),
        (b"UIDL 1", Ok(Command::Uidl(Some(1)))),
        (b"RETR", arguments()),
        (b"RETR 0", Ok(Command::Retr(0))),
        (b"RETR one", arguments()),
        (b"DELE 3", Ok(Command::Dele(3))),
        (b"TOP 3 0", Ok(Command::Top(3, 0))),
        (b"TOP 3", arguments()),
        (b"TOP 3 1 1", arguments()),
        (b"USER", arguments()),
        (b"USER ", arguments()),
        (b"USER anna@example.test", user("anna@example.test")),
        ("USER j\u{fc}rgen".as_bytes(), user("j\u{fc}rgen")),
        (b"USER j\xfcrgen", Err(ParseError::NotUtf8)),
        (b"PASS", arguments()),
        (b"PASS ", Ok(Command::Pass(String::new()))),
        (b"PASS  two  words ", Ok(Command::Pass(" two  words ".into()))),
        (b"AUTH", auth(None, None)),
        (b"AUTH PLAIN", auth(Some("PLAIN"), None)),
        (b"AUTH PLAIN =", auth(Some("PLAIN"), Some("="))),
        (b"AUTH PLAIN AGEAYg== x", arguments()),
        (b"APOP anna c4c9334bac560ecc979e58001b3e22fb", Err(ParseError::Unknown)),
        (b"", Err(ParseError::Unknown)),
        (b" STAT", Err(ParseError::Unknown)),
        (b"STAT\0", Err(ParseError::Unknown)),
        (b"XYZZY 1", Err(ParseError::Unknown)),
    ] {
        assert!(results_match(&parse(line), &expected), "{}", String::from_utf8_lossy(line));
    }
}

#[test]
fn lines_end_at_lf_or_crlf_and_are_limited_in_length() {
    let long = "x".repeat(limits::MAX_LINE);
    let sasl = format!("aUtH PLAIN {}", "A".repeat(limits::MAX_SASL_LINE - 11));
    for (bytes, allow_auth, lines) in [
        ("STAT\r\nLIST\nNO", true, Ok(vec!["STAT", "LIST"])),
        ("A\rB\r\n\r\n\n", true, Ok(vec!["A\rB", "", ""])),
        (&format!("{long}\r\n"), true, Ok(vec![&*long])),
        (&format!("{long}x\r\n"), true, Err(LineTooLongError)),
        (&format!("{long}xx"), true, Err(LineTooLongError)),
        (&format!("{sasl}\r\n"), true, Ok(vec![&*sasl])),
        (&format!("{sasl}A\r\n"), true, Err(LineTooLongError)),
        (&format!("{sasl}\r\n"), false, Err(LineTooLongError)),
    ] {
        // Feed the input all at once, and then byte by byte.
        for size in [usize::MAX, 1] {
            let mut input = LineBuffer::default();
            let mut actual = Ok(Vec::new());
            for chunk in bytes.as_bytes().chunks(size) {
                input.buffer_mut().extend_from_slice(chunk);
                while let (Ok(lines), next) = (&mut actual, input.next_command(allow_auth)) {
                    match next {
                        Ok(Some(line)) => lines.push(String::from_utf8_lossy(&line).into_owned()),
                        Ok(None) => break,
                        Err(error) => actual = Err(error),
                    }
                }
            }
            let actual = actual.as_ref().map(|l| l.iter().map(String::as_str).collect::<Vec<_>>());
            let actual = actual.map_err(|_| LineTooLongError);
            assert_eq!(actual, lines, "{} bytes", bytes.len());
        }
    }
}

#[test]
fn encoded_message_has_exactly_one_terminator() {
    for (message, sent) in [
        ("a: b\r\n\r\ntext\r\n", "a: b\r\n\r\ntext\r\n.\r\n"),
        (".\r\n", "..\r\n.\r\n"),
        ("a\r\n.\r\n..b\r\n", "a\r\n..\r\n...b\r\n.\r\n"),
        ("no end", "no end\r\n.\r\n"),
        ("half\r", "half\r\n.\r\n"),
        ("", ".\r\n"),
        // A client that treats a bare LF as a line ending would mistake these for the end of the
        // message.
        ("a\n.\nQUIT\n", "a\r\n..\r\nQUIT\r\n.\r\n"),
        ("a\r\n.\n", "a\r\n..\r\n.\r\n"),
        ("a\n.\r\n", "a\r\n..\r\n.\r\n"),
        ("a\r.\r\n", "a\r.\r\n.\r\n"),
    ] {
        let actual = dot_stuff(message.as_bytes().chunks(usize::MAX));
        assert_eq!(String::from_utf8_lossy(&actual), sent, "{message:?}");
        fuzz_message(message.as_bytes());
    }
}

#[test]
fn top_returns_header_and_requested_body_lines() {
    let message = "a: b\r\n c\r\n\r\n1\r\n2\r\n\r\n3";
    for (lines, expected) in [
        (0, "a: b\r\n c\r\n\r\n"),
        (1, "a: b\r\n c\r\n\r\n1\r\n"),
        (3, "a: b\r\n c\r\n\r\n1\r\n2\r\n\r\n"),
        (4, message),
        (u32::MAX, message),
    ] {
        assert_eq!(top(message.as_bytes(), lines), expected.as_bytes(), "{lines}");
    }
    for whole in ["", "a: b", "a: b\r\n", "\r\n", "\n"] {
        assert_eq!(top(whole.as_bytes(), 0), whole.as_bytes());
    }
}

proptest! {
    #[test]
    fn arbitrary_input_is_handled_within_limits(bytes in proptest::collection::vec(any::<u8>(), 0..3000)) {
        fuzz_command(&bytes);
        fuzz_message(&bytes);
    }

    #[test]
    fn dot_stuffing_round_trips(text in "[.\r\na]{0,40}") {
        fuzz_message(text.as_bytes());
    }
}
