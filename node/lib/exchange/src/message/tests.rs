use proptest::prelude::*;

use super::{BodyFormat::*, *};

/// Text and HTML alternatives, an inline image and an attachment.
const RICH: &str = "From: =?utf-8?Q?B=C3=A4r?= <anna@x.test>\r\n\
    To: team: ben@x.test, Cleo <cleo@x.test>;\r\nBcc: secret@x.test\r\n\
    Subject: Re: AW: Budget\r\nMessage-ID: <2@x.test>\r\nReferences: <1@x.test>\r\n\
    X-Priority: 1 (Highest)\r\nX-Custom:  kept\r\n\tas it is\r\n\
    Content-Type: multipart/mixed; boundary=m\r\n\r\n\
    --m\r\nContent-Type: multipart/alternative; boundary=a\r\n\r\n\
    --a\r\nContent-Type: text/plain; charset=iso-8859-1\r\n\
    Content-Transfer-Encoding: quoted-printable\r\n\r\nGr=FC=DFe,\r\n> quoted\r\n  Anna\r\n\
    --a\r\nContent-Type: multipart/related; boundary=r\r\n\r\n\
    --r\r\nContent-Type: text/html\r\n\r\n<html><body><b>Hi</b><img src=cid:logo></body></html>\r\n\
    --r\r\nContent-Type: image/png\r\nContent-ID: <logo>\r\n\r\nPNG\r\n--r--\r\n--a--\r\n\
    --m\r\nContent-Type: application/pdf; name=plan.pdf\r\n\
    Content-Transfer-Encoding: base64\r\n\r\nJVBERg==\r\n--m--\r\n";
const OWN: &str = "From: ben@x.test\r\nTo: anna@x.test\r\nSubject: Re: Budget\r\n\r\nAgreed <3\r\n";

fn parse(text: &(impl AsRef<[u8]> + ?Sized)) -> Message<'_> {
    Message::parse(text.as_ref())
}

fn files(message: &Message<'_>) -> Vec<(String, bool)> {
    let content = |one| String::from_utf8_lossy(&message.content_of(&one)).into_owned();
    message.attachments().into_iter().map(|one| (content(one), one.is_inline)).collect()
}

fn respond(kind: ResponseKind, own: &str, original: &str) -> Vec<u8> {
    Response { kind, own: &parse(own), original: &parse(original) }.with_original()
}

#[test]
fn fields_bodies_and_attachments_are_decoded() {
    let message = parse(RICH);
    assert_eq!(Mailbox::display_list(message.from.as_slice()), "\"Bär\" <anna@x.test>");
    assert_eq!(message.recipients(), ["ben@x.test", "cleo@x.test", "secret@x.test"]);
    assert_eq!((&message.sender, message.reply_to.len()), (&None, 0));
    assert_eq!((message.topic(), message.importance()), ("Budget", Importance::High));
    assert_eq!(message.native_format(), Html);
    assert_eq!(message.body(Text), "Grüße,\r\n> quoted\r\n  Anna");
    assert!(message.body(Html).starts_with("<html><body><b>Hi"));
    assert_eq!(message.preview(9), "Grüße, An");
    assert_eq!(files(&message), [("PNG".into(), true), ("%PDF".into(), false)]);
    let pdf = message.attachments()[1];
    assert_eq!((pdf.number, pdf.name()), (4, "plan.pdf".into()));
}

#[test]
fn a_missing_format_is_converted_and_text_stays_text() {
    assert!(parse(OWN).body(Html).contains("Agreed &lt;3"));
    let html = "Content-Type: text/html\r\n\r\n<style>p{}</style><p>a &amp;\r\n <a href=\"http://x\">b</a>\
                </p><div>c<br>d<img src=x></div><pre>e\nf</pre>";
    assert_eq!(parse(html).body(Text), "a & b <http://x>\r\nc\r\nd\r\ne\r\nf");
    assert_eq!(parse(html).preview(20), "a & b c d e f");
}

