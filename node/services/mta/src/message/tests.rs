use std::collections::BTreeSet;

use posthouse_cluster::Timestamp;
use posthouse_mime::{Header, MessageStructure, mailbox_list, privacy};
use posthouse_smtp_proto::{Address, Rejection, Reply, has_bare_line_ending};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::*;

const AT: Timestamp = Timestamp(1_795_514_400_000);

#[test]
fn submitted_messages_are_completed_or_rejected() {
    let added = "Date: Tue, 24 Nov 2026 10:00:00 +0000\r\nMessage-ID: <id@h.test>\r\n";
    let dated = "Date: x\r\nMessage-ID: <m>\r\n";
    for (message, expected) in [
        ("From: a@x.test\r\n\r\nhi\r\n", format!("{added}From: a@x.test\r\n\r\nhi\r\n")),
        ("Subject: s\r\n\r\n", format!("From: <s@x.test>\r\n{added}Subject: s\r\n\r\n")),
        ("\r\nhi\r\n", format!("From: <s@x.test>\r\n{added}\r\nhi\r\n")),
        (
            "From: a@x.test\r\nBCC: b@x.test,\r\n c@x.test\r\nReturn-Path: <z@x.test>\r\nTo: d@x.test\r\n\r\n",
            format!("{added}From: a@x.test\r\nTo: d@x.test\r\n\r\n"),
        ),
        (
            "From: a@x.test\r\nDate: x\r\nMessage-Id: <m>\r\n\r\n",
            "From: a@x.test\r\nDate: x\r\nMessage-Id: <m>\r\n\r\n".into(),
        ),
        // These messages lack the header or the blank line.
        ("Tank is empty\r\n", format!("From: <s@x.test>\r\n{added}\r\nTank is empty\r\n")),
        ("From: a@x.test\r\nhi\r\n\r\n", format!("{added}From: a@x.test\r\n\r\nhi\r\n\r\n")),
        // Unambiguous malformed fields are repaired.
        (
            "From: Berg, Anna <a@x.test>\r\nSender:\r\nTo: b@x.test; C, D <c@y.test>\r\nCc:\r\n\r\nhi\r\n",
            format!(
                "{added}From: \"Berg, Anna\" <a@x.test>\r\nTo: b@x.test, \"C, D\" <c@y.test>\r\n\r\nhi\r\n"
            ),
        ),
        ("From: anna\r\n\r\n", format!("{added}From: anna <s@x.test>\r\n\r\n")),
        (
            "From a@x.test Mon Nov  2 10:00:00 2026\r\nFrom: a@x.test\r\nSubject: a long\r\nstory\r\nTo: root\r\n\r\n",
            format!("{added}From: a@x.test\r\nSubject: a long\r\n story\r\nTo: root\r\n\r\n"),
        ),
        (
            "From: a@x.test\r\nSubject: We move\r\nFrom Monday on\r\nTo: b@x.test\r\n\r\n",
            format!(
                "{added}From: a@x.test\r\nSubject: We move\r\n From Monday on\r\nTo: b@x.test\r\n\r\n"
            ),
        ),
        (
            "From: a@x.test\r\nContent-Type: a/b;\r\nboundary=c\r\nTo: friends: b@x.test;\r\n\r\n",
            format!(
                "{added}From: a@x.test\r\nContent-Type: a/b;\r\n boundary=c\r\nTo: friends: b@x.test;\r\n\r\n"
            ),
        ),
        // The fields of a resent message and of a signed message are not repaired.
        (
            "Resent-From: a@x.test\r\nFrom: K, O <k@y.test>\r\nDate: x\r\nMessage-ID: <m>\r\n\r\n",
            format!("Resent-From: a@x.test\r\nFrom: K, O <k@y.test>\r\n{dated}\r\n"),
        ),
        (
            "DKIM-Signature: x\r\nFrom: a@x.test\r\nDate: x\r\nMessage-ID: <m>\r\nTo: b@x.test;\r\n\r\n",
            format!("DKIM-Signature: x\r\nFrom: a@x.test\r\n{dated}To: b@x.test;\r\n\r\n"),
        ),
    ] {
        let done =
            complete_submission(message.as_bytes(), Some("s@x.test"), "h.test", "id", AT).unwrap();
        assert_eq!(String::from_utf8(done.message).unwrap(), expected, "{message:?}");
    }
    for (message, reply, text) in [
        ("From: a@x.test\r\nFROM: b@x.test\r\n\r\n", Reply::DuplicateField, "From"),
        ("From: a@x.test\r\nDate: 1\r\nDate: 2\r\n\r\n", Reply::DuplicateField, "Date"),
        (
            "From: a@x.test b@x.test\r\n\r\n",
            Reply::BadHeader,
            "From is \"a@x.test b@x.test\"; write it as Name <name@example.net>",
        ),
        (
            "From: a@x.test\r\nSender: a@b@c\r\n\r\n",
            Reply::BadHeader,
            "Sender is \"a@b@c\"; write it as Name <name@example.net>",
        ),
        (
            "From: a@x.test\r\n<b@x.test>\r\nTo: c@x.test\r\n\r\n",
            Reply::BadHeader,
            "the line \"<b@x.test>\" is not a header field; indent it if it continues the previous field, or put an empty line before the body",
        ),
    ] {
        let refusal = complete_submission(message.as_bytes(), Some("s@x.test"), "h.test", "id", AT)
            .unwrap_err();
        assert_eq!(
            (refusal.reply, refusal.detail.as_deref().unwrap_or_default()),
            (reply, text),
            "{message:?}"
        );
    }
    let missing_from = complete_submission(b"\r\nhi\r\n", None, "h.test", "id", AT).unwrap_err();
    let detail = "the From field is missing; write it as From: Name <name@example.net>";
    assert_eq!(missing_from, Rejection::new(Reply::BadHeader, detail));
    let message = b"From: a@x.test\r\nSender: b@x.test\r\n\r\n";
    let claimed = complete_submission(message, None, "h.test", "id", AT).unwrap().originators;
    assert_eq!(claimed, ["a@x.test", "b@x.test"]);
    let endless = "A: 1\r\n".repeat(MAX_HEADER / 6 + 2) + "\r\n";
    assert_eq!(
        complete_submission(endless.as_bytes(), None, "h.test", "id", AT).unwrap_err().reply,
        Reply::HeaderTooLarge
    );
}

