use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{
    parameter::{MailParameters, RcptParameters},
    *,
};

fn reply(line: &str) -> Option<Reply> {
    Command::parse(line.as_bytes()).err().map(|refused| refused.reply)
}

#[test]
fn commands_parse_or_get_the_correct_error_reply() {
    for (line, expected) in [
        ("EHLO mail.example.test", None),
        ("ehlo [192.0.2.1]", None),
        ("EHLO [IPv6:2001:db8::1]", None),
        ("EHLO evil)\x1b[31m", Some(Reply::SyntaxError)),
        ("MAIL FROM:<>", None),
        ("mail from: <a@b.test> SIZE=1 BODY=8BITMIME", None),
        ("MAIL FROM:<a@b.test> BODY=BINARYMIME", Some(Reply::UnknownParameter)),
        ("MAIL FROM:<a@b.test> FOO=1", Some(Reply::UnknownParameter)),
        ("MAIL FROM:", Some(Reply::BadSender)),
        ("MAIL", Some(Reply::SyntaxError)),
        ("MAIL FROMa@b.test", Some(Reply::SyntaxError)),
        ("MAIL FROM:<a@b.test", Some(Reply::BadSender)),
        ("MAIL FROM:a@b.test>", Some(Reply::BadSender)),
        ("MAIL FROM:ben@b.test <a@b.test>", Some(Reply::UnknownParameter)),
        ("MAIL FROM:<a@b.test\0>", Some(Reply::SyntaxError)),
        ("MAIL FROM:<a\rRCPT@b.test>", Some(Reply::SyntaxError)),
        ("MAIL FROM:<ä@b.test>", Some(Reply::NeedsUtf8)),
        ("MAIL FROM:<ä@b.test> SMTPUTF8", None),
        ("RCPT TO:<Postmaster>", None),
        ("RCPT TO:<a@b.test> NOTIFY=SUCCESS,DELAY ORCPT=rfc822;a+2Bb@c.test", None),
        ("RCPT TO:<a@b.test> BY=1", Some(Reply::UnknownParameter)),
        ("RCPT TO:<@relay.test:a@b.test>", Some(Reply::BadRecipient)),
        ("RCPT TO:<\"a@b.test\">", Some(Reply::BadRecipient)),
        ("RCPT TO:<a b>", Some(Reply::BadRecipient)),
        ("RCPT TO:<x <a@b.test>@c.test>", Some(Reply::UnknownParameter)),
        ("RCPT TO:<a@>", Some(Reply::BadRecipient)),
        ("RCPT TO:<a@b..test>", Some(Reply::BadRecipient)),
        ("RCPT TO:<a@b.test@c.test>", Some(Reply::BadRecipient)),
        ("RCPT TO:<\"a@b.test\"@c.test>", None),
        ("DATA", None),
        ("DATA now", Some(Reply::SyntaxError)),
        ("BDAT 10", None),
        ("BDAT 10 LAST", None),
        ("BDAT -1", Some(Reply::SyntaxError)),
        ("BDAT 99999999999999999999 LAST", Some(Reply::SyntaxError)),
        ("AUTH PLAIN =", None),
        ("AUTH PLAIN !", Some(Reply::SaslMalformed)),
        ("AUTH", Some(Reply::SyntaxError)),
        ("GET / HTTP/1.1", Some(Reply::UnknownCommand)),
        ("", Some(Reply::UnknownCommand)),
    ] {
        assert_eq!(reply(line), expected, "{line:?}");
    }
}

#[test]
fn helo_names_are_sanitised() {
    for (line, shown) in [
        (&b"EHLO mail.example.test"[..], "mail.example.test"),
        (b"HELO My Scanner", "My_Scanner"),
        (b"EHLO B\xfcro-PC", "B?ro-PC"),
        ("EHLO Büro-PC".as_bytes(), "B?ro-PC"),
        (b"EHLO", "unknown"),
        (b"ehlo  ", "unknown"),
        (b"EHLO 192.168.1.20", "192.168.1.20"),
        (b"EHLO Anna's_Laptop", "Anna?s_Laptop"),
        (b"EHLO x (y) by z;\ta", "x_?y?_by_z?_a"),
    ] {
        match Command::parse(line) {
            Ok(Command::Helo(name) | Command::Ehlo(name)) => assert_eq!(name.to_string(), shown),
            other => panic!("{line:?}: {other:?}"),
        }
    }
    let long = Command::parse(&[b"EHLO ", &[b'x'; 2000][..]].concat());
    assert!(matches!(long, Ok(Command::Ehlo(name)) if name.to_string().len() == 255));
}

