//! Table-driven tests of the codec.

use super::*;

fn parse_one(wire: &[u8]) -> Result<TaggedCommand, InvalidCommandError> {
    let mut framer = Framer::default();
    framer.input().extend_from_slice(wire);
    loop {
        match framer.next(CommandLimits::authenticated(1 << 20)) {
            Frame::Continue => {}
            Frame::NeedsMemory { .. } => {
                framer.grant_memory();
            }
            Frame::Command(raw) => return parse(&raw),
            other => panic!("{other:?} for {:?}", String::from_utf8_lossy(wire)),
        }
    }
}

pub(super) const VALID_COMMANDS: &[&[u8]] = &[
    b"a CAPABILITY\r\n",
    b"A001 noop\r\n",
    b"a.1 STARTTLS\r\n",
    b"a AUTHENTICATE PLAIN\r\n",
    b"a AUTHENTICATE PLAIN AGFkYQBzZWNyZXQ=\r\n",
    b"a AUTHENTICATE EXTERNAL =\r\n",
    b"a LOGIN ada {6}\r\nsecret\r\n",
    b"a LOGIN {3+}\r\nada {6+}\r\ns}\r\n\"t\r\n",
    b"a LOGIN \"ada \\\"x\\\\\" \"p\xc3\xa4ss\"\r\n",
    b"a ENABLE CONDSTORE UTF8=ACCEPT\r\n",
    b"a ID NIL\r\n",
    b"a ID (\"name\" \"x\" \"version\" NIL)\r\n",
    b"a NAMESPACE\r\n",
    b"a SETACL INBOX bob@example.test +lrswite\r\n",
    b"a LISTRIGHTS \"Shared/ada/INBOX\" anyone\r\n",
    b"a MYRIGHTS INBOX\r\n",
    b"a SELECT INBOX\r\n",
    b"a SELECT \"a b\" (CONDSTORE)\r\n",
    b"a EXAMINE {5}\r\nINBOX (QRESYNC (67890007 90060115194045000 41:211,214:541 (1 2)))\r\n",
    b"a CREATE Sent (USE (\\Sent))\r\n",
    b"a DELETE x]y\r\n",
    b"a RENAME a b\r\n",
    b"a SUBSCRIBE a\r\n",
    b"a UNSUBSCRIBE a\r\n",
    b"a LIST \"\" *\r\n",
    b"a LIST (SUBSCRIBED RECURSIVEMATCH) \"\" (INBOX \"x/%\") RETURN (CHILDREN STATUS (MESSAGES SIZE))\r\n",
    b"a LSUB \"\" %\r\n",
    b"a STATUS INBOX (UIDNEXT MESSAGES UNSEEN HIGHESTMODSEQ)\r\n",
    b"a GETQUOTAROOT INBOX\r\n",
    b"a GETQUOTA \"\"\r\n",
    b"a APPEND Sent (\\Seen $Forwarded) \" 1-Jan-2026 00:00:00 +0000\" {4}\r\nabcd\r\n",
    b"a APPEND Sent ~{3+}\r\na\0b\r\n",
    b"a APPEND Sent UTF8 (~{3}\r\nabc)\r\n",
    b"a IDLE\r\n",
    b"a COMPRESS DEFLATE\r\n",
    b"a CHECK\r\n",
    b"a CLOSE\r\n",
    b"a UNSELECT\r\n",
    b"a EXPUNGE\r\n",
    b"a UID EXPUNGE 3,5:*\r\n",
    b"a SEARCH RETURN (MIN COUNT SAVE) CHARSET UTF-8 UNSEEN OR FROM {3}\r\nada NOT (TO \"x\" LARGER 100)\r\n",
    b"a UID SORT RETURN (MIN ALL) (REVERSE DATE DISPLAYFROM) UTF-8 OR NOT SEEN (FROM ada TO \"x\")\r\n",
    b"a THREAD REFERENCES us-ascii UNDELETED SUBJECT {3}\r\nada\r\n",
    b"a UID SEARCH 1:* SINCE 1-Feb-2026 MODSEQ \"/flags/\\\\draft\" all 620162338\r\n",
    b"a SEARCH $ HEADER X-Y \"\" UNKEYWORD $Junk SENTON \"3-Mar-2026\" UID 4\r\n",
    b"a FETCH 1:* (UID FLAGS BODY.PEEK[1.2.HEADER.FIELDS (Date \"From\")]<0.100>) (CHANGEDSINCE 5 VANISHED)\r\n",
    b"a UID FETCH *:4 (ENVELOPE BODY BODYSTRUCTURE BODY[] BODY[TEXT] BODY[3.MIME] BINARY.PEEK[1]<5.6> BINARY.SIZE[2])\r\n",
    b"a FETCH 2,4:7,9,12:* FULL\r\n",
    b"a FETCH 1 RFC822.HEADER\r\n",
    b"a STORE 1 +FLAGS (\\Deleted)\r\n",
    b"a UID STORE $ (UNCHANGEDSINCE 12) -FLAGS.SILENT \\Seen $x\r\n",
    b"a COPY 1:3 x\r\n",
    b"a UID MOVE 42:69 foo\r\n",
];