#[test]
fn smime_and_reports_have_their_own_classes() {
    let multipart = |kind: &str, second: &str| {
        format!(
            "Content-Type: multipart/{kind}; boundary=b\r\n\r\n--b\r\n\r\ntext\r\n\
             --b\r\nContent-Type: {second}\r\n--b--\r\n"
        )
    };
    let report = |part: &str| multipart("report", &format!("message/{part}"));
    let signed = |protocol| multipart(&format!("signed; protocol=\"{protocol}\""), protocol);
    for (text, class) in [
        ("Content-Type: application/pkcs7-mime\r\n\r\nx".into(), MessageClass::Smime),
        (signed("application/pkcs7-signature"), MessageClass::SmimeSigned),
        (signed("application/pgp-signature"), MessageClass::Note),
        (report("delivery-status\r\n\r\nAction: Failed"), MessageClass::NonDeliveryReport),
        (report("delivery-status\r\n\r\nAction: delayed"), MessageClass::DelayReport),
        (report("delivery-status\r\n\r\nAction: relayed"), MessageClass::DeliveryReport),
        (
            report("disposition-notification\r\n\r\nDisposition: a; displayed"),
            MessageClass::ReadReceipt,
        ),
    ] {
        assert_eq!(parse(&text).class(), class, "{text}");
    }
    assert!(parse(&signed("application/pkcs7-signature")).attachments().is_empty());
}

#[test]
fn a_conversation_needs_the_same_first_message_and_topic() {
    let id = |header: &str| parse(&format!("{header}\r\n\r\n")).conversation_id();
    let first = id("Subject: Budget\r\nMessage-ID: <1@x.test>");
    assert_eq!(parse(RICH).conversation_id(), first);
    assert_eq!(id("Subject: RE: budget\r\nMessage-ID: <3@x>\r\nIn-Reply-To: <1@x.test>"), first);
    assert_eq!(id("Subject: Re: [SPAM] [EXTERNAL] AW: Budget\r\nReferences: <1@x.test>"), first);
    assert_ne!(id("Subject: Budget\r\nMessage-ID: <9@x.test>"), first);
    assert_ne!(id("Subject: Lunch\r\nReferences: <1@x.test>"), first);
    assert!(first.may_include(&parse(RICH).structure.envelope));
    assert!(!first.may_include(&parse("Subject: Lunch\r\n\r\n").structure.envelope));
    assert!(conversation_index(1_800_000_000) < conversation_index(1_800_000_002));
}

#[test]
fn a_category_change_leaves_other_keywords_alone() {
    let keywords = ["$Forwarded", "NonJunk", "Red_Category", "old"].map(String::from);
    let categories = Some(vec!["red category".into(), "Büro".into()]);
    let change =
        StatePatch { is_read: Some(false), categories, ..StatePatch::default() }.change(&keywords);
    let state = |is_read, keyword: &str| MessageState {
        is_read,
        keywords: vec![keyword.into()],
        ..MessageState::default()
    };
    assert_eq!(change, StateChange { set: state(false, "B=C3=BCro"), clear: state(true, "old") });
    assert_eq!(StatePatch::default().change(&keywords), StateChange::default());
}

#[test]
fn a_draft_is_composed_from_fields() {
    let patch = DraftPatch {
        to: Some(Mailbox::parse_list("\"Bär, Anna\" <anna@x.test>; ben")),
        subject: Some("Grüße\r\nBcc: evil@x.test".into()),
        importance: Some(Importance::Low),
        body: Some((Html, "<p>Hi</p>".into())),
        added_attachments: vec![NewAttachment {
            name: "Übersicht.txt".into(),
            media_type: "text/plain\r\nBcc: evil@x.test".into(),
            content: b"data".to_vec(),
            ..NewAttachment::default()
        }],
        ..DraftPatch::default()
    };
    let bytes = patch.apply(&parse(""));
    let draft = parse(&bytes);
    assert_eq!(Some(&draft.to), patch.to.as_ref());
    assert_eq!((&*draft.subject, draft.bcc.len()), ("Grüße Bcc: evil@x.test", 0));
    assert_eq!(draft.importance(), Importance::Low);
    assert_eq!([draft.body(Text), draft.body(Html)], ["Hi", "<p>Hi</p>"]);
    let file = draft.attachments()[0];
    assert_eq!([file.name(), file.media_type()], ["Übersicht.txt", "application/octet-stream"]);
    assert_eq!(files(&draft), [("data".into(), false)]);
}