/// These forms are sent by real devices, scripts and clients.
#[test]
fn non_standard_paths_are_accepted() {
    for line in [
        "MAIL FROM:<raid@x.test>",
        "MAIL FROM:raid@x.test",
        "MAIL FROM: raid@x.test SIZE=100",
        "MAIL FROM:\traid@x.test",
        "mail from : <raid@x.test>",
        "  Mail  From:< raid@x.test > ",
        "MAIL FROM <raid@x.test>",
        "MAIL FROM:<raid@x.test>SIZE=1",
        "MAIL FROM:RAID 5 <raid@x.test> BODY=8BITMIME",
        "MAIL FROM:\"RAID, 5\" <raid@x.test>",
        "MAIL FROM:<RAID 5 <raid@x.test>>",
        "MAIL FROM:<<raid@x.test>>",
        "MAIL FROM:raid@x.test AUTH=<>",
    ] {
        match Command::parse(line.as_bytes()) {
            Ok(Command::MailFrom(mail)) => {
                assert_eq!(mail.path.unwrap().address.to_string(), "raid@x.test", "{line:?}");
            }
            other => panic!("{line:?}: {other:?}"),
        }
    }
    for (line, bare) in
        [("RCPT TO:scanner", true), ("RCPT TO:<scanner>", true), ("RCPT TO:scanner@x.test", false)]
    {
        match Command::parse(line.as_bytes()) {
            Ok(Command::RcptTo(rcpt)) => assert_eq!(rcpt.path.unqualified, bare, "{line:?}"),
            other => panic!("{line:?}: {other:?}"),
        }
    }
}

#[test]
fn unusable_parameter_values_are_ignored() {
    let mail = |text: &str| MailParameters::parse(text).unwrap();
    for (text, size) in [("SIZE=7", Some(7)), ("SIZE=x", None), ("SIZE", None), ("SIZE=", None)] {
        assert_eq!(mail(text).size, size, "{text}");
    }
    let huge = mail("SIZE=99999999999999999999999");
    assert_eq!(huge.size, Some(u64::MAX));
    for (text, id) in [
        ("ENVID=a+2Bb", Some("a+b")),
        ("ENVID=a=b", Some("a=b")),
        ("ENVID=a+b", Some("a+b")),
        ("ENVID=", None),
        (&format!("ENVID={}", "x".repeat(101)), None),
        ("RET=MAYBE AUTH SMTPUTF8=1 BODY=8bit ENVID=x", Some("x")),
    ] {
        assert_eq!(mail(text).envelope_id.as_deref(), id, "{text}");
    }
    for (text, notify, original) in [
        ("ORCPT=rfc822;anna+2Bshop@x.test", 6, Some("rfc822;anna+shop@x.test")),
        ("ORCPT=rfc822;anna+shop@x.test", 6, Some("rfc822;anna+shop@x.test")),
        ("ORCPT=anna@x.test NOTIFY=DELAY", 4, Some("rfc822;anna@x.test")),
        ("ORCPT=x400;/S=sato/", 6, Some("x400;/S=sato/")),
        ("ORCPT=rfc822;root", 6, None),
        ("ORCPT=rfc822;ken..sato@x.test", 6, None),
        ("ORCPT=rfc822;a+0D+0ARCPT", 6, None),
        ("ORCPT=;a@x.test", 6, None),
        ("ORCPT", 6, None),
        ("NOTIFY=NEVER", 0, None),
        ("NOTIFY=NEVER,DELAY", 6, None),
        ("NOTIFY=", 6, None),
        ("NOTIFY=success,failure", 3, None),
    ] {
        let read = RcptParameters::parse(text).unwrap();
        assert_eq!((read.notify, read.original.as_deref()), (notify, original), "{text}");
    }
    for (text, detail) in [
        ("BODY=BINARYMIME", "BODY=BINARYMIME"),
        ("size=1 holdfor=60", "HOLDFOR"),
        ("=x", ""),
        ("\u{fc}ber=1", "BER"),
    ] {
        let refused = MailParameters::parse(text).unwrap_err();
        assert_eq!(
            (refused.reply, refused.detail.as_deref()),
            (Reply::UnknownParameter, Some(detail))
        );
    }
}