#[test]
fn submitted_recipients_need_smtputf8_only_for_their_local_parts() {
    for (value, expected) in [
        ("info@bücher.test", "info@xn--bcher-kva.test"),
        ("Shop <info@Bücher.test>, b@x.test", "Shop <info@xn--bcher-kva.test>, b@x.test"),
        ("a@bücher.test; b@x.test", "a@xn--bcher-kva.test, b@x.test"),
        ("jörg@bücher.test", "jörg@bücher.test"),
        ("<Info@X.test>", "<Info@X.test>"),
    ] {
        for name in ["To", "Cc", "Reply-To"] {
            let message = format!("{name}: {value}\r\n\r\n");
            let done =
                complete_submission(message.as_bytes(), Some("s@x.test"), "h.test", "id", AT);
            let text = String::from_utf8(done.unwrap().message).unwrap();
            assert!(text.contains(&format!("{name}: {expected}\r\n")), "{text}");
        }
    }
}

#[test]
fn trace_fields_are_prepended_and_return_path_is_stripped() {
    let trace = ReceivedField {
        helo: "client.test".into(),
        address: Some("2001:db8::1".parse().unwrap()),
        host: "h.test".into(),
        protocol: "ESMTPS",
        tls: Some("TLS1.3 X".into()),
        id: "7".into(),
        recipient: Some("b@h.test".into()),
        at: AT,
    };
    let message = with_trace("a@x.test", None, &trace, b"A: 1\r\n\r\n");
    let expected = "Received: from client.test ([IPv6:2001:db8::1])\r\n\tby h.test (Posthouse) with ESMTPS (TLS1.3 X)\r\n\tid 7\r\n\tfor <b@h.test>;\r\n\tTue, 24 Nov 2026 10:00:00 +0000\r\nA: 1\r\n\r\n";
    assert_eq!(message, format!("Return-Path: <a@x.test>\r\n{expected}").into_bytes());
    assert_eq!(strip_delivery_fields(&message), expected.as_bytes());
    assert_eq!(strip_delivery_fields(b"A: 1\r\n"), b"A: 1\r\n");
    assert_eq!(Header::parse(&message).hops(), 1);

    let delivered_to = with_trace("a@x.test", Some("b@h.test"), &trace, b"A: 1\r\n\r\n");
    let start = "Return-Path: <a@x.test>\r\nDelivered-To: b@h.test\r\nReceived: ";
    assert!(delivered_to.starts_with(start.as_bytes()));
    assert_eq!(strip_delivery_fields(&delivered_to), expected.as_bytes());
    assert_eq!(with_delivered_to(&delivered_to, Some("b@h.test")), None);
    assert_eq!(with_delivered_to(&delivered_to, None), Some(message.clone()));
    assert_eq!(with_delivered_to(&message, Some("b@h.test")), Some(delivered_to));
    assert_eq!(with_delivered_to(&message, None), None);
    // A Delivered-To field that another server added is kept.
    let others = b"Delivered-To: c@x.test\r\n\r\n";
    assert_eq!(strip_delivery_fields(others), others);
    assert_eq!(with_delivered_to(others, None), None);

    for (message, stored) in [
        ("Tank is empty\r\n", "\r\nTank is empty\r\n"),
        ("Subject: x\r\nTank is empty\r\n", "Subject: x\r\n\r\nTank is empty\r\n"),
        (
            "From a@x.test Mon Nov  2 10:00:00 2026\r\nTo: a@x.test\r\n\r\nhi\r\n",
            "To: a@x.test\r\n\r\nhi\r\n",
        ),
        ("To: a@x.test\r\n", "To: a@x.test\r\n"),
    ] {
        let message = with_trace("a@x.test", None, &trace, message.as_bytes());
        assert!(
            String::from_utf8(message).unwrap().ends_with(&format!("10:00:00 +0000\r\n{stored}")),
            "{stored:?}"
        );
    }
}