#[test]
fn every_valid_command_is_parsed() {
    for wire in VALID_COMMANDS {
        let parsed = parse_one(wire);
        assert!(parsed.is_ok(), "{:?}: {parsed:?}", String::from_utf8_lossy(wire));
    }
}

#[test]
fn every_prefix_of_a_valid_command_is_incomplete() {
    for wire in VALID_COMMANDS {
        for end in 0..wire.len() {
            let mut framer = Framer::default();
            framer.input().extend_from_slice(&wire[..end]);
            let frame = loop {
                match framer.next(CommandLimits::authenticated(1 << 20)) {
                    Frame::Continue => {}
                    frame => break frame,
                }
            };
            let prefix = String::from_utf8_lossy(&wire[..end]);
            assert_eq!(frame, Frame::Incomplete, "{prefix:?}");
            // Feeding the rest byte by byte yields the same command.
            for byte in &wire[end..] {
                assert!(matches!(
                    framer.next(CommandLimits::authenticated(1 << 20)),
                    Frame::Incomplete | Frame::Continue
                ));
                framer.input().extend_from_slice(&[*byte]);
            }
            let Frame::Command(raw) = framer.next(CommandLimits::authenticated(1 << 20)) else {
                panic!("{prefix:?}")
            };
            assert_eq!(parse(&raw), parse_one(wire), "{prefix:?}");
        }
    }
}

#[test]
fn malformed_commands_are_rejected_with_their_tag() {
    let deep = format!("a SEARCH {}ALL{}\r\n", "(".repeat(10_000), ")".repeat(10_000));
    let nots = format!("a SEARCH {}ALL\r\n", "NOT ".repeat(10_000));
    let ors = format!("a SEARCH {}ALL ALL\r\n", "OR ALL ".repeat(8_000));
    let tag = format!("{} NOOP\r\n", "t".repeat(1_000));
    let part = format!("a FETCH 1 BODY[{}1]\r\n", "1.".repeat(20_000));
    let cases: &[(&[u8], Option<&str>)] = &[
        (b"\r\n", None),
        (b"a\r\n", None),
        (b"* NOOP\r\n", None),
        (tag.as_bytes(), None),
        (b"a+b NOOP\r\n", None),
        (b"a \r\n", Some("a")),
        (b"a FOO\r\n", Some("a")),
        (b"a NOOP x\r\n", Some("a")),
        (b"a LOGIN ada\r\n", Some("a")),
        (b"a LOGIN ada \"x\r\n", Some("a")),
        (b"a LOGIN ada \"x\\y\"\r\n", Some("a")),
        (b"a LOGIN ada {2}x\r\n", Some("a")),
        (b"a LOGIN ada {2+}\r\n\xff\xfe\r\n", Some("a")),
        (b"a SELECT in\0box\r\n", Some("a")),
        (b"a FETCH 0 FLAGS\r\n", Some("a")),
        (b"a FETCH 4294967296 FLAGS\r\n", Some("a")),
        (b"a FETCH 1 (\r\n", Some("a")),
        (b"a FETCH 1 BODY[1.\r\n", Some("a")),
        (b"a FETCH 1 BODY[MIME]\r\n", Some("a")),
        (b"a FETCH 1 BODY[]<1.0>\r\n", Some("a")),
        (b"a FETCH 1 FLAGS (VANISHED)\r\n", Some("a")),
        (b"a STORE 1 FLAGS\r\n", Some("a")),
        (b"a SEARCH\r\n", Some("a")),
        (b"a SEARCH CHARSET KOI8-R ALL\r\n", Some("a")),
        (b"a SEARCH SINCE 31-Feb-2026\r\n", Some("a")),
        (b"a APPEND x {3+}\r\nabcd\r\n", Some("a")),
        (deep.as_bytes(), Some("a")),
        (nots.as_bytes(), Some("a")),
        (ors.as_bytes(), Some("a")),
        (part.as_bytes(), Some("a")),
    ];
    for (wire, tag) in cases {
        let shown = String::from_utf8_lossy(&wire[..wire.len().min(60)]).into_owned();
        match parse_one(wire) {
            Err(bad) => assert_eq!(bad.tag.as_deref(), *tag, "{shown:?}"),
            Ok(command) => panic!("{shown:?} became {command:?}"),
        }
    }
}