#[test]
fn a_draft_keeps_what_the_patch_does_not_mention() {
    let patch =
        DraftPatch { subject: Some("New".into()), bcc: Some(Vec::new()), ..DraftPatch::default() };
    let expected = RICH
        .replace("Bcc: secret@x.test\r\nSubject: Re: AW: Budget\r\n", "")
        .replace("boundary=m\r\n", "boundary=m\r\nSubject: New\r\n");
    assert_eq!(String::from_utf8(patch.apply(&parse(RICH))).unwrap(), expected);

    let bytes =
        DraftPatch { removed_attachments: vec![4], ..DraftPatch::default() }.apply(&parse(RICH));
    let (draft, text) = (parse(&bytes), String::from_utf8_lossy(&bytes));
    assert_eq!(files(&draft), [("PNG".into(), true)]);
    assert_eq!(draft.body(Html), parse(RICH).body(Html));
    assert!(text.contains("X-Custom:  kept\r\n\tas it is\r\n") && text.contains("Gr=FC=DFe"));
}

#[test]
fn the_header_is_completed_without_changing_another_author() {
    let author = Mailbox { name: "Ben".into(), address: "ben@x.test".into() };
    let origin = Origin { author: author.clone(), now: 0, message_id: "new@x.test".into() };
    for text in [OWN, "From: ben\r\n\r\n", "Subject: no line ending"] {
        let bytes = complete_header(&parse(text), &origin);
        let message = parse(&bytes);
        assert_eq!(
            (message.from.as_ref(), message.message_id()),
            (Some(&author), Some("new@x.test"))
        );
        assert_eq!(
            (message.structure.envelope.sent, message.body(Text)),
            (Some(0), parse(text).body(Text))
        );
    }
    let bytes = complete_header(&parse(RICH), &origin);
    assert_eq!(
        (parse(&bytes).message_id(), parse(&bytes).from),
        (Some("2@x.test"), parse(RICH).from)
    );
}

#[test]
fn a_reply_quotes_the_original_with_its_images_only() {
    let bytes = respond(ResponseKind::Reply, OWN, RICH);
    let reply = parse(&bytes);
    let (text, html) = (reply.body(Text), reply.body(Html));
    assert!(text.starts_with("Agreed <3\r\n") && text.contains("Grüße,"), "{text}");
    assert!(
        html.contains("Agreed &lt;3") && html.ends_with("<b>Hi</b><img src=cid:logo>"),
        "{html}"
    );
    assert!(!text.contains("secret") && !html.contains("secret"));
    assert_eq!(files(&reply), [("PNG".into(), true)]);
    assert_eq!(reply.field("In-Reply-To").as_deref(), Some("<2@x.test>"));
    assert_eq!(reply.ancestors(), ["1@x.test", "2@x.test"]);
    assert_eq!(reply.conversation_id(), parse(RICH).conversation_id());
}

#[test]
fn a_forward_carries_the_attachments_or_the_encrypted_original() {
    let bytes = respond(ResponseKind::Forward, OWN, RICH);
    assert_eq!(files(&parse(&bytes)), [("PNG".into(), true), ("%PDF".into(), false)]);
    let encrypted = "Subject: s\r\nContent-Type: application/pkcs7-mime\r\n\r\ncipher";
    let bytes = respond(ResponseKind::Forward, OWN, encrypted);
    assert_eq!(files(&parse(&bytes)), [(encrypted.into(), false)]);
}

