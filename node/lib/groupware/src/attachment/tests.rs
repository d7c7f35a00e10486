use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_mime::MessageStructure;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{calendar_with_files, decode, file_name, inline_line, is_inline, restore};
use crate::{
    Calendar, TimeZones, calendar_text, imip,
    itip::{ItipMessage, ItipMethod},
};

/// Separates a series from an override.
const OVERRIDE: &str = "END:VEVENT\r\nBEGIN:VEVENT\r\nUID:1\r\nRECURRENCE-ID:20900103T090000Z\r\n";

fn series(lines: &str) -> String {
    format!(
        "BEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART:20900102T090000Z\r\n\
         RRULE:FREQ=DAILY\r\n{lines}END:VEVENT\r\nEND:VCALENDAR\r\n"
    )
}

/// Returns the name, the media type and the content of each file.
fn files(text: &[u8]) -> Vec<(String, String, Vec<u8>)> {
    let calendar = Calendar::parse(text).unwrap();
    let lines = calendar.items().flat_map(|item| item.properties()).filter(|line| is_inline(*line));
    let files = lines.map(|line| {
        let name = file_name(line).unwrap_or_default().into_owned();
        let media_type = line.parameter("FMTTYPE").unwrap_or_default().into_owned();
        (name, media_type, decode(&line.value()).unwrap())
    });
    files.collect()
}

/// Returns the stored form of an invitation that has one file.
fn received(lines: &str, content: &str) -> String {
    let message = format!(
        "Content-Type: multipart/mixed; boundary=b\r\n\r\n\
         --b\r\nContent-Type: text/calendar; method=REQUEST\r\n\r\n{}\r\n\
         --b\r\nContent-Type: application/pdf; name=\"plan.pdf\"\r\nContent-ID: <A1@x.test>\r\n\r\n\
         {content}\r\n--b--\r\n",
        series(lines)
    );
    calendar_with_files(message.as_bytes()).unwrap()
}

#[test]
fn referenced_parts_are_embedded() {
    let plan = [("plan.pdf".to_owned(), "application/pdf".to_owned(), b"plan".to_vec())];
    for uri in ["CID:A1@x.test", "cid:a1%40x.test", "CID:<A1@x.test>"] {
        assert_eq!(files(received(&format!("ATTACH:{uri}\r\n"), "plan").as_bytes()), plan, "{uri}");
    }
    for line in ["ATTACH:CID:A2@x.test\r\n", "ATTACH:https://x.test/\r\n", "URL:CID:A1@x.test\r\n"]
    {
        assert_eq!(received(line, "plan").trim(), series(line).trim());
    }
}

#[test]
fn files_beyond_the_size_limit_remain_references() {
    let text = received(&"ATTACH:CID:A1@x.test\r\n".repeat(1000), &"x".repeat(1 << 20));
    assert!(text.len() <= crate::MAX_SIZE);
    assert_eq!(text.matches("ATTACH:CID:").count(), 1000 - 14);
}

#[test]
fn files_pass_through_an_invitation_as_one_part_each() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    for media_type in
        ["image/png", "text/plain", "text/calendar", "message/rfc822", "multipart/x", "?"]
    {
        for name in ["a.txt", "Köln; \"1\", ^2: x.pdf"] {
            let length = 1 + random.next_u32() % 500;
            let content: Vec<u8> = (0..length).map(|_| random.next_u32() as u8).collect();
            let line = inline_line(name, media_type, &STANDARD.encode(&content)).to_string();
            let outgoing = ItipMessage {
                method: ItipMethod::Request,
                is_update: false,
                from: "anna@example.test".into(),
                sent_by: None,
                to: vec!["ben@example.test".into()],
                object: series(&format!("{line}{OVERRIDE}{line}")).into_bytes(),
            };
            let mail = imip::build_email_with_files(&outgoing, &TimeZones::default(), 0, "<1@x>");
            assert!(files(calendar_text(&mail).unwrap().as_bytes()).is_empty());
            let root = MessageStructure::parse(&mail).root;
            let parts: Vec<_> = root.children.iter().filter(|part| part.id.is_some()).collect();
            assert_eq!(parts.len(), 1);
            assert_eq!(parts[0].content(&mail).into_owned(), content);
            let expected = vec![(name.to_owned(), media_type.to_owned(), content); 2];
            assert_eq!(files(calendar_with_files(&mail).unwrap().as_bytes()), expected);
        }
    }
}

#[test]
fn each_component_gets_its_own_attachments_back() {
    let file = "ATTACH;ENCODING=BASE64:YQ==\r\n";
    let link = "ATTACH:https://x.test/\r\n";
    for (stored, sent, expected) in [
        (file.to_owned(), file, None),
        (format!("{file}{link}"), link, Some(format!("{link}{file}"))),
        (file.to_owned(), OVERRIDE, Some(format!("{file}{OVERRIDE}{file}"))),
        (format!("{file}{OVERRIDE}{link}"), OVERRIDE, Some(format!("{file}{OVERRIDE}{link}"))),
    ] {
        let parse = |lines: &str| Calendar::parse(series(lines).as_bytes()).unwrap().into_owned();
        let restored = restore(&parse(sent), &parse(&stored), &TimeZones::default()).unwrap();
        let restored = restored.map(|text| String::from_utf8(text).unwrap());
        assert_eq!(restored, expected.as_deref().map(series));
    }
}