#[test]
fn lenient_syntax_parses_like_the_canonical_form() {
    for (sent, canonical) in [
        ("a NOOP\n", "a NOOP"),
        ("a noop  \r\n", "a NOOP"),
        ("a ID\r\n", "a ID NIL"),
        ("a ID (name x \"version\" nil )\r\n", "a ID (\"name\" \"x\")"),
        ("a LOGIN ada {3}\nx~y\n", "a LOGIN ada \"x~y\""),
        ("a LOGIN EXAMPLE\\ada ~50%*(ok)\r\n", "a LOGIN \"EXAMPLE\\\\ada\" \"~50%*(ok)\""),
        ("a SELECT ~home\r\n", "a SELECT \"~home\""),
        ("a SELECT Sent Items\r\n", "a SELECT \"Sent Items\""),
        ("a SELECT Sent  Items (CONDSTORE )\r\n", "a SELECT \"Sent Items\" (CONDSTORE)"),
        ("a  SELECT   [Gmail]/Trash\r\n", "a SELECT \"[Gmail]/Trash\""),
        ("a EXAMINE 50%\r\n", "a EXAMINE \"50%\""),
        ("a DELETE Deleted Items \r\n", "a DELETE \"Deleted Items\""),
        ("a UID COPY 1 Deleted Items\r\n", "a UID COPY 1 \"Deleted Items\""),
        (
            "a STATUS Sent Items ( messages UNSEEN )\r\n",
            "a STATUS \"Sent Items\" (MESSAGES UNSEEN)",
        ),
        ("a LIST NIL %\r\n", "a LIST \"\" %"),
        ("a LSUB nil ~*\r\n", "a LSUB \"\" \"~*\""),
        ("a FETCH 1 (FLAGS )\r\n", "a FETCH 1 (FLAGS)"),
        ("a FETCH 1 ( UID  FLAGS)\r\n", "a FETCH 1 (UID FLAGS)"),
        ("a FETCH 1 UID FLAGS\r\n", "a FETCH 1 (UID FLAGS)"),
        ("a FETCH 1 (UID FAST)\r\n", "a FETCH 1 (UID FLAGS INTERNALDATE RFC822.SIZE)"),
        (
            "a FETCH 1 BODY.PEEK[HEADER.FIELDS(date \"From\" ) ]\r\n",
            "a FETCH 1 (BODY.PEEK[HEADER.FIELDS (date From)])",
        ),
        ("a STORE 1 +flags \\Deleted\r\n", "a STORE 1 +FLAGS (\\Deleted)"),
        ("a STORE 1 +FLAGS (\"\\\\Deleted\" \"Work\")\r\n", "a STORE 1 +FLAGS (\\Deleted Work)"),
        (
            "a APPEND Sent Items (\\Seen )  \"24-Dec-2026 9:30:00\" {2}\r\nhi\r\n",
            "a APPEND \"Sent Items\" (\\Seen) \"24-Dec-2026 09:30:00 +0000\" {2}\r\nhi",
        ),
        (
            "a APPEND x \"Thu, 24 Dec 2026 10:30:00 +0100\" {2+}\r\nhi\r\n",
            "a APPEND x \"24-Dec-2026 09:30:00 +0000\" {2}\r\nhi",
        ),
        ("a SEARCH  SUBJECT ~x  UNSEEN \r\n", "a SEARCH SUBJECT \"~x\" UNSEEN"),
    ] {
        let expected = parse_one(format!("{canonical}\r\n").as_bytes());
        assert!(expected.is_ok(), "{canonical}: {expected:?}");
        assert!(parse_one(sent.as_bytes()) == expected, "{sent:?} is not {canonical:?}");
    }
}

