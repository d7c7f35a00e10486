//! Messages: their header, addresses, bodies, attachments and flags.

use std::sync::Arc;

use posthouse_exchange::message::{BodyFormat, Message};
use posthouse_mime::privacy::is_private;

use super::*;

fn note() -> TestItem {
    TestItem::new("IPM.Note", "\u{1}\u{5}RE: Offer")
}

#[test]
fn header_is_built_from_the_properties() {
    let reply_to = one_off("Sales", "SMTP", "sales@example.test");
    let item = from(note(), "Anna Berg", ANNA)
        .with(F::SenderAddress, "assistant@example.test")
        .with(tags::REPLY_RECIPIENTS, [longs(&[1, 0, reply_to.len() as u32]), reply_to].concat())
        .with(F::Sent, time("2026-03-02T11:00"))
        .with(F::MessageId, "<1@example.test>")
        .with(F::InReplyTo, "<0@example.test>\r\nX-Injected: yes")
        .with(F::Sensitivity, 2)
        .with(F::Importance, 2)
        .with_recipient(recipient(1, "Lind, Eva", "eva@example.test"))
        .with_recipient(recipient(2, "Unresolved", ""))
        .with_recipient(recipient(3, "'ben@example.test'", ""));
    let imported = Imported::items(&[item]);
    let expected = [
        "From: Anna Berg <anna@example.test>\r\n",
        "Sender: assistant@example.test\r\n",
        "Reply-To: Sales <sales@example.test>\r\n",
        "To: \"Lind, Eva\" <eva@example.test>\r\n",
        "Cc: Unresolved: ;\r\n",
        "Bcc: ben@example.test\r\n",
        "Subject: RE: Offer\r\n",
        "Mar 2026 11:00:00 +0000\r\n",
        "Message-ID: <1@example.test>\r\n",
        "In-Reply-To: <0@example.test> X-Injected: yes\r\n",
        "Importance: high\r\n",
    ];
    assert_contains(&imported.text(0), &expected);
    assert!(is_private(&imported.contents[0]));
}

#[test]
fn original_header_is_kept_except_for_what_no_longer_applies() {
    let header = "Microsoft Mail Internet Headers Version 2.0\r\nReceived: by a;\r\n\t2 Mar 2026 11:00:00 +0000\r\n\
        From: \"Ben\" </O=EXAMPLE/CN=BEN>\r\nTo: list@example.test\r\nSubject: Original\r\n\
        Content-Type: application/ms-tnef\r\n\r\n--part\r\nX-Part: 1\r\n";
    let item = from(note(), "Ben", "ben@example.test")
        .with(F::TransportHeaders, header)
        .with(F::Body, "Text");
    let text = Imported::items(&[item.with_recipient(recipient(1, "Anna", ANNA))]).text(0);
    let expected = "Received: by a;\r\n\t2 Mar 2026 11:00:00 +0000\r\nTo: list@example.test\r\n\
        Subject: Original\r\nFrom: Ben <ben@example.test>\r\nMIME-Version: 1.0\r\nContent-Type: text/plain";
    assert!(text.starts_with(expected) && text.ends_with("\r\n\r\nText"), "{text}");
}

#[test]
fn x500_address_is_resolved_from_any_item_that_knows_it() {
    let smtp = "ben@example.test";
    let lower = BEN_X500.to_lowercase();
    let contact =
        TestItem::new("IPM.Contact", "Ben").with(Id(PropertySet::Address, 0x8083), &*lower);
    for witness in [
        note().with_recipient(recipient(1, "Ben", &lower).with(Tag(0x39FE), smtp)),
        note().with(F::SenderAddress, &*lower).with(Tag(0x5D01), smtp),
        note().with(Tag(0x0076), &*lower).with(Tag(0x5D07), smtp),
        from(note(), "Ben", &lower).with(F::TransportHeaders, "From: <ben@example.test>\r\n"),
        contact.with(Id(PropertySet::Address, 0x8084), smtp),
    ] {
        let imported = Imported::items(&[from(note(), "Ben", BEN_X500), witness]);
        assert_contains(&imported.text(0), &["From: Ben <ben@example.test>"]);
        imported.assert_notes(&[]);
    }
}

