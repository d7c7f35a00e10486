use posthouse_mime::tnef::testing::{
    attribute, binary, file, integer, item, message, object, object_data, recipients, stream, text,
};

use posthouse_mime::{Header, decode_words};

use super::*;
use crate::{
    attachments::{AttachmentKind, inspect, inspect_all},
    fuzz,
};

const BOTH: Unpacker = Unpacker { tnef: true, uuencode: true };
const BEFORE: &str = "Content-Type: multipart/mixed; boundary=b\r\n\r\npreamble\r\n--b \r\n\r\n";
const AFTER: &str = "\r\n--b\r\nContent-Type: a/b; name=other\r\n\r\nx \r\n--b--\r\nepilogue";
const UUENCODED: &str = "begin 644 a.txt\r\n#86)C\r\n`\r\nend\r\n";

fn winmail(attributes: &[Vec<u8>]) -> String {
    let writer = MimeWriter::new().field("Content-Type", "application/ms-tnef; name=winmail.dat");
    String::from_utf8(writer.body(TransferEncoding::Base64, &stream(attributes))).unwrap()
}

fn mail(body: &str, attributes: &[Vec<u8>]) -> String {
    format!("{BEFORE}{body}\r\n--b\r\n{}{AFTER}", winmail(attributes))
}

fn unpack(message: &str) -> Option<String> {
    BOTH.unpack(message.as_bytes()).map(|unpacked| String::from_utf8(unpacked.message).unwrap())
}

/// Unpacks a message, and lists its parts as `name=text`, or with their subtype if they have no name.
fn parts(message: &str) -> Vec<String> {
    let message = unpack(message).unwrap();
    let (structure, mut leaves) = (MessageStructure::parse(message.as_bytes()), Vec::new());
    collect_leaves(&structure.root, &mut leaves).unwrap();
    let describe = |part: &BodyPart| match part.file_name().unwrap_or(part.subtype.clone()) {
        name if name == "winmail.dat" || name == "other" => name,
        name => format!("{name}={}", part.text(message.as_bytes()).trim()),
    };
    leaves.into_iter().map(describe).collect()
}

#[test]
fn files_replace_winmail_dat_and_all_other_parts_stay_byte_identical() {
    let original = mail("Hello", &[file("Übersicht 2026.txt", b"one", &[]), file("", b"2", &[])]);
    let expected = ["plain=Hello", "Übersicht 2026.txt=one", "FILE~1.DAT=2", "other"];
    assert_eq!(parts(&original), expected);
    let unpacked = unpack(&original).unwrap();
    assert!(
        unpacked.starts_with(&format!("{BEFORE}Hello\r\n--b\r\n")) && unpacked.ends_with(AFTER)
    );
    assert!(Unpacker { tnef: false, ..BOTH }.unpack(original.as_bytes()).is_none());
}

#[test]
fn message_without_text_gains_the_body_with_its_images() {
    let html = message(&[binary(0x1013, b"<img src=\"cid:1@x\">\xfc")]);
    let files = [file("a.txt", b"a", &[]), file("logo.png", b"png", &[text(0x3712, "1@x")])];
    let original = format!("Subject: s\r\n{}", winmail(&[html, files.concat()]));
    assert_eq!(parts(&original), ["html=<img src=\"cid:1@x\">ü", "logo.png=png", "a.txt=a"]);
    let unpacked = unpack(&original).unwrap();
    assert!(
        unpacked.starts_with("Subject: s\r\nMIME-Version: 1.0\r\nContent-Type: multipart/mixed")
    );
    assert!(unpacked.contains("multipart/related") && unpacked.contains("Content-ID: <1@x>"));
    let plain = mail(" ", &[message(&[text(0x1000, "Grüße")])]);
    assert_eq!(parts(&plain), ["plain=", "plain=Grüße", "other"]);
}

#[test]
fn winmail_dat_is_kept_if_anything_in_it_is_not_converted() {
    for (other, is_kept) in [
        (message(&[text(0x1000, "Hello,\r\nAnna")]), false),
        (message(&[text(0x1000, "Another text")]), true),
        (message(&[binary(0x1013, b"<b>Hello, Anna</b>")]), true),
        (message(&[binary(0x1009, b"unreadable rich text")]), true),
        (message(&[text(0x001a, "IPM.Schedule.Meeting.Request")]), true),
        (attribute(0x0006_9002, b"an attachment without content"), true),
        (b"truncated".to_vec(), true),
    ] {
        let attributes = [file("a.txt", b"a", &[]), other];
        let original = mail("Hello, Anna", &attributes);
        assert_eq!(parts(&original)[1], "a.txt=a");
        assert_eq!(unpack(&original).unwrap().contains(&winmail(&attributes)), is_kept);
    }
}