#[test]
fn addresses_are_canonicalised() {
    for (given, form) in [
        ("Anna@Example.TEST", Some("Anna@example.test")),
        ("\"anna\"@example.test", Some("anna@example.test")),
        ("\"an\\na\"@example.test", Some("anna@example.test")),
        ("\"anna b\"@example.test", Some("\"anna b\"@example.test")),
        ("anna@bücher.test", Some("anna@xn--bcher-kva.test")),
        ("anna@ex\u{430}mple.test", Some("anna@xn--exmple-4nf.test")), // The Cyrillic а makes this a different domain.
        ("anna@[192.0.2.1]", Some("anna@[192.0.2.1]")),
        ("anna@[300.0.2.1]", None),
        ("anna@-x.test", None),
        ("ken..sato@example.test", Some("ken..sato@example.test")),
        ("ken.@example.test", Some("ken.@example.test")),
        (".ken@example.test", Some(".ken@example.test")),
        ("\"ken..sato\"@example.test", Some("\"ken..sato\"@example.test")),
        ("..@example.test", None),
        ("@example.test", None),
        ("b\u{fffd}ro@example.test", None),
        ("an na@example.test", None),
        ("an,na@example.test", None),
        ("\"anna@example.test", None),
        ("anna\n@example.test", None),
    ] {
        let read = Address::parse(given).map(|path| path.address.to_string());
        assert_eq!(read.as_deref(), form, "{given:?}");
    }
    // Senders that encode the recipient and a key in the return path (VERP) use long local parts.
    assert!(Address::parse(&format!("{}@x.test", "a".repeat(247))).is_some());
    assert!(Address::parse(&format!("{}@x.test", "a".repeat(248))).is_none());
    assert!(Address::parse(&format!("a@{}", "b.".repeat(130))).is_none());
}

#[test]
fn address_length_limit_applies_after_idna_conversion() {
    let address = |labels: usize| format!("a@{}test", "bücher.".repeat(labels));
    assert!(Address::parse(&address(17)).is_some());
    let long = address(18);
    assert!(long.len() < 254 && Address::parse(&long).is_none(), "{} bytes", long.len());
}

/// Feeds `input` in pieces of `step` bytes. Returns the number of bytes consumed and the message.
fn data(input: &[u8], step: usize) -> Option<(usize, Result<Vec<u8>, DataError>)> {
    let mut reader = DataReader::new(1 << 20);
    let mut used = 0;
    for piece in input.chunks(step) {
        let (taken, done) = reader.feed(piece);
        used += taken;
        if done {
            return Some((used, reader.finish()));
        }
    }
    None
}

