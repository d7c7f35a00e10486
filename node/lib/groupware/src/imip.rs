//! Builds the email that carries an iTIP message (iMIP), with a readable text and a calendar part.

use std::fmt::Write;

use base64::{Engine, engine::general_purpose::STANDARD};

use crate::{
    calendar::Calendar,
    calendar_user,
    content_line::{Component, Property},
    date_time::{TimeReader, format_date_time},
    describe,
    itip::{ItipMessage, ItipMethod},
    time_zone::TimeZones,
};

/// The maximum number of people who are listed in the To header and in the text. Further attendees
/// are only counted.
const MAX_LISTED_ATTENDEES: usize = 50;
/// The maximum number of characters of the description in the readable text. The calendar part has
/// the full description.
const MAX_DESCRIPTION_CHARS: usize = 20_000;
/// The MIME boundaries cannot occur in the parts, which are Base64-encoded.
const MIXED_BOUNDARY: &str = "=_posthouse_mixed";
const ALTERNATIVE_BOUNDARY: &str = "=_posthouse_alternative";

/// Marks a message that this server generated for one of its users. Such a message is signed, and
/// the calendars of local users trust it.
const SENDER_HEADER: &str = "X-Posthouse-Sender: calendar\r\n";

/// Formats the value of a Date header (RFC 5322 §3.3).
fn format_date(now: i64) -> String {
    let text = format_date_time(now, false);
    let part = |from: usize, to: usize| text.get(from..to).unwrap_or_default();
    let months =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let month =
        part(4, 6).parse::<usize>().ok().and_then(|month| months.get(month.checked_sub(1)?));
    let (day, month, year) = (part(6, 8), month.copied().unwrap_or("Jan"), part(0, 4));
    format!("{day} {month} {year} {}:{}:{} +0000", part(9, 11), part(11, 13), part(13, 15))
}

/// Builds the complete email. `now` and `id` become its Date and Message-ID. Times without a known
/// zone are shown in the default zone of `zones`.
pub fn build_email(outgoing: &ItipMessage, zones: &TimeZones, now: i64, id: &str) -> Vec<u8> {
    let calendar = Calendar::parse(&outgoing.object).ok();
    let item = calendar.as_ref().and_then(|calendar| calendar.items().next());
    let display_name = |address: &String| {
        let people = item.into_iter().flat_map(|item| item.properties());
        let mut people = people.filter(|line| line.is("ATTENDEE") || line.is("ORGANIZER"));
        let line =
            people.find(|line| calendar_user::email_address(*line).as_ref() == Some(address));
        line.map(calendar_user::display_name).filter(|name| name != address)
    };
    let mailbox = |address: &String| match display_name(address) {
        Some(name) => format!("{} <{address}>", encode_header(&name, true)),
        None => format!("<{address}>"),
    };
    let to = match outgoing.to.len() {
        ..=MAX_LISTED_ATTENDEES => {
            outgoing.to.iter().map(mailbox).collect::<Vec<_>>().join(",\r\n ")
        }
        _ => "undisclosed-recipients:;".into(),
    };
    let content =
        readable_content(outgoing, item, calendar.as_ref(), zones, display_name(&outgoing.from));
    let sender = outgoing.sent_by.as_ref().map(|by| format!("Sender: <{}>\r\n", one_line(by)));
    let sender = sender.unwrap_or_default();
    let mut mail = format!(
        "{SENDER_HEADER}Date: {}\r\nFrom: {}\r\n{sender}To: {to}\r\nSubject: {}\r\nMessage-ID: {}\r\nMIME-Version: 1.0\r\n\
         Content-Type: multipart/mixed; boundary=\"{MIXED_BOUNDARY}\"\r\n\r\n",
        format_date(now),
        mailbox(&outgoing.from),
        encode_header(&content.subject, false),
        one_line(id),
    );
    let object = format!("text/calendar; method={}; charset=UTF-8", outgoing.method.name());
    let plain = ("text/plain; charset=UTF-8", content.to_plain_text().into_bytes());
    if outgoing.method == ItipMethod::Reply {
        // Outlook does not find a reply inside `multipart/alternative`.
        write_part(&mut mail, MIXED_BOUNDARY, plain.0, "", &plain.1);
        write_part(&mut mail, MIXED_BOUNDARY, &object, "", &outgoing.object);
    } else {
        let _ = write!(
            mail,
            "--{MIXED_BOUNDARY}\r\nContent-Type: multipart/alternative; boundary=\"{ALTERNATIVE_BOUNDARY}\"\r\n\r\n"
        );
        write_part(&mut mail, ALTERNATIVE_BOUNDARY, plain.0, "", &plain.1);
        write_part(
            &mut mail,
            ALTERNATIVE_BOUNDARY,
            "text/html; charset=UTF-8",
            "",
            content.to_html().as_bytes(),
        );
        write_part(&mut mail, ALTERNATIVE_BOUNDARY, &object, "", &outgoing.object);
        let _ = write!(mail, "--{ALTERNATIVE_BOUNDARY}--\r\n\r\n");
        let file = "Content-Disposition: attachment; filename=\"invite.ics\"\r\n";
        write_part(
            &mut mail,
            MIXED_BOUNDARY,
            "application/ics; name=\"invite.ics\"",
            file,
            &outgoing.object,
        );
    }
    let _ = write!(mail, "--{MIXED_BOUNDARY}--\r\n");
    mail.into_bytes()
}