#[test]
fn signed_encrypted_and_attached_messages_are_not_changed() {
    let one = || file("a.txt", b"a", &[]);
    let plain = mail("Hello", &[one()]);
    for original in [
        plain.replace("multipart/mixed", "multipart/signed"),
        plain.replace("multipart/mixed", "multipart/encrypted"),
        plain.replace("a/b", "application/pkcs7-mime"),
        plain.replace("Hello", "-----BEGIN PGP SIGNED MESSAGE-----"),
        mail("", &[message(&[text(0x001a, "IPM.Note.SMIME.MultipartSigned")]), one()]),
        mail("", &[message(&[text(0x1000, "-----BEGIN PGP MESSAGE-----")]), one()]),
        format!("Content-Type: message/rfc822\r\n\r\n{plain}"),
        format!("\r\n-----BEGIN PGP SIGNED MESSAGE-----\r\n{UUENCODED}"),
    ] {
        assert_eq!(unpack(&original), None, "{original}");
    }
}

#[test]
fn attachment_policy_sees_the_names_and_types_that_are_unpacked() {
    let disguised = [
        file("invoice.docm", b"a", &[]),
        file("notes", b"a", &[text(0x370e, "application/hta")]),
        file("=?utf-8?q?a=2Eexe?=", b"a", &[]),
    ];
    let original = mail("Hello", &disguised);
    let kinds = |message: &str| -> Vec<_> {
        inspect(message.as_bytes()).into_iter().map(|file| file.kind).collect()
    };
    assert_eq!(kinds(&original), [AttachmentKind::Macros, AttachmentKind::Executable]);
    assert_eq!(kinds(&unpack(&original).unwrap()), kinds(&original));
    let listed = inspect_all(original.as_bytes());
    assert_eq!(listed[0].file_names, ["invoice.docm", "file~1.dat"]);
    assert_eq!(listed[1].media_types, ["application/hta"]);
}

/// Returns the parts that replace `winmail.dat` in an unpacked [`mail`].
fn new_parts(unpacked: &str) -> Vec<BodyPart> {
    MessageStructure::parse(unpacked.as_bytes()).root.children.remove(1).children
}

#[test]
fn embedded_message_becomes_an_attached_message() {
    let properties = [
        text(0x0037, "Re: Grüße 1/2"),
        text(0x0042, "Müller, Anna"),
        text(0x0065, "anna@x.test"),
        text(0x1000, "See the offer."),
    ];
    let to = recipients(&[(1, "Ben", "ben@x.test"), (1, "Carla", "/O=X/CN=CARLA")]);
    let embedded = item("x", &[message(&properties), to, file("offer.pdf", b"%PDF-1.4", &[])]);
    let original = mail("Hello", &[embedded]);
    assert_eq!(parts(&original).len(), 3, "winmail.dat is removed");
    let unpacked = unpack(&original).unwrap();
    let [part] = new_parts(&unpacked).try_into().unwrap();
    assert_eq!(part.file_name().unwrap(), "Re_ Grüße 1_2.eml");
    let MessageStructure { envelope, root } = *part.message.unwrap();
    assert_eq!(decode_words(&envelope.subject.unwrap()), "Re: Grüße 1/2");
    let [from] = envelope.from.try_into().unwrap();
    assert_eq!(decode_words(&from.name.unwrap()), "Müller, Anna");
    assert_eq!(from.mailbox.unwrap(), "anna");
    assert!(unpacked.contains("To: Ben <ben@x.test>, Carla:;\r\n"), "{unpacked}");
    let texts: Vec<_> = root.children.iter().map(|part| part.text(unpacked.as_bytes())).collect();
    assert_eq!(texts, ["See the offer.", "%PDF-1.4"]);
}

#[test]
fn embedded_message_keeps_its_received_header_but_not_the_old_structure() {
    let header = "Microsoft Mail Internet Headers Version 2.0\r\nReceived: from a\r\n\tby b\r\n\
                  Subject: Original\r\n--b: x\r\nContent-Type: application/hta\r\n\r\n--b--\r\n";
    let properties = [text(0x007d, header), text(0x0037, "Edited"), text(0x1000, "Text")];
    let unpacked = unpack(&mail("Hello", &[item("x", &[message(&properties)])])).unwrap();
    let [part] = new_parts(&unpacked).try_into().unwrap();
    let content = part.content(unpacked.as_bytes());
    let names: Vec<_> = Header::parse(&content).fields().map(|field| field.name).collect();
    assert_eq!(names, ["Received", "Subject", "MIME-Version", "Content-Type"]);
    assert_eq!(part.message.unwrap().root.children[0].text(unpacked.as_bytes()), "Text");
}

