use posthouse_cluster::Timestamp;
use posthouse_exchange::message::{BodyFormat, Message};
use posthouse_items::mail::follow_up::FollowUp;
use posthouse_store::{BodyHash, Flags, FolderUse};

use super::{draft::DraftEdit, render::Context, *};
use crate::{
    items::meeting_request::MeetingMessage,
    options::{BodyPreference, BodyType},
    request_line::Version,
    wbxml::{
        self,
        tags::{air_sync, base, email, email2},
    },
};

const MESSAGE: &str = "From: Anna <anna@x.test>\r\nTo: ben@x.test\r\nBcc: cleo@x.test\r\n\
    Subject: Re: Plan\r\nContent-Type: multipart/mixed; boundary=m\r\n\r\n\
    --m\r\nContent-Type: text/html\r\n\r\n<p>Hello <a href=\"http://x.test\">Ben</a></p>\r\n\
    --m\r\nContent-Type: application/pdf; name=plan.pdf\r\n\r\n%PDF\r\n\
    --m\r\nContent-Type: text/calendar\r\n\r\nBEGIN:VCALENDAR\r\n--m--\r\n";

fn context(version: Version, options: Options) -> Context {
    let (flags, received, body) = (Flags::default(), Timestamp(86_400_000), BodyHash([0; 32]));
    let item = Item { uid: 9, modseq: 1, flags, received, size: 0, body, structure: None };
    Context {
        version,
        options,
        server_id: "5:9".into(),
        item,
        follow_up: FollowUp::default(),
        is_draft: false,
        uses_keys: false,
        meeting: None,
    }
}

fn rendered(context: Context, message: &str) -> Element {
    air_sync::ApplicationData.of(context.render(message.as_bytes()))
}

fn body(bodies: &[BodyPreference], mime_support: u8, message: &str) -> Element {
    let options = Options { bodies: bodies.to_vec(), mime_support, ..Options::default() };
    rendered(context(Version::V14_1, options), message).child(base::Body).unwrap().clone()
}

fn command(data: impl IntoIterator<Item = Element>) -> Element {
    air_sync::Change.of([air_sync::ApplicationData.of(data)])
}

#[test]
fn a_message_has_its_fields_and_fetchable_attachments() {
    let data = rendered(context(Version::V14_0, Options::default()), MESSAGE);
    for (tag, text) in [
        (email::From, "\"Anna\" <anna@x.test>"),
        (email::DateReceived, "1970-01-02T00:00:00.000Z"),
        (email::ThreadTopic, "Plan"),
        (email::MessageClass, "IPM.Note"),
        (base::NativeBodyType, "2"),
    ] {
        assert_eq!(data.text_of(tag), Some(text));
    }
    assert_eq!(data.child(email2::ConversationId).unwrap().as_bytes().len(), 16);
    let reference = data.at(&[base::Attachments, base::Attachment, base::FileReference]).unwrap();
    assert_eq!(parse_file_reference(reference.as_text()), Some(("5:9", PartRef::Number(2))));
}

#[test]
fn only_a_draft_is_marked_as_a_draft_and_only_in_version_16() {
    // These are the tokens of IsDraft and Bcc in MS-ASWBXML §2.1.2.1.23, which skips 0x14.
    let (is_draft, bcc) =
        (wbxml::Tag { page: 22, token: 0x15 }, wbxml::Tag { page: 22, token: 0x16 });
    let data = |version, is_draft| {
        rendered(Context { is_draft, ..context(version, Options::default()) }, MESSAGE)
    };
    assert_eq!(data(Version::V16_1, false).text_of(is_draft), Some("0"));
    assert_eq!(data(Version::V16_1, true).text_of(is_draft), Some("1"));
    assert!(data(Version::V16_1, true).text_of(bcc).unwrap().contains("cleo@x.test"));
    assert!(!data(Version::V14_1, true).has(is_draft) && !data(Version::V14_1, true).has(bcc));
}

#[test]
fn the_body_type_follows_the_preferences_and_mime_support() {
    let [text, html, mime] =
        [BodyType::Text, BodyType::Html, BodyType::Mime].map(BodyPreference::whole);
    let small_html = BodyPreference { truncation: Some(5), all_or_none: true, ..html };
    let smime = "Content-Type: application/pkcs7-mime\r\n\r\nx";
    for (bodies, mime_support, message, expected) in [
        (vec![text, html], 0, MESSAGE, BodyType::Html),
        (vec![html, text], 0, "\r\nplain", BodyType::Text),
        (vec![small_html, text], 0, MESSAGE, BodyType::Text),
        (vec![mime, text], 0, MESSAGE, BodyType::Text),
        (vec![mime, text], 1, MESSAGE, BodyType::Text),
        (vec![text, mime], 1, smime, BodyType::Mime),
        (vec![html, mime], 2, MESSAGE, BodyType::Mime),
        (vec![mime], 0, MESSAGE, BodyType::Mime),
    ] {
        assert_eq!(
            BodyType::of(&body(&bodies, mime_support, message)),
            Some(expected),
            "{bodies:?}"
        );
    }
}

#[test]
fn truncated_text_and_its_preview_have_no_links() {
    let whole = BodyPreference::whole(BodyType::Text);
    let body =
        body(&[BodyPreference { truncation: Some(7), preview: Some(255), ..whole }], 0, MESSAGE);
    let texts = [base::Data, base::Truncated, base::EstimatedDataSize, base::Preview]
        .map(|tag| body.text_of(tag).unwrap());
    assert_eq!(texts, ["Hello B", "1", "25", "Hello Ben"]);
}