fn write_part(
    mail: &mut String,
    boundary: &str,
    content_type: &str,
    extra_headers: &str,
    body: &[u8],
) {
    let _ = write!(
        mail,
        "--{boundary}\r\nContent-Type: {content_type}\r\n{extra_headers}Content-Transfer-Encoding: base64\r\n\r\n"
    );
    // 57 octets encode to 76 characters.
    for line in body.chunks(57) {
        STANDARD.encode_string(line, mail);
        mail.push_str("\r\n");
    }
}

/// The subject and body text of the email.
struct ReadableContent {
    subject: String,
    intro: String,
    rows: Vec<(&'static str, String)>,
    description: String,
}

fn readable_content(
    outgoing: &ItipMessage,
    item: Option<Component<'_>>,
    calendar: Option<&Calendar<'_>>,
    zones: &TimeZones,
    from: Option<String>,
) -> ReadableContent {
    let from = from.unwrap_or_else(|| outgoing.from.clone());
    let text = |name| item.and_then(|item| item.text(name)).unwrap_or_default().trim().to_owned();
    let summary = Some(text("SUMMARY")).filter(|text| !text.is_empty());
    let summary = summary.unwrap_or_else(|| "(without a title)".into());
    let partstat = item
        .and_then(|item| calendar_user::find_attendee(item, std::slice::from_ref(&outgoing.from)));
    let partstat = partstat.and_then(|line| line.parameter("PARTSTAT")).unwrap_or_default();
    let (prefix, intro) = match (outgoing.method, partstat.to_ascii_uppercase().as_str()) {
        (ItipMethod::Request, _) if outgoing.is_update => {
            ("Changed", format!("{from} has changed an event to which you are invited."))
        }
        (ItipMethod::Request, _) => ("Invitation", format!("{from} invites you.")),
        (ItipMethod::Cancel, _) => {
            ("Called off", format!("{from} has called this off, or you are no longer invited."))
        }
        (ItipMethod::Reply, "ACCEPTED") => ("Accepted", format!("{from} will come.")),
        (ItipMethod::Reply, "DECLINED") => ("Declined", format!("{from} will not come.")),
        (ItipMethod::Reply, "TENTATIVE") => ("Perhaps", format!("{from} may come.")),
        (ItipMethod::Reply, _) => ("Answer", format!("{from} has answered.")),
    };
    let (mut when, mut others) = (String::new(), 0);
    if let (Some(item), Some(calendar)) = (item, calendar) {
        when = describe::format_schedule(item, &TimeReader::new(calendar, zones), zones);
        others = calendar.items().count().saturating_sub(1);
    }
    if others > 0 {
        let _ = write!(when, ", and {others} other date{}", if others == 1 { "" } else { "s" });
    }
    let mut rows = vec![("What", summary.clone()), ("When", when), ("Where", text("LOCATION"))];
    let mut description = String::new();
    if outgoing.method == ItipMethod::Request {
        let attendees: Vec<Property<'_>> =
            item.into_iter().flat_map(|item| item.properties_named("ATTENDEE")).collect();
        let mut names: Vec<String> = attendees
            .iter()
            .take(MAX_LISTED_ATTENDEES)
            .map(|line| calendar_user::display_name(*line))
            .collect();
        if attendees.len() > names.len() {
            names.push(format!("{} others", attendees.len() - names.len()));
        }
        rows.push(("Who", describe::format_list(&names)));
        description = text("DESCRIPTION").chars().take(MAX_DESCRIPTION_CHARS).collect();
    }
    if outgoing.method == ItipMethod::Reply {
        rows.push(("Comment", text("COMMENT")));
    }
    rows.retain(|(_, value)| !value.is_empty());
    ReadableContent { subject: format!("{prefix}: {summary}"), intro, rows, description }
}

impl ReadableContent {
    fn to_plain_text(&self) -> String {
        let mut text = format!("{}\r\n\r\n", self.intro);
        for (name, value) in &self.rows {
            let _ = write!(text, "{name}: {}\r\n", one_line(value));
        }
        if !self.description.is_empty() {
            let lines = self.description.lines().map(|line| line.replace('\r', ""));
            let _ = write!(text, "\r\n{}\r\n", lines.collect::<Vec<_>>().join("\r\n"));
        }
        text
    }