#[test]
fn winmail_dat_is_kept_if_an_embedded_item_is_not_fully_converted() {
    let class = |name| message(&[text(0x001a, name)]);
    let one = || file("a.txt", b"a", &[]);
    let nested = |levels| (0..levels).fold(one(), |inner, _| item("x", &[inner]));
    for (embedded, messages, is_kept) in [
        (item("empty", &[]), 1, false),
        (nested(3), 3, false),
        (nested(4), 3, true),
        (item("contact", &[class("IPM.Contact")]), 0, true),
        (item("meeting", &[class("IPM.Appointment"), one()]), 1, true),
        (item("signed", &[class("IPM.Note.SMIME"), one()]), 0, true),
        (item("private", &[message(&[integer(0x0036, 2)])]), 1, true),
        (item("full", &vec![one(); MAX_FILES]), 0, true),
        (object("picture", &[object_data(b"data")]), 0, true),
    ] {
        let unpacked = unpack(&mail("Hello", &[one(), embedded])).unwrap();
        let found = (unpacked.matches("message/rfc822").count(), unpacked.contains("winmail.dat"));
        assert_eq!(found, (messages, is_kept), "{unpacked}");
    }
}

#[test]
fn undeclared_type_is_taken_from_the_name_or_the_content() {
    let word = "application/vnd.openxmlformats-officedocument.wordprocessingml.document";
    let unknown = "application/octet-stream";
    for (name, content, declared, expected) in [
        ("a.PDF", &b"x"[..], "", "application/pdf"),
        ("a.jpg", b"x", unknown, "image/jpeg"),
        ("a.docx", b"x", "", word),
        ("scan", b"%PDF-1.4", "", "application/pdf"),
        ("a.dat", b"\xff\xd8\xff\xe0", "", "image/jpeg"),
        ("a.txt", b"x", "text/csv", "text/csv"),
        ("a.eml", b"x", "", unknown),
        // The guessed type would make the file an executable after the policy has passed it.
        ("a.sh", b"x", "", unknown),
    ] {
        let original = mail("Hello", &[file(name, content, &[text(0x370e, declared)])]);
        let [part] = new_parts(&unpack(&original).unwrap()).try_into().unwrap();
        assert_eq!(format!("{}/{}", part.kind, part.subtype), expected, "{name}");
        let seen = inspect_all(original.as_bytes()).remove(0).media_types;
        assert!(expected == unknown || seen.contains(&expected.to_owned()), "{name}: {seen:?}");
    }
}

#[test]
fn tnef_is_recognised_under_any_name_and_type() {
    let packed = stream(&[file("a.txt", b"a", &[])]);
    let quoted: String = packed.iter().skip(4).map(|byte| format!("={byte:02X}=\r\n")).collect();
    let quoted = format!("Content-Transfer-Encoding: quoted-printable\r\n\r\nx=9F>\"{quoted}");
    let base64 = MimeWriter::new().body(TransferEncoding::Base64, &packed);
    let base64 = String::from_utf8(base64).unwrap();
    for (media_type, body) in [
        ("application/octet-stream; name=ATT00001.dat", &base64),
        ("application/octet-stream", &quoted),
        ("text/plain; name=noname", &base64),
    ] {
        let original =
            format!("{BEFORE}Hello\r\n--b\r\nContent-Type: {media_type}\r\n{body}{AFTER}");
        assert!(Unpacker { uuencode: false, ..BOTH }.may_apply(original.as_bytes()), "{original}");
        assert_eq!(parts(&original), ["plain=Hello", "a.txt=a", "other"]);
    }
    let other = format!("{BEFORE}Hello\r\n--b\r\nContent-Type: a/b; name=ATT1.dat\r\n\r\nx{AFTER}");
    assert_eq!(unpack(&other), None);
}

#[test]
fn intact_uuencoded_files_move_out_of_the_text() {
    let damaged = "begin 644 b.txt\r\nM86)C\r\nend";
    let original = format!("Subject: s\r\n\r\nHello\r\n{UUENCODED}{damaged}\r\n");
    assert_eq!(parts(&original), [&format!("plain=Hello\r\n{damaged}"), "a.txt=abc"]);
    assert!(Unpacker { uuencode: false, ..BOTH }.unpack(original.as_bytes()).is_none());
    let ambiguous = format!("Content-Type: text/plain\r\nContent-Type: a/b\r\n\r\n{UUENCODED}");
    assert_eq!(unpack(&ambiguous), None);
}

#[test]
fn removing_a_uuencoded_file_cannot_form_or_extend_another() {
    for before in ["begin 644 b.exe\r\n", "begin 644 b\r\n!30``\r\n"] {
        let original = format!("Subject: s\r\n\r\n{before}{UUENCODED}#86)C\r\n`\r\nend\r\n");
        assert_eq!(unpack(&original), None, "{original}");
    }
}

#[test]
fn unpacking_holds_its_invariants_on_mutated_input() {
    for seed in fuzz::packed_files() {
        assert!(fuzz::unpack(&seed));
        fuzz::mutated(&seed, 2_000).for_each(|data| _ = fuzz::unpack(&data));
    }
}
