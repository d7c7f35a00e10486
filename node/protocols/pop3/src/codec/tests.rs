//! Table-driven tests of command parsing and message encoding.

use proptest::prelude::*;

use super::*;

fn user(name: &str) -> Result<Command, BadCommand> {
    Ok(Command::User(name.to_owned()))
}

fn auth(mechanism: Option<&str>, initial: Option<&str>) -> Result<Command, BadCommand> {
    let initial = initial.map(|text| text.as_bytes().to_vec());
    Ok(Command::Auth { mechanism: mechanism.map(str::to_owned), initial })
}

/// Compares two parse results, ignoring the text of argument errors. `assert_eq!` cannot be used,
/// because commands do not implement `Debug`.
fn agree(got: &Result<Command, BadCommand>, wanted: &Result<Command, BadCommand>) -> bool {
    match (got, wanted) {
        (Err(BadCommand::Arguments(_)), Err(BadCommand::Arguments(_))) => true,
        (got, wanted) => got == wanted,
    }
}

#[test]
fn lines_are_commands_or_are_refused_with_a_reason() {
    let arguments = || Err(BadCommand::Arguments(""));
    for (line, wanted) in [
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
        (b"USER j\xfcrgen", Err(BadCommand::NotUtf8)),
        (b"PASS", arguments()),
        (b"PASS ", Ok(Command::Pass(String::new()))),
        (b"PASS  two  words ", Ok(Command::Pass(" two  words ".into()))),
        (b"AUTH", auth(None, None)),
        (b"AUTH PLAIN", auth(Some("PLAIN"), None)),
        (b"AUTH PLAIN =", auth(Some("PLAIN"), Some("="))),
        (b"AUTH PLAIN AGEAYg== x", arguments()),
        (b"APOP anna c4c9334bac560ecc979e58001b3e22fb", Err(BadCommand::Unknown)),
        (b"", Err(BadCommand::Unknown)),
        (b" STAT", Err(BadCommand::Unknown)),
        (b"STAT\0", Err(BadCommand::Unknown)),
        (b"XYZZY 1", Err(BadCommand::Unknown)),
    ] {
        assert!(agree(&parse(line), &wanted), "{}", String::from_utf8_lossy(line));
    }
}

#[test]
fn lines_end_by_lf_with_or_without_cr_and_at_a_stated_length() {
    let long = "x".repeat(limits::LINE);
    let sasl = format!("aUtH PLAIN {}", "A".repeat(limits::SASL_LINE - 11));
    for (bytes, may_sign_on, lines) in [
        ("STAT\r\nLIST\nNO", true, Ok(vec!["STAT", "LIST"])),
        ("A\rB\r\n\r\n\n", true, Ok(vec!["A\rB", "", ""])),
        (&format!("{long}\r\n"), true, Ok(vec![&*long])),
        (&format!("{long}x\r\n"), true, Err(TooLong)),
        (&format!("{long}xx"), true, Err(TooLong)),
        (&format!("{sasl}\r\n"), true, Ok(vec![&*sasl])),
        (&format!("{sasl}A\r\n"), true, Err(TooLong)),
        (&format!("{sasl}\r\n"), false, Err(TooLong)),
    ] {
        // Feed the input all at once, and then byte by byte.
        for size in [usize::MAX, 1] {
            let mut input = Input::default();
            let mut got = Ok(Vec::new());
            for chunk in bytes.as_bytes().chunks(size) {
                input.bytes().extend_from_slice(chunk);
                while let (Ok(lines), next) = (&mut got, input.next(may_sign_on)) {
                    match next {
                        Ok(Some(line)) => lines.push(String::from_utf8_lossy(&line).into_owned()),
                        Ok(None) => break,
                        Err(error) => got = Err(error),
                    }
                }
            }
            let got = got.as_ref().map(|l| l.iter().map(String::as_str).collect::<Vec<_>>());
            let got = got.map_err(|_| TooLong);
            assert_eq!(got, lines, "{} bytes", bytes.len());
        }
    }
}

#[test]
fn what_is_sent_ends_once_and_where_it_should() {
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
        let got = stuffed(message.as_bytes().chunks(usize::MAX));
        assert_eq!(String::from_utf8_lossy(&got), sent, "{message:?}");
        fuzz_message(message.as_bytes());
    }
}

#[test]
fn top_is_the_header_and_as_many_lines_as_were_asked_for() {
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
    fn any_bytes_are_taken_apart_within_the_limits(bytes in proptest::collection::vec(any::<u8>(), 0..3000)) {
        fuzz_command(&bytes);
        fuzz_message(&bytes);
    }

    #[test]
    fn dots_and_line_ends_in_any_order_read_back_as_the_message(text in "[.\r\na]{0,40}") {
        fuzz_message(text.as_bytes());
    }
}