#[test]
fn only_crlf_dot_crlf_ends_data_and_line_endings_are_normalised() {
    for (middle, stored) in [
        (&b"\n.\n"[..], &b"\r\n.\r\n"[..]),
        (b"\n.\r\n", b"\r\n.\r\n"),
        (b"\r.\r\n", b"\r\n.\r\n"),
        (b"\r\n.\n", b"\r\n.\r\n"),
        (b"\r\n.\r", b"\r\n.\r\n"),
        (b"\r.\r", b"\r\n.\r\n"),
        (b"\n.\r", b"\r\n.\r\n"),
        (b"\r.\n", b"\r\n.\r\n"),
        (b"\n\r.\r\n", b"\r\n\r\n.\r\n"),
        (b"\r\n.\r\r\n", b"\r\n.\r\n"),
        (b"\r\n\n.\r\n", b"\r\n\r\n.\r\n"),
        (b"\r\n\r.\r\n", b"\r\n\r\n.\r\n"),
        (b"\r\r\n", b"\r\n"),
        (b"\n", b"\r\n"),
        (b"\r", b"\r\n"),
        (b"\r\r", b"\r\n\r\n"),
        (b"\n\r\n", b"\r\n\r\n"),
        // A client that treats LF as a line ending doubles the following dot. Other clients do not.
        (b"\n..a", b"\r\n.a"),
        (b"\n.a", b"\r\n.a"),
        (b"\r..a", b"\r\n..a"),
    ] {
        let input = [b"Subject: a\r\n\r\nfirst", middle, b"MAIL FROM:<x@y>\r\n.\r\n"].concat();
        let text = [b"Subject: a\r\n\r\nfirst", stored, b"MAIL FROM:<x@y>\r\n"].concat();
        for step in 1..=input.len() {
            assert_eq!(data(&input, step), Some((input.len(), Ok(text.clone()))), "{middle:?}");
        }
        fuzz_data(&input);
    }
    for end in [&b"\r\r\n.\r\n"[..], b"\n.\r\n.\r\n", b"\r\n.\r\r\n.\r\n"] {
        let input = [b"first", end, b"MAIL FROM:<x@y>\r\n.\r\n"].concat();
        for step in 1..=input.len() {
            assert_eq!(data(&input, step).unwrap().0, 5 + end.len(), "{end:?} by {step}");
        }
    }
    for nul in [&b"\r\n.\0\r\n"[..], b"\0\r\n", b"\n.\0\n"] {
        let input = [b"first", nul, b"\r\n.\r\n"].concat();
        for step in 1..=input.len() {
            assert_eq!(data(&input, step).unwrap().1, Err(DataError::Nul), "{nul:?} by {step}");
        }
    }
}

#[test]
fn bare_terminator_is_detected_at_end_of_input() {
    for (input, seems) in [
        (&b"a\n.\n"[..], true),
        (b"a\r\n.\n", true),
        (b"a\n.\r\n", true),
        (b"a\r.\r", true),
        (b"a\r\n.\r", true),
        (b".\n", true),
        (b"a\r\n..\r\n", false),
        (b"a.\n", false),
        (b"a\n.", false),
        (b"a\n.\nb", false),
        (b"", false),
        (b"\n", false),
    ] {
        for step in 1..=input.len().max(1) {
            let mut reader = DataReader::new(100);
            input.chunks(step).for_each(|piece| assert!(!reader.feed(piece).1));
            assert_eq!(reader.has_bare_terminator(), seems, "{input:?} by {step}");
        }
    }
}

#[test]
fn dots_are_unstuffed_at_line_starts_only() {
    for (input, message) in [
        (&b".\r\n"[..], &b""[..]),
        (b"a\r\n.\r\n", b"a\r\n"),
        (b"..\r\n.\r\n", b".\r\n"),
        (b"..a\r\n...\r\na..\r\n.\r\n", b".a\r\n..\r\na..\r\n"),
        (b".a\r\n.\r\n", b"a\r\n"),
        (b"\r\n.\r\n", b"\r\n"),
    ] {
        for step in 1..=input.len() {
            assert_eq!(data(input, step), Some((input.len(), Ok(message.to_vec()))), "{input:?}");
        }
    }
}

#[test]
fn input_after_end_of_data_is_not_consumed() {
    let (used, _) = data(b"a\r\n.\r\nQUIT\r\n", 100).unwrap();
    assert_eq!(used, 6);
}

#[test]
fn chunks_end_by_length_and_line_endings_are_normalised() {
    for (input, text) in [
        (&b"a\r\n.\r\nb\r\n"[..], Ok(&b"a\r\n.\r\nb\r\n"[..])),
        (b"a\n.\nb", Ok(b"a\r\n.\r\nb\r\n")),
        (b"a\r.\rb", Ok(b"a\r\n.\r\nb\r\n")),
        (b"a\r\n..\r\r\nb\r", Ok(b"a\r\n..\r\nb\r\n")),
        (b"a\0", Err(DataError::Nul)),
    ] {
        for cut in 0..=input.len() {
            let mut reader = ChunkReader::new(100);
            for piece in [&input[..cut], &input[cut..]] {
                reader.expect(piece.len() as u64);
                assert_eq!(reader.feed(piece), (piece.len(), true));
            }
            assert_eq!(reader.finish(), text.map(<[u8]>::to_vec), "{input:?} at {cut}");
        }
    }
}