#[test]
fn parse_errors_name_the_offending_token() {
    for (sent, expected) in [
        ("FLY away", "unknown command FLY"),
        ("FLY", "unknown command FLY"),
        ("SELECT", "SELECT: a mailbox name is expected at the end"),
        ("FETCH 1 FLAGZ", "FETCH: unknown FETCH item at \"FLAGZ\""),
        ("FETCH 1 (UID FLAGZ)", "FETCH: unknown FETCH item at \"FLAGZ\""),
        ("FETCH all FLAGS", "FETCH: a sequence set is expected at \"all\""),
        ("UID FETCH 0 FLAGS", "UID: 0 is not allowed here at \"0\""),
        ("STATUS INBOX (MESSAGES SHOES)", "STATUS: unknown STATUS item at \"SHOES\""),
        ("STATUS INBOX", "STATUS: a space is expected at the end"),
        (
            "RENAME Sent Items Sent",
            "RENAME: too many arguments (quote names that contain spaces) at \"Sent\"",
        ),
        ("NOOP now", "NOOP: too many arguments (quote names that contain spaces) at \"now\""),
        (
            "APPEND x \"1-Foo-2026\" {1+}\r\nx",
            "APPEND: a date like 24-Dec-2026 09:30:00 +0100 is expected at \"\"1-Foo-2026\"\"",
        ),
        // Errors must not quote anything that could be a password.
        ("LOGIN ada \"secret", "unterminated quoted string"),
        ("LOGIN ada secret other", "too many arguments (quote names that contain spaces)"),
    ] {
        let bad = parse_one(format!("a {sent}\r\n").as_bytes()).unwrap_err();
        assert_eq!(bad.text, expected, "{sent}");
    }
    for use_ in ["\\Flagged", "\\Sent \\Trash"] {
        let bad = parse_one(format!("a CREATE x (USE ({use_}))\r\n").as_bytes()).unwrap_err();
        assert_eq!(bad.error, super::cursor::ParseError::UseAttr, "{use_}");
    }
}

fn first_frame(wire: &[u8], limits: CommandLimits) -> Frame {
    let mut framer = Framer::default();
    for chunk in wire.chunks(4096) {
        framer.input().extend_from_slice(chunk);
        loop {
            match framer.next(limits) {
                Frame::Incomplete => break,
                Frame::Continue => {}
                Frame::NeedsMemory { .. } => return framer.deny_memory(),
                frame => return frame,
            }
        }
        assert!(framer.buffered_bytes() < 256 * 1024, "{} bytes are held", framer.buffered_bytes());
    }
    Frame::Incomplete
}

/// Covers attack A11 of the reliability catalogue.
#[test]
fn oversized_lines_and_literals_are_rejected_early() {
    use super::FrameError::*;
    let line = |n| [b"a LOGIN ".to_vec(), vec![b'x'; n]].concat();
    let many = format!("a LOGIN {}", "{0+}\r\n ".repeat(100));
    let (clear, before, after) =
        (CommandLimits::PLAINTEXT, CommandLimits::PRE_LOGIN, CommandLimits::authenticated(1 << 20));
    for (wire, limits, expected) in [
        (line(limits::MAX_LINE_PRE_LOGIN), before, (LineTooLong, true)),
        (line(1 << 20), after, (LineTooLong, true)),
        (b"a LOGIN {5}\r\n".to_vec(), clear, (PrivacyRequired, false)),
        (b"a LOGIN {5+}\r\n".to_vec(), clear, (PrivacyRequired, true)),
        (b"a LOGIN {4294967295}\r\n".to_vec(), before, (TooBig, false)),
        (b"a LOGIN {4294967295+}\r\n".to_vec(), before, (TooBig, true)),
        (b"a LOGIN {4097}\r\n".to_vec(), before, (TooBig, false)),
        (b"a APPEND x {4097}\r\n".to_vec(), before, (TooBig, false)),
        (b"a APPEND x {1048577}\r\n".to_vec(), after, (TooBig, false)),
        (b"a APPEND x {1048577+}\r\n".to_vec(), after, (TooBig, true)),
        (b"a APPEND x ~{1048576}\r\n".to_vec(), after, (TooBig, false)),
        (b"a SEARCH TEXT {65537}\r\n".to_vec(), after, (TooBig, false)),
        (b"a APPEND x {9999999999999999999}\r\n".to_vec(), after, (TooBig, false)),
        (many.into_bytes(), after, (TooManyLiterals, true)),
    ] {
        let frame = first_frame(&wire, limits);
        let shown = String::from_utf8_lossy(&wire[..wire.len().min(60)]).into_owned();
        match frame {
            Frame::Rejected { error, close, tag } => {
                assert_eq!(((error, close), tag.as_deref()), (expected, Some("a")), "{shown}");
            }
            other => panic!("{shown}: {other:?}"),
        }
    }
    let tag = vec![b't'; 1 << 20];
    assert!(matches!(
        first_frame(&tag, before),
        Frame::Rejected { tag: None, error: LineTooLong, close: true }
    ));
}