#[test]
fn x500_address_is_resolved_by_the_caller_or_else_encapsulated_and_reported() {
    let item = from(note(), "Anna", ANNA_X500).with_recipient(recipient(1, "Ben", BEN_X500));
    let resolver: AddressResolver = Arc::new(|x500| x500.ends_with("cn=anna").then(|| ANNA.into()));
    let user = TargetUser { resolver: Some(resolver), ..anna() };
    let imported = Imported::read(file_with(&[item.clone(), item]).into_bytes(), &user).unwrap();
    let placeholder = "<IMCEAEX-_O=EXAMPLE_OU=FIRST+20GROUP_CN=RECIPIENTS_CN=BEN@x500.invalid>";
    assert_contains(&imported.text(0), &["From: Anna <anna@example.test>", placeholder]);
    imported.assert_notes(&["the address of Ben in 2 items"]);
}

#[test]
fn flags_follow_the_properties() {
    for (item, expected) in [
        (note(), ""),
        (note().with(F::MessageFlags, 1), "read"),
        (note().with(F::MessageFlags, 9), "read draft"),
        (note().with(F::FlagStatus, 2), "flagged"),
        (note().with(F::FlagStatus, 1), "$Completed"),
        (note().with(F::LastVerb, 103), "answered"),
        (note().with(F::IconIndex, 0x105), "answered"),
        (note().with(F::LastVerb, 104), "$Forwarded"),
        (note().with(F::Categories, Value::List(vec!["Red one".into(), "B".into()])), "Red_one B"),
    ] {
        let MailState { flags, is_draft, .. } = Imported::items(&[item]).entries.remove(0).state;
        let named = [
            (flags.is_read, "read"),
            (flags.is_flagged, "flagged"),
            (flags.is_answered, "answered"),
            (is_draft, "draft"),
        ];
        let names =
            named.into_iter().filter(|(is_set, _)| *is_set).map(|(_, name)| name.to_owned());
        assert_eq!(Vec::from_iter(names.chain(flags.keywords)).join(" "), expected);
    }
}

#[test]
fn mail_is_ordered_by_the_best_time_that_it_has() {
    let saved = note().with(F::Modified, time("2026-01-03T00:00"));
    let sent = saved.clone().with(F::Sent, time("2026-01-02T00:00"));
    let received = sent.clone().with(F::Received, time("2026-01-01T00:00"));
    let never = saved.with(F::Sent, time("4501-01-01T00:00"));
    let imported = Imported::items(&[never, sent, received]);
    let times: Vec<_> = imported.entries.iter().map(|entry| entry.state.received).collect();
    assert_eq!(times, ["2026-01-01", "2026-01-02", "2026-01-03"].map(|day| Some(seconds(day))));
    assert_contains(&imported.text(2), &["3 Jan 2026 00:00:00 +0000"]);
}

fn rtf(document: &str) -> Vec<u8> {
    let size = document.len() as u32;
    [&longs(&[size + 12, size])[..], b"MELA\0\0\0\0", document.as_bytes()].concat()
}