#[test]
fn message_size_is_limited_but_line_length_is_not() {
    let long = [&vec![b'a'; 700_000][..], b"\r\n.\r\n"].concat();
    assert_eq!(data(&long, 1000).unwrap().1.unwrap().len(), 700_002);
    // Line endings count towards the limit after normalisation.
    for input in [&b"0123456789a"[..], b"\n\n\n\n\n\n", b"\r\r\r\r\r\rx", b"012345678\n"] {
        for step in 1..=input.len() {
            let mut reader = DataReader::new(10);
            input.chunks(step).for_each(|piece| assert!(!reader.feed(piece).1));
            assert!(reader.buffered_len() <= 10);
            assert!(reader.feed(b"\r\n.\r\n").1);
            assert_eq!(reader.finish(), Err(DataError::TooLarge), "{input:?}");
        }
    }
}

#[test]
fn lines_end_with_crlf_only() {
    for (input, max, expected) in [
        (&b"NOOP\r\nQUIT"[..], 10, Ok(Some(b"NOOP".to_vec()))),
        (b"NOOP", 10, Ok(None)),
        (b"NOOP\r", 10, Ok(None)),
        (b"NOOP\n", 10, Err(LineError::Bare)),
        (b"NO\rOP\r\n", 10, Err(LineError::Bare)),
        (b"NOOPNOOPNOOP", 10, Err(LineError::TooLong)),
        (b"NOOPNOOPNOOP\r\n", 10, Err(LineError::TooLong)),
    ] {
        assert_eq!(LineReader::default().next(&mut input.to_vec(), max), expected, "{input:?}");
    }
}

#[test]
fn reply_code_is_parsed_from_malformed_responses() {
    let read = |text: &str| {
        let (mut reader, mut buffer) = (ResponseReader::default(), text.as_bytes().to_vec());
        let response = reader.next(&mut buffer).unwrap();
        response.or_else(|| reader.take_partial(&mut buffer)).map(|r| (r.code, r.lines.join("|")))
    };
    for (text, code, lines) in [
        ("250-a\r\n250-SIZE 5\r\n250 b\r\n", 250, "a|SIZE 5|b"),
        ("250 ok\n", 250, "ok"),
        ("250\r\n", 250, ""),
        ("250\n", 250, ""),
        ("250ok\r\n", 250, "ok"),
        ("250\tok\r\n", 250, "\tok"),
        ("250-queued\r\n550 x\r\n", 250, "queued|x"),
        ("250-queued\r\nas 17\r\n\r\n250 ok\r\n", 250, "queued|ok"),
        ("250 ok\r\r\n", 250, "ok"),
        // In the next three cases the connection was closed in the middle of the reply.
        ("250 ok", 250, "ok"),
        ("250", 250, ""),
        ("552-too\r\n552-lar", 552, "too|lar"),
        ("999 a\r\n", 999, "a"),
    ] {
        assert_eq!(read(text), Some((code, lines.to_owned())), "{text:?}");
    }
    let long = "x".repeat(5000);
    assert_eq!(read(&format!("250 {long}\r\n")), Some((250, long)));
    assert_eq!((read(""), read("25")), (None, None));
}

#[test]
fn response_size_is_limited() {
    let read = |text: &str| ResponseReader::default().next(&mut text.as_bytes().to_vec());
    assert_eq!(read("550 5.1.1 no\r\n").unwrap().unwrap().enhanced(), Some("5.1.1"));
    assert_eq!(read("550 4.1.1 no\r\n").unwrap().unwrap().enhanced(), None);
    assert_eq!(read("250-a\r\n").unwrap(), None);
    for bad in ["SSH-2.0-x\r\n", "HTTP/1.1 400 Bad Request\r\n", "1234 a\r\n", "\r\n"] {
        assert!(read(bad).is_err(), "{bad:?}");
    }
    assert_eq!(read(&("250-a\r\n".repeat(200) + "250 b\r\n")).unwrap().unwrap().lines.len(), 128);
    assert!(read(&"250-a\r\n".repeat(20_000)).is_err());
    let (mut reader, mut buffer) = (ResponseReader::default(), b"250-".to_vec());
    buffer.resize(100_000, b'x');
    assert!(reader.next(&mut buffer).is_err());
    assert_eq!(reader.take_partial(&mut buffer).unwrap().code, 250);
}

