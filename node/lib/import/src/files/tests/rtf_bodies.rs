//! RTF bodies in messages that have the layout which readpst 0.6.76 writes.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_mime::{BodyPart, MessageStructure};

use crate::files::{content_hash, pst};

const RTF: &str = r"{\rtf1\ansi Gr\'fc\'dfe\par Anna}";
const TEXT: &str = "Content-Type: text/plain; charset=\"utf-8\"\n\n";

fn multipart(number: u32, parts: &[&str]) -> String {
    let boundary = format!("--boundary-LibPST-iamunique-{number}_-_-");
    let parts: Vec<_> = parts.iter().map(|part| format!("\n--{boundary}\n{part}")).collect();
    format!(
        "Subject: x\nMIME-Version: 1.0\nContent-Type: multipart/mixed;\n\tboundary=\"{boundary}\"\n\n{}\n--{boundary}--\n\n",
        parts.concat()
    )
}

fn attachment(media_type: &str, name: &str, content: &str) -> String {
    format!(
        "Content-Type: {media_type}\nContent-Transfer-Encoding: base64\nContent-Disposition: attachment; \n        \
         filename*=utf-8''{name};\n        filename=\"{name}\"\n\n{}\n\n",
        STANDARD.encode(content)
    )
}

fn rtf_body(rtf: &str) -> String {
    attachment("application/rtf", "rtf-body.rtf", rtf)
}

/// Returns the subtype and the decoded content of each leaf part.
fn leaves(message: &[u8], part: &BodyPart) -> Vec<String> {
    match &part.message {
        Some(attached) => leaves(message, &attached.root),
        None if part.children.is_empty() => {
            vec![format!("{}: {}", part.subtype, part.text(message))]
        }
        None => part.children.iter().flat_map(|part| leaves(message, part)).collect(),
    }
}

/// Imports `written` and checks that its key is the hash of `without_rtf`, the output of `readpst -b`.
fn import(written: &str, without_rtf: &str) -> Vec<String> {
    let (key, _, message) = pst::message(written.as_bytes());
    assert_eq!(key, content_hash(&pst::message(without_rtf.as_bytes()).2), "{written}");
    leaves(&message, &MessageStructure::parse(&message).root)
}

#[test]
fn an_rtf_only_body_is_converted_and_kept() {
    let (rtf, note) = (rtf_body(RTF), attachment("text/plain", "note.txt", "note"));
    let expected = ["plain: Grüße\r\nAnna", &format!("rtf: {RTF}"), "plain: note"];
    assert_eq!(import(&multipart(7, &[&rtf, &note]), &multipart(8, &[&note])), expected);
    assert_eq!(import(&multipart(7, &[&rtf]), &multipart(8, &[])), expected[..2]);

    let blank = format!("{TEXT} \n");
    let parts = import(&multipart(7, &[&blank, &rtf]), &multipart(8, &[&blank]));
    assert_eq!(parts[1..], expected[..2]);

    let html = rtf_body(r"{\rtf1\fromhtml1{\*\htmltag64 <p>}Hello}");
    assert_eq!(import(&multipart(7, &[&html]), &multipart(8, &[]))[0], "html: <p>Hello");
}

#[test]
fn an_rtf_copy_of_another_body_is_dropped() {
    let (text, document) =
        (format!("{TEXT}Hello"), attachment("application/rtf", "letter.rtf", RTF));
    let without_rtf = multipart(8, &[&text, &document]);
    let parts = import(&multipart(7, &[&text, &rtf_body(RTF), &document]), &without_rtf);
    assert_eq!(parts, ["plain: Hello", &format!("rtf: {RTF}")]);
}

#[test]
fn the_rtf_body_of_an_attached_message_is_converted() {
    let attached =
        |parts: &[&str]| format!("Content-Type: message/rfc822\n\n{}", multipart(9, parts));
    let (text, rtf) = (format!("{TEXT}Hello"), rtf_body(RTF));
    let written = multipart(7, &[&text, &rtf, &attached(&[&rtf])]);
    let parts = import(&written, &multipart(8, &[&text, &attached(&[])]));
    assert_eq!(parts, ["plain: Hello", "plain: Grüße\r\nAnna", &format!("rtf: {RTF}")]);
}