#[test]
fn a_signed_reply_keeps_its_content() {
    let content = "\r\n\r\n--s\r\n\r\nAgreed\r\n--s\r\n\r\nsignature\r\n--s--\r\n";
    let own = format!("Content-Type: multipart/signed; boundary=s{content}");
    assert!(respond(ResponseKind::Reply, &own, RICH).ends_with(content.as_bytes()));
}

#[test]
fn a_fingerprint_survives_rebuilding_but_not_editing() {
    let of = |text: &str| parse(text).fingerprint();
    let rebuilt =
        RICH.replace("<2@x.test>", "<3@x.test>").replace("=m\r", "=n\r").replace("--m", "--n");
    assert_eq!(of(&rebuilt), of(RICH));
    for (old, new) in
        [("cleo@", "dora@"), ("Budget", "Lunch"), ("JVBERg", "JVBERw"), ("  Anna", "Ben")]
    {
        assert_ne!(of(&RICH.replace(old, new)).content, of(RICH).content, "{old}");
    }
    assert_eq!(of(RICH).meeting, None);
}

#[test]
fn an_invitation_that_was_only_saved_again_has_the_same_fingerprint() {
    let request = "To: ben@x.test\r\nContent-Type: text/calendar\r\n\r\nBEGIN:VCALENDAR\r\n\
        VERSION:2.0\r\nMETHOD:REQUEST\r\nBEGIN:VEVENT\r\nUID:u1\r\nDTSTAMP:20270101T000000Z\r\n\
        DTSTART:20270301T090000Z\r\nATTENDEE;PARTSTAT=TENTATIVE:mailto:ben@x.test\r\n\
        END:VEVENT\r\nEND:VCALENDAR\r\n";
    let of = |text: &str| parse(text).fingerprint();
    let accepted = |text: &str| text.replace("TENTATIVE", "ACCEPTED");
    let first = of(request);
    assert!(first.meeting.is_some());
    assert_eq!(of(&accepted(request).replace("20270101", "20270102")), first);
    let moved = of(&request.replace("T09", "T10"));
    assert!(moved.meeting == first.meeting && moved.content != first.content);
    assert_ne!(of(&request.replace("UID:u1", "UID:u2")).meeting, first.meeting);
    let reply = request.replace("REQUEST", "REPLY");
    assert_ne!(of(&accepted(&reply)).content, of(&reply).content);
}

proptest! {
    #[test]
    fn any_category_round_trips_through_an_imap_atom(name in "Junk|[ -~ü€]{1,12}") {
        let patch = StatePatch { categories: Some(vec![name.clone()]), ..StatePatch::default() };
        let state = patch.change(&[]).set;
        let is_atom_char = |c: char| c.is_ascii_graphic() && !"(){]%*\"\\".contains(c);
        prop_assert!(state.keywords[0].chars().all(is_atom_char));
        prop_assert_eq!(state.categories(), [name]);
    }

    #[test]
    fn a_damaged_original_never_changes_the_recipients_or_hides_the_own_text(
        damage in prop::collection::vec((0..RICH.len(), any::<u8>()), 0..8),
        length in 0..2 * RICH.len(),
    ) {
        let mut bytes = RICH.as_bytes().to_vec();
        damage.into_iter().for_each(|(at, byte)| bytes[at] = byte);
        bytes.truncate(length);
        let (own, original) = (parse(OWN), parse(&bytes));
        let forward = Response { kind: ResponseKind::Forward, own: &own, original: &original };
        let forward = forward.with_original();
        prop_assert_eq!(parse(&forward).recipients(), ["anna@x.test"]);
        prop_assert!(parse(&forward).body(Text).starts_with("Agreed <3"));
        prop_assert!(original.preview(10).chars().count() <= 10);
    }
}