    fn to_html(&self) -> String {
        let mut text = format!(
            "<!DOCTYPE html>\r\n<html><body><p>{}</p>\r\n<table>\r\n",
            escape_html(&self.intro)
        );
        for (name, value) in &self.rows {
            let _ = write!(
                text,
                "<tr><th align=\"left\">{name}</th><td>{}</td></tr>\r\n",
                escape_html(value)
            );
        }
        text.push_str("</table>\r\n");
        for line in self.description.lines() {
            let _ = write!(text, "{}<br>\r\n", escape_html(line));
        }
        text + "</body></html>\r\n"
    }
}

fn escape_html(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    text.replace('"', "&quot;").chars().filter(|ch| !ch.is_control()).collect()
}

/// Replaces control characters with spaces, so that the text cannot start a new line.
fn one_line(text: &str) -> String {
    text.chars().map(|ch| if ch.is_control() { ' ' } else { ch }).collect()
}

/// Encodes header text as encoded words (RFC 2047), unless it is short and plain. `is_valid_name`
/// is set for a display name, in which some characters are special.
fn encode_header(text: &str, is_name: bool) -> String {
    let text: String = one_line(text.trim()).chars().take(200).collect();
    let is_plain =
        |ch: char| ch.is_ascii_alphanumeric() || ch == ' ' || (!is_name && ch.is_ascii_graphic());
    if text.len() <= 60 && text.chars().all(is_plain) && !text.contains("=?") {
        return text;
    }
    let mut words = vec![String::new()];
    for ch in text.chars() {
        match words.last_mut() {
            // 45 octets encode to 60 characters.
            Some(word) if word.len() + ch.len_utf8() <= 45 => word.push(ch),
            _ => words.push(ch.into()),
        }
    }
    let words = words.iter().map(|word| format!("=?UTF-8?B?{}?=", STANDARD.encode(word)));
    words.collect::<Vec<_>>().join("\r\n ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const TO: &str = "ben@example.org";

    fn outgoing(method: ItipMethod, lines: &str) -> ItipMessage {
        let object = format!(
            "BEGIN:VCALENDAR\r\nMETHOD:{}\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART:20260504T090000Z\r\n{lines}\r\n\
             ORGANIZER;CN=Anna Blüm:mailto:anna@example.org\r\nATTENDEE;CN=\"Ben, Jr.\";PARTSTAT=ACCEPTED:mailto:{TO}\r\n\
             END:VEVENT\r\nEND:VCALENDAR\r\n",
            method.name()
        );
        let (from, to) = match method {
            ItipMethod::Reply => (TO.to_owned(), "anna@example.org".to_owned()),
            _ => ("anna@example.org".to_owned(), TO.to_owned()),
        };
        let object = object.into_bytes();
        ItipMessage { method, is_update: false, from, sent_by: None, to: vec![to], object }
    }

    fn render(outgoing: &ItipMessage) -> String {
        let mail = build_email(outgoing, &TimeZones::default(), 1_777_593_600, "<1@example.org>");
        let text = String::from_utf8(mail).unwrap();
        let text = text.strip_prefix(SENDER_HEADER).expect("it says that it is ours");
        text.to_owned()
    }

    /// Returns the content type and the decoded body of each part.
    fn parts(mail: &str) -> Vec<(String, String)> {
        let part = |part: &str| {
            let (head, body) = part.split_once("\r\n\r\n")?;
            let kind = head.lines().find_map(|line| line.strip_prefix("Content-Type: "))?;
            let body: String = body.lines().take_while(|line| !line.starts_with("--")).collect();
            let body = STANDARD.decode(body).ok()?;
            Some((kind.to_owned(), String::from_utf8(body).unwrap()))
        };
        mail.split("\r\n--").filter_map(part).filter(|(_, text)| !text.is_empty()).collect()
    }

    #[test]
    fn request_has_text_html_and_calendar_parts() {
        let lines = "SUMMARY:Tea & <b>cake</b>\r\nDESCRIPTION:Bring\\ncups";
        let outgoing = outgoing(ItipMethod::Request, lines);
        let mail = render(&outgoing);
        assert!(mail.starts_with(
            "Date: 01 May 2026 00:00:00 +0000\r\nFrom: =?UTF-8?B?QW5uYSBCbMO8bQ==?= <anna@example.org>\r\n\
             To: =?UTF-8?B?QmVuLCBKci4=?= <ben@example.org>\r\nSubject: Invitation: Tea & <b>cake</b>\r\nMessage-ID: <1@example.org>\r\n"
        ), "{mail}");
        assert!(
            mail.lines().all(|line| line.len() <= 78) && !mail.replace("\r\n", "").contains('\n')
        );
        let parts = parts(&mail);
        let kinds: Vec<&str> = parts.iter().map(|(kind, _)| &**kind).collect();
        assert_eq!(
            kinds,
            [
                "text/plain; charset=UTF-8",
                "text/html; charset=UTF-8",
                "text/calendar; method=REQUEST; charset=UTF-8",
                "application/ics; name=\"invite.ics\"",
            ]
        );
        assert_eq!(
            parts[0].1,
            "Anna Blüm invites you.\r\n\r\nWhat: Tea & <b>cake</b>\r\nWhen: Monday, 4 May 2026, 09:00 (UTC)\r\n\
             Who: Ben, Jr.\r\n\r\nBring\r\ncups\r\n"
        );
        assert!(
            parts[1].1.contains("Tea &amp; &lt;b&gt;cake&lt;/b&gt;") && !parts[1].1.contains("<b>")
        );
        assert_eq!(parts[2].1.as_bytes(), outgoing.object);
        assert_eq!(parts[3].1.as_bytes(), outgoing.object);
    }

    #[test]
    fn reply_is_not_multipart_alternative() {
        let mail = render(&outgoing(ItipMethod::Reply, "SUMMARY:Tea"));
        assert!(
            mail.contains("Subject: Accepted: Tea\r\n") && !mail.contains("alternative"),
            "{mail}"
        );
        let parts = parts(&mail);
        assert!(parts[0].1.starts_with("Ben, Jr. will come.\r\n"), "{}", parts[0].1);
        assert_eq!(parts[1].0, "text/calendar; method=REPLY; charset=UTF-8");
        assert_eq!(parts.len(), 2);
    }

    #[test]
    fn event_text_cannot_inject_headers() {
        let mut outgoing = outgoing(ItipMethod::Cancel, "SUMMARY:x\\nBcc: all@example.org");
        let subject = render(&outgoing);
        assert!(subject.contains("Subject: Called off: x Bcc: all@example.org\r\n"), "{subject}");
        outgoing.to = (0..100).map(|number| format!("{number}@example.org")).collect();
        assert!(render(&outgoing).contains("To: undisclosed-recipients:;\r\n"));
        let long = "ä".repeat(300);
        let text = encode_header(&long, false);
        assert!(text.split("\r\n ").all(|word| word.len() <= 75 && word.starts_with("=?")));
    }
}