#[test]
fn body_comes_from_text_html_or_rtf() {
    let koi8 =
        note().with(tags::HTML, b"<p>\xe4\xc1</p>".to_vec()).with(tags::INTERNET_CODE_PAGE, 20866);
    let encapsulated = rtf(r"{\rtf1\fromhtml1{\*\htmltag <b>}bold{\*\htmltag </b>}}");
    let report =
        recipient(1, "Ben", "ben@example.test").with(tags::REPORT_DIAGNOSTICS, "550 unknown");
    for (item, format, expected, files) in [
        (TestItem::new("IPM.Post", "").with(F::Body, "Grüße"), BodyFormat::Text, "Grüße", 0),
        (koi8, BodyFormat::Html, "<p>Да</p>", 0),
        (
            note().with(F::Body, "bold").with(tags::RTF, encapsulated),
            BodyFormat::Html,
            "<b>bold</b>",
            0,
        ),
        (note().with(tags::RTF, rtf(r"{\rtf1 only}")), BodyFormat::Text, "only", 1),
        (
            TestItem::new("REPORT.IPM.Note.NDR", "").with_recipient(report),
            BodyFormat::Text,
            "ben@example.test: 550 unknown",
            0,
        ),
    ] {
        let imported = Imported::items(&[item]);
        let message = Message::parse(&imported.contents[0]);
        assert_eq!((message.body(format).trim(), message.attachments().len()), (expected, files));
    }
    Imported::items(&[note().with(tags::RTF, vec![1; 20])]).assert_notes(&["its RTF is damaged"]);
}

#[test]
fn attachments_keep_their_role_and_missing_ones_are_named() {
    let link = TestItem::default()
        .with(tags::ATTACHMENT_METHOD, 2)
        .with(tags::ATTACHMENT_NAME, "plan.xlsx");
    let item = note()
        .with(tags::HTML, "<img src=\"cid:logo\">")
        .with_attachment(
            TestItem::file("logo.png", b"png").with(tags::ATTACHMENT_CONTENT_ID, "logo"),
        )
        .with_attachment(
            TestItem::file("Maße.pdf", b"pdf").with(tags::ATTACHMENT_CONTENT_ID, "other"),
        )
        .with_attachment(TestItem::embedding(TestItem::new("IPM.Note", "Inner")))
        .with_attachment(TestItem::embedding(TestItem::new("IPM.Contact", "Ben")))
        .with_attachment(link);
    let imported = Imported::items(&[item]);
    let message = Message::parse(&imported.contents[0]);
    let files: Vec<_> = message
        .attachments()
        .iter()
        .map(|file| format!("{} {}", file.name(), file.is_inline))
        .collect();
    assert_eq!(files, ["logo.png true", "Maße.pdf false", "Inner.eml false", "Ben.vcf false"]);
    assert_contains(&imported.text(0), &["application/pdf", "message/rfc822", "Subject: Inner"]);
    imported.assert_notes(&[
        "message \"RE: Offer\": the file does not contain the attachment \"plan.xlsx\"",
    ]);
}

#[test]
fn fields_of_a_report_are_not_encoded() {
    let fields = "Final-Recipient: rfc822; ben@example.test\r\n";
    for media_type in ["message/delivery-status", "message/disposition-notification"] {
        let file = TestItem::file("details.txt", fields.as_bytes());
        let report = note().with_attachment(file.with(tags::ATTACHMENT_MEDIA_TYPE, media_type));
        assert_contains(&Imported::items(&[report]).text(0), &[media_type, fields]);
    }
}

#[test]
fn signed_content_keeps_its_bytes() {
    let entity = "Content-Type: multipart/signed; boundary=b\r\n\r\n--b\r\n\r\nText \r\n--b--\r\n";
    let signed = TestItem::file("smime.p7m", entity.as_bytes())
        .with(tags::ATTACHMENT_MEDIA_TYPE, "multipart/signed");
    let imported = Imported::items(&[
        TestItem::new("IPM.Note.SMIME.MultipartSigned", "").with_attachment(signed),
        TestItem::new("IPM.Note.SMIME", "").with_attachment(TestItem::file("smime.p7m", b"der")),
    ]);
    assert_eq!(imported.text(0), format!("MIME-Version: 1.0\r\n{entity}"));
    assert_contains(&imported.text(1), &["1.0\r\nContent-Type: application/pkcs7-mime", "ZGVy"]);
}
