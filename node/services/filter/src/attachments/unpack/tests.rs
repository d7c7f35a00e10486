use posthouse_mime::tnef::testing::{attribute, binary, file, message, stream, text};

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