fn dsn(address: &str, diagnostic: &str, original: &[u8], return_full: bool) -> Vec<u8> {
    build_dsn(&DsnSpec {
        host: "h.test",
        to: "a@x.test",
        texts: &crate::notices::Catalogue::default(),
        envelope_id: Some("env"),
        arrival: AT,
        expires: AT,
        at: AT,
        id: "42",
        returned: super::ReturnedContent::requested(return_full),
        original,
        recipients: &[DsnRecipient {
            address: address.into(),
            original: Some("rfc822;o@y.test".into()),
            action: DsnAction::Failed,
            status: "5.1.1".into(),
            remote: Some("mx.y.test".into()),
            diagnostic: diagnostic.into(),
        }],
    })
}

#[test]
fn dsn_is_well_formed_for_any_remote_reply() {
    let original = b"Return-Path: <a@x.test>\r\nSubject: s\r\n\r\nsecret body\r\n";
    for diagnostic in ["550 no", "550 \r\n\r\n--=_4--\r\nFrom: x", "550 \x1b[31m\0ü"] {
        let bytes = dsn("b@y.test", diagnostic, original, false);
        assert!(!has_bare_line_ending(&bytes) && !bytes.contains(&0) && !bytes.contains(&0x1b));
        let parsed = mail_parser::MessageParser::default().parse(&bytes).unwrap();
        assert_eq!(parsed.parts.len(), 4, "{}", String::from_utf8_lossy(&bytes));
        let text = String::from_utf8_lossy(&bytes);
        for part in [
            "Reporting-MTA: dns; h.test\r\nOriginal-Envelope-Id: env\r\n",
            "Original-Recipient: rfc822;o@y.test\r\nFinal-Recipient: rfc822; b@y.test\r\nAction: failed\r\nStatus: 5.1.1\r\n",
            "Content-Type: text/rfc822-headers\r\n",
            "\r\n\r\nSubject: s\r\n",
        ] {
            assert!(text.contains(part), "{part:?} in {text}");
        }
        assert!(!text.contains("secret") && text.matches("\r\n--=_42--\r\n").count() == 1);
    }
    let long = dsn("b@y.test", &"あ".repeat(1000), original, false);
    assert!(long.split(|byte| *byte == b'\n').all(|line| line.len() <= 999));
    let text = String::from_utf8(dsn("jürgen@y.test", "550 no", original, true)).unwrap();
    assert!(text.contains("Content-Type: message/global-delivery-status\r\n"));
    assert!(text.contains("Final-Recipient: utf-8; jürgen@y.test\r\n"));
    assert!(text.contains("Content-Type: message/rfc822\r\n") && text.contains("secret body"));
}

#[test]
fn dsn_returns_no_internal_field() {
    let original = b"Return-Path: <a@x.test>\r\nX-Posthouse-Collected-For: 7 ben@isp.test\r\n\
        X-Posthouse-Rating: junk, 7.0;\r\n\tby rule:secret\r\nX-Posthouse-Private: event\r\n\
        Subject: [SPAM] s\r\nX-Posthouse-Original-Subject: s\r\n\r\ntext\r\n";
    for return_full in [false, true] {
        let text = String::from_utf8(dsn("b@y.test", "550 no", original, return_full)).unwrap();
        for hidden in ["X-Posthouse", "ben@isp.test", "rule:secret", "[SPAM]"] {
            assert!(!text.contains(hidden), "{hidden:?} in {text}");
        }
        assert!(text.contains("\r\n\r\nSubject: s\r\n") && privacy::is_private(text.as_bytes()));
    }
}