#[test]
fn parsing_resumes_after_rejected_synchronizing_literal() {
    let mut framer = Framer::default();
    framer.input().extend_from_slice(b"a APPEND x {999999999}\r\nb NOOP\r\n");
    assert!(matches!(
        framer.next(CommandLimits::authenticated(1024)),
        Frame::Rejected { close: false, .. }
    ));
    let Frame::Command(raw) = framer.next(CommandLimits::authenticated(1024)) else { panic!() };
    assert_eq!(parse(&raw).unwrap().tag, "b");
}

#[test]
fn repeated_ranges_are_stored_once() {
    let wire = format!("a FETCH {}1:* FLAGS\r\n", "1:*,".repeat(16_000));
    let Command::Fetch { set, .. } = parse_one(wire.as_bytes()).unwrap().command else { panic!() };
    assert_eq!(set.resolve(7), Some(RangeSet::span(1, 7)));
    let SequenceSet::Ranges(ranges) = set else { panic!() };
    assert_eq!(ranges.len(), 1);
}

#[test]
fn mutated_commands_neither_panic_nor_exceed_buffer_limits() {
    // A xorshift generator with a fixed seed makes the test deterministic.
    let mut seed = 0x9e37_79b9_7f4a_7c15_u64;
    let mut next = |below: usize| {
        seed ^= seed << 13;
        seed ^= seed >> 7;
        seed ^= seed << 17;
        (seed % below.max(1) as u64) as usize
    };
    const FRAGMENTS: &[&[u8]] = &[
        b"{9+}\r\n",
        b"{99999}\r\n",
        b"\r\n",
        b"(",
        b")",
        b"\"",
        b"\\",
        b"~",
        b"*",
        b" ",
        b"\0",
        b"\xff",
        b"$",
        b"[",
    ];
    for _ in 0..30_000 {
        let mut wire = VALID_COMMANDS[next(VALID_COMMANDS.len())].to_vec();
        for _ in 0..=next(4) {
            if wire.is_empty() {
                break;
            }
            let at = next(wire.len());
            match next(5) {
                0 => {
                    wire.remove(at);
                }
                1 => wire[at] = next(256) as u8,
                2 => drop(wire.splice(at..at, FRAGMENTS[next(FRAGMENTS.len())].iter().copied())),
                3 => wire.truncate(at + 1),
                _ => {
                    let other = VALID_COMMANDS[next(VALID_COMMANDS.len())];
                    let from = next(other.len());
                    wire.splice(at..at, other[from..].iter().copied());
                }
            }
        }
        fuzz_command(&wire);
    }
}

#[test]
fn strings_are_safely_encoded_as_quoted_or_literal() {
    for (value, utf8, written) in [
        ("plain", false, "\"plain\""),
        ("a\"b\\c", false, "\"a\\\"b\\\\c\""),
        ("", false, "\"\""),
        ("a\r\nb", false, "{4}\r\na\r\nb"),
        ("n\0ul", false, "{3}\r\nnul"),
        ("\u{fc}", false, "{2}\r\n\u{fc}"),
        ("\u{fc}", true, "\"\u{fc}\""),
        ("\u{85}", true, "{2}\r\n\u{85}"),
    ] {
        let mut out = ResponseWriter::default();
        out.utf8 = utf8;
        out.string(value);
        assert_eq!(out.take(), written.as_bytes(), "{value:?}");
    }
}