#[test]
fn mime_keeps_its_escape_sequences_on_the_wire() {
    let message = "Content-Type: text/plain; charset=iso-2022-jp\r\n\r\n\x1b$B$\"\x1b(B";
    let encoded = wbxml::encode(&body(&[BodyPreference::whole(BodyType::Mime)], 2, message));
    assert!(encoded.windows(message.len()).any(|window| window == message.as_bytes()));
}

#[test]
fn an_invitation_is_a_meeting_request_without_a_calendar_attachment() {
    let message_class = "IPM.Schedule.Meeting.Request";
    let meeting = Some(MeetingMessage { message_class, request: email::MeetingRequest.empty() });
    let data =
        rendered(Context { meeting, ..context(Version::V14_1, Options::default()) }, MESSAGE);
    assert_eq!(data.text_of(email::MessageClass), Some(message_class));
    assert!(data.has(email::MeetingRequest));
    assert_eq!(data.child(base::Attachments).unwrap().children().len(), 1);
}

#[test]
fn a_flag_change_affects_only_what_it_names() {
    let flags = |system, keywords: &[&str]| Flags {
        system,
        keywords: keywords.iter().map(|one| (*one).into()).collect(),
    };
    let before = flags(Flags::ANSWERED | Flags::FLAGGED, &["$Forwarded", "old"]);
    let names = ["Red one".to_owned(), "x".repeat(200)].map(|name| email::Category.text(name));
    for (data, after) in [
        (email::Read.flag(true), Flags { system: before.system | Flags::SEEN, ..before.clone() }),
        (email::Flag.empty(), Flags { system: Flags::ANSWERED, ..before.clone() }),
        (email::Categories.of(names), flags(before.system, &["$Forwarded", "Red_one"])),
    ] {
        assert_eq!(flags::apply(&command([data]), before.clone()), after);
    }
    let own = flags(Flags::SEEN | Flags::FLAGGED, &["Red_one"]);
    assert_eq!(
        flags::apply(&command(flags::render(&own, &FollowUp::default())), Flags::default()),
        own
    );
}

#[test]
fn a_draft_is_read_from_fields_or_from_mime() {
    let body = |kind: u8, data: &str| base::Body.of([base::Type.text(kind), base::Data.text(data)]);
    let add = base::Add.of([base::ClientId.text("c"), base::Content.opaque(&b"\0\xff"[..])]);
    let delete = base::Delete.of([base::FileReference.text("5:9:2")]);
    let fields = command([email::Cc.empty(), body(2, "<p>"), base::Attachments.of([add, delete])]);
    let DraftEdit { patch, removed, .. } = DraftEdit::parse(&fields, "5:9").unwrap();
    assert_eq!((patch.to, patch.cc), (None, Some(Vec::new())));
    assert_eq!(patch.body, Some((BodyFormat::Html, "<p>".into())));
    assert_eq!(
        (&*patch.added_attachments[0].content, removed),
        (&b"\0\xff"[..], vec![PartRef::Number(2)])
    );
    assert!(DraftEdit::parse(&fields, "5:10").is_err());
    assert_eq!(DraftEdit::parse(&command([body(4, MESSAGE)]), "").unwrap().mime.unwrap(), MESSAGE);
    assert!(draft::is_edit(Version::V16_1, &fields) && !draft::is_edit(Version::V14_1, &fields));
    assert!(!draft::is_edit(Version::V16_1, &command([email::Read.flag(true)])));
}

#[test]
fn a_text_message_is_never_stored_as_mail() {
    let add = |class: &str| air_sync::Add.of([air_sync::Class.text(class)]);
    assert!(draft::may_add(Version::V16_1, FolderUse::Drafts, &add("Email")));
    assert!(!draft::may_add(Version::V16_1, FolderUse::Drafts, &add("SMS")));
    assert!(!draft::may_add(Version::V16_1, FolderUse::Inbox, &add("Email")));
    assert!(!draft::may_add(Version::V14_1, FolderUse::Drafts, &add("Email")));
}

#[test]
fn a_follow_up_flag_comes_back_with_its_status() {
    let mut stored = Flags::default();
    for status in [2, 1, 2, 0, 1, 0] {
        stored = flags::apply(&command([email::Flag.of([email::Status.text(status)])]), stored);
        let data = air_sync::ApplicationData.of(flags::render(&stored, &FollowUp::default()));
        assert_eq!(data.child(email::Flag).unwrap().parse(email::Status).unwrap_or(0), status);
    }
}

#[test]
fn a_draft_needs_neither_the_content_nor_the_type_of_an_attachment() {
    let file = [base::DisplayName.text("b.pdf"), base::Content.opaque("%PDF")];
    let files = [base::Add.of([base::ClientId.text("empty")]), base::Add.of(file)];
    let edit = DraftEdit::parse(&command([base::Attachments.of(files)]), "").unwrap();
    let draft = edit.patch.apply(&Message::parse(b""));
    let types: Vec<_> =
        Message::parse(&draft).attachments().iter().map(|one| one.media_type()).collect();
    assert_eq!(types, ["application/pdf"]);
}

#[test]
fn reply_addresses_are_separated_by_semicolons() {
    let message = "From: a@x.test\r\nReply-To: B <b@x.test>, C <c@x.test>\r\n\r\n";
    let data = rendered(context(Version::V14_1, Options::default()), message);
    assert_eq!(data.text_of(email::ReplyTo), Some("\"B\" <b@x.test>; \"C\" <c@x.test>"));
}
