//! The invariants of adding a disclaimer, for the fuzzer and the property tests.

use posthouse_directory::Person;
use posthouse_mime::{BodyPart, MessageStructure};

use super::{RenderedDisclaimer, SenderFields, html_template, splice::declare_utf8, validate_html};

/// Seed messages for [`disclaimer`].
pub const MESSAGES: &[&[u8]] = &[
    b"Content-Type: text/plain; charset=latin1; format=flowed\r\n\r\nGr\xfc\xdfe\r\n\r\nBen wrote:\r\n> x\r\n",
    b"Content-Type: multipart/mixed; boundary=m\r\n\r\n--m\r\nContent-Type: multipart/alternative; boundary=a\r\n\r\n\
      --a\r\nContent-Transfer-Encoding: base64\r\n\r\naGk=\r\n--a\r\nContent-Type: text/html\r\n\
      Content-Transfer-Encoding: quoted-printable\r\n\r\n<body>{name}<hr>From: x<blockquote type=3Dcite>y</body>\r\n\
      --a--\r\n--m\r\nContent-Type: message/rfc822\r\n\r\nSubject: x\r\n\r\ntext\r\n--m--\r\n",
    b"Content-Type: multipart/mixed; boundary=m\r\n\r\n--m\r\nContent-Type: text/html\r\n\r\n\
      <tr><td>Fax:</td><td><b>{fax}<br></b></td></tr>\r\n--m\r\nContent-Type: a/b; name=c\r\n\r\nx\r\n\
      --m\r\nContent-Type: text/html; charset=iso-2022-jp\r\n\r\n<meta charset=x>\x1b$B<B\x1b(B<p>\r\n--m--\r\n",
];

/// Adds a disclaimer to arbitrary input. The structure must stay the same, only text parts may
/// change, and those must keep their text.
pub fn disclaimer(data: &[u8]) {
    let template = String::from_utf8_lossy(data);
    let _ = validate_html(&template);
    html_template::fill(&SenderFields::new("", "a@x.test", &Person::default()), &template);
    let rendered = RenderedDisclaimer { text: "Köln 4711".into(), html: "Köln 4711".into() };
    let Ok(changed) = rendered.add_to(data) else { return };
    let (old, new) = (MessageStructure::parse(data), MessageStructure::parse(&changed));
    assert!(compare((data, &old.root), (&changed, &new.root)) > 0, "no part has the disclaimer");
}

fn slice(message: &[u8], start: u32, end: u32) -> &[u8] {
    message.get(start as usize..end as usize).unwrap_or_default()
}

/// Compares the two versions of a part, and returns the number of changed leaves.
fn compare((before, old): (&[u8], &BodyPart), (after, new): (&[u8], &BodyPart)) -> usize {
    if slice(before, old.header, old.end) == slice(after, new.header, new.end) {
        return 0;
    }
    assert_eq!((&old.kind, &old.subtype), (&new.kind, &new.subtype));
    assert_eq!(old.children.len(), new.children.len());
    if old.children.is_empty() {
        assert!(old.kind == "text" && old.file_name().is_none());
        let (old_text, new_text, added) = match old.subtype.as_str() {
            "html" => {
                let text = |bytes: &[u8]| bytes.iter().copied().map(char::from).collect::<String>();
                let added = "<div style=\"margin:1em 0\">K&#246;ln 4711</div>";
                match old.content(before).iter().any(|byte| matches!(byte, 0 | 0x1b)) {
                    true => (declare_utf8(&old.text(before)), new.text(after), added),
                    false => (text(&old.content(before)), text(&new.content(after)), added),
                }
            }
            _ => (old.text(before), new.text(after), "Köln 4711"),
        };
        let visible = |text: &str| text.replace(added, "").replace(['\r', '\n'], "");
        assert!(new_text.contains(added));
        assert_eq!(visible(&old_text), visible(&new_text));
        return 1;
    }
    // The header, the delimiters, the preamble and the epilogue lie between the children.
    let gaps = |message, part: &BodyPart| -> Vec<Vec<u8>> {
        let starts = [part.header].into_iter().chain(part.children.iter().map(|child| child.end));
        let ends = part.children.iter().map(|child| child.header).chain([part.end]);
        starts
            .zip(ends)
            .map(|(start, end)| slice(message, start, end).trim_ascii().into())
            .collect()
    };
    assert_eq!(gaps(before, old), gaps(after, new));
    let pairs = old.children.iter().zip(&new.children);
    pairs.map(|(old, new)| compare((before, old), (after, new))).sum()
}

#[cfg(test)]
#[test]
fn mutated_messages_keep_their_other_parts() {
    let mutated = MESSAGES.iter().flat_map(|seed| posthouse_filter::fuzz::mutated(seed, 5_000));
    mutated.for_each(|data| disclaimer(&data));
}