#[test]
fn parsers_survive_mutated_headers() {
    let mut random = StdRng::seed_from_u64(5322);
    let seeds = [
        "From: \"Example, Anna\" <a@x.test> (c), b@y.test\r\nBcc: c@x.test\r\n\r\nhi\r\n",
        "From: a@x.test\r\nSender: b@x.test\r\nDate: x\r\n folded\r\n\r\n",
        "From: Berg, Anna <a@x.test>\r\nTo: b@x.test; c@x.test\r\n\r\n",
    ];
    for round in 0..20_000 {
        let mut bytes = seeds[round % seeds.len()].as_bytes().to_vec();
        for _ in 0..random.random_range(1..5) {
            let at = random.random_range(0..bytes.len());
            let choices = [b'\r', b'\n', b':', b'"', b'\\', b'<', b'>', b'(', b' ', 0, 0xc3];
            match random.random_range(0..3) {
                0 => bytes[at] = choices[random.random_range(0..choices.len())],
                1 => drop(bytes.remove(at)),
                _ => bytes.insert(at, random.random()),
            }
        }
        if let Ok(done) = complete_submission(&bytes, Some("s@x.test"), "h.test", "id", AT) {
            let header = Header::parse(&done.message);
            assert_eq!(header.all("From").count(), 1);
            assert_eq!(header.all("Bcc").count(), 0);
            // The outgoing originator fields must contain the checked addresses, even for a strict
            // parser.
            let claims = |name: &'static str| {
                let values =
                    header.all(name).map(|field| mailbox_list(&header.text(&field)).unwrap());
                let parsed = |text: String| Address::parse(&text).unwrap().address.to_string();
                values.flatten().map(parsed).collect::<Vec<_>>()
            };
            if header.all("Resent-From").next().is_none() {
                let found: BTreeSet<String> = claims("From")
                    .into_iter()
                    .chain(claims("Sender"))
                    .map(|a| a.to_lowercase())
                    .collect();
                let claimed: BTreeSet<String> =
                    done.originators.iter().map(|a| a.to_lowercase()).collect();
                assert!(
                    claimed.is_subset(&found) && found.len() <= claimed.len() + 1,
                    "{found:?} {claimed:?}"
                );
            }
        }
    }
}

#[test]
fn reports_about_a_private_message_are_private() {
    for (original, expected) in [
        ("Subject: s\r\n\r\nx\r\n", false),
        ("Subject: s\r\nSensitivity: Private\r\n\r\nx\r\n", true),
        ("Subject: s\r\nContent-Type: text/calendar\r\n\r\nCLASS:PRIVATE\r\n", true),
    ] {
        let bytes = original.as_bytes();
        for report in
            [dsn("b@y.test", "550 no", bytes, false), build_mdn(&MdnSpec::default(), bytes)]
        {
            assert_eq!(privacy::is_private(&report), expected, "{original}");
        }
    }
}

/// Returns a message with random case and folding, which is private by its header or its event.
fn classified_message(random: &mut StdRng, is_private: bool) -> String {
    let value = if is_private { "private" } else { "public" };
    let text = if random.random_bool(0.5) {
        format!("sensitivity:\r\n {value}\r\n\r\nclass:private\r\n")
    } else {
        let mut line = format!("class;x=\"a:private\":{value}");
        line.insert_str(random.random_range(1..line.len()), "\r\n ");
        format!("content-type: text/calendar\r\n\r\nsummary:private\r\n{line}\r\n")
    };
    text.chars().map(|c| if random.random_bool(0.5) { c.to_ascii_uppercase() } else { c }).collect()
}

#[test]
fn privacy_survives_case_folding_attaching_and_bouncing() {
    for seed in 0..500 {
        let mut random = StdRng::seed_from_u64(seed);
        let expected = random.random_bool(0.5);
        let mut message = classified_message(&mut random, expected);
        for depth in 0..random.random_range(0..3_u8) {
            message = format!(
                "Content-Type: multipart/mixed; boundary=b{depth}\r\n\r\n--b{depth}\r\n\
                 Content-Type: message/rfc822\r\n\r\n{message}\r\n--b{depth}--\r\n"
            );
        }
        let mut bytes = message.into_bytes();
        assert_eq!(privacy::is_private(&bytes), expected, "seed {seed}");
        let bounce = dsn("b@y.test", "550 no", &bytes, random.random_bool(0.5));
        assert_eq!(privacy::is_private(&bounce), expected, "seed {seed}");

        // The store's shortcut must agree with the classifier for a damaged message too.
        bytes.remove(random.random_range(0..bytes.len()));
        if !privacy::may_have_private_part(&MessageStructure::parse(&bytes).root) {
            assert_eq!(
                privacy::has_private_header(&bytes),
                privacy::is_private(&bytes),
                "seed {seed}"
            );
        }
    }
}