#[test]
fn xtext_round_trips() {
    for text in ["a+b=c d", "ü", "plain"] {
        assert_eq!(decode_xtext(&encode_xtext(text)).as_deref(), Some(text));
    }
    for bad in ["+0A", "+", "+4", "a=b", "a b", "+zz"] {
        assert_eq!(decode_xtext(bad), None, "{bad:?}");
    }
}

#[test]
fn enhanced_status_class_matches_reply_code() {
    for reply in Reply::ALL {
        let (code, enhanced, text) = reply.parts();
        assert!(
            enhanced.is_empty() || enhanced.starts_with(&(code / 100).to_string()),
            "{reply:?}"
        );
        assert!(text.is_ascii() && !text.contains(['\r', '\n']));
    }
}

#[test]
fn parsers_survive_mutated_commands_and_data() {
    let mut random = StdRng::seed_from_u64(25);
    let commands: [&[u8]; 8] = [
        b"MAIL FROM:<\"a b\"@x.test> SIZE=10 BODY=8BITMIME SMTPUTF8 RET=FULL ENVID=a+2Bb",
        b"RCPT TO:<a@[IPv6:2001:db8::1]> NOTIFY=SUCCESS,FAILURE ORCPT=rfc822;a+40b.test",
        "RCPT TO:<jürgen@bücher.test>".as_bytes(),
        b"EHLO [192.0.2.1]",
        b"BDAT 100 LAST",
        b"AUTH PLAIN AGEAYg==",
        b"MAIL FROM:<>",
        b"RCPT TO:<Postmaster>",
    ];
    let texts: [&[u8]; 3] = [b"a\r\n.\r\n", b"..\r\n.a\r\n\r\n.\r\n", b"x\n.\n\r\n.\r\n"];
    for round in 0..20_000 {
        let mutate = |seed: &[u8], random: &mut StdRng| {
            let mut bytes = seed.to_vec();
            for _ in 0..random.random_range(1..4) {
                let at = random.random_range(0..bytes.len().max(1));
                let byte =
                    *[b'\r', b'\n', b'.', b'"', b'\\', b'<', b'>', b'@', 0, 0xc3, random.random()]
                        .get(random.random_range(0..11))
                        .unwrap();
                match random.random_range(0..3) {
                    0 if at < bytes.len() => bytes[at] = byte,
                    1 if at < bytes.len() => drop(bytes.remove(at)),
                    _ => bytes.insert(at.min(bytes.len()), byte),
                }
            }
            bytes
        };
        fuzz_command(&mutate(commands[round % commands.len()], &mut random));
        fuzz_data(&mutate(texts[round % texts.len()], &mut random));
    }
}

#[test]
fn dot_stuffing_round_trips() {
    for message in [&b"a\r\n"[..], b".\r\n", b"..\r\n.a\r\n", b"\r\n.\r\n", b"a", b""] {
        let mut reader = DataReader::new(1000);
        let wire = [&dot_stuff(message)[..], b".\r\n"].concat();
        assert_eq!(reader.feed(&wire), (wire.len(), true), "{message:?}");
        let read = reader.finish().unwrap();
        assert!(read.starts_with(message), "{message:?}");
    }
}

#[test]
fn body_can_be_taken_at_any_point_and_still_counts() {
    let message = b"A: 1\r\n\r\nfirst\r\n\r\nsecond\r\n";
    for (max, step) in [message.len() - 1, message.len()]
        .into_iter()
        .flat_map(|max| (1..9).map(move |step| (max, step)))
    {
        let (mut reader, mut taken) = (ChunkReader::new(max as u64), Vec::new());
        reader.expect(message.len() as u64);
        for piece in message.chunks(step) {
            reader.feed(piece);
            taken.extend(reader.take_body().into_iter().flat_map(|part| part.bytes));
            assert!(reader.buffered_len() <= 10);
        }
        let whole = reader.finish().map(|rest| [&rest[..8], &taken, &rest[8..]].concat());
        assert_eq!(
            whole,
            if max < message.len() { Err(DataError::TooLarge) } else { Ok(message.to_vec()) }
        );
    }
}
