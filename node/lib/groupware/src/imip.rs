//! Builds the email that carries an iTIP message (iMIP), with a readable text and a calendar part.

mod forward;
mod rewrite;

use std::fmt::Write;

use posthouse_mime::{
    compose::{MimeWriter, TransferEncoding, format_mailbox},
    format_date,
};

pub use self::{
    forward::{build_forward, build_forward_notification},
    rewrite::replace_object,
};
use crate::{
    attachment::split_into_parts,
    calendar::Calendar,
    calendar_user,
    content_line::{Component, Property},
    date_time::TimeReader,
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
/// The maximum number of characters of the subject and of a display name.
const MAX_HEADER_CHARS: usize = 200;
/// The maximum size in bytes of an object that is also attached as a file. A second copy of an
/// event with attachments could exceed the size limit of the recipient's server.
const MAX_REPEATED_BYTES: usize = 256 << 10;
/// The MIME boundaries cannot occur in the parts, which are Base64-encoded.
const MIXED_BOUNDARY: &str = "=_posthouse_mixed";
const ALTERNATIVE_BOUNDARY: &str = "=_posthouse_alternative";

/// Marks a message that this server generated for one of its users. Such a message is signed, and
/// the calendars of local users trust it.
const SENDER_HEADER: &str = "X-Posthouse-Sender: calendar\r\n";

/// Builds the complete email. `now` and `id` become its Date and Message-ID. Times without a known
/// zone are shown in the default zone of `zones`.
pub fn build_email(outgoing: &ItipMessage, zones: &TimeZones, now: i64, id: &str) -> Vec<u8> {
    build(outgoing, zones, now, id, None, |_| {})
}

/// Builds the email like [`build_email`], but with the event's files as MIME parts, as Outlook
/// sends them. Mail programs then show them, and they are not encoded twice.
pub fn build_email_with_files(
    outgoing: &ItipMessage,
    zones: &TimeZones,
    now: i64,
    id: &str,
) -> Vec<u8> {
    let split = Calendar::parse(&outgoing.object).ok().and_then(|one| split_into_parts(&one));
    build(outgoing, zones, now, id, split, |_| {})
}

/// `split` is the result of [`split_into_parts`]. `reword` can change the readable text.
fn build(
    outgoing: &ItipMessage,
    zones: &TimeZones,
    now: i64,
    id: &str,
    split: Option<(Vec<u8>, Vec<Vec<u8>>)>,
    reword: impl FnOnce(&mut ReadableContent),
) -> Vec<u8> {
    let (object, files) = split.unzip();
    let object = object.as_deref().unwrap_or(&outgoing.object);
    let calendar = Calendar::parse(object).ok();
    let item = calendar.as_ref().and_then(|calendar| calendar.items().next());
    let display_name = |address: &String| {
        let people = item.into_iter().flat_map(|item| item.properties());
        let mut people = people.filter(|line| line.is("ATTENDEE") || line.is("ORGANIZER"));
        let line =
            people.find(|line| calendar_user::email_address(*line).as_ref() == Some(address));
        line.map(calendar_user::display_name).filter(|name| name != address)
    };
    let mailbox = |address: &String| {
        format_mailbox(&header_text(&display_name(address).unwrap_or_default()), address)
    };
    let to = match outgoing.to.len() {
        ..=MAX_LISTED_ATTENDEES => {
            outgoing.to.iter().map(mailbox).collect::<Vec<_>>().join(",\r\n ")
        }
        _ => "undisclosed-recipients:;".into(),
    };
    let mut content =
        readable_content(outgoing, item, calendar.as_ref(), zones, display_name(&outgoing.from));
    reword(&mut content);
    let mut writer = MimeWriter::new()
        .formatted_fields(SENDER_HEADER)
        .field("Date", &format_date(u64::try_from(now).unwrap_or(0)))
        .field("From", &mailbox(&outgoing.from));
    if let Some(delegate) = &outgoing.sent_by {
        writer = writer.field("Sender", &format_mailbox("", delegate));
    }
    let mut parts = body_parts(outgoing, object, &content);
    parts.extend(files.unwrap_or_default());
    writer
        .field("To", &to)
        .text_field("Subject", &header_text(&content.subject))
        .field("Message-ID", id)
        .field("MIME-Version", "1.0")
        .multipart("multipart/mixed", MIXED_BOUNDARY, parts)
}

/// `object` is the content of the calendar part. The attached copy is complete in itself.
fn body_parts(outgoing: &ItipMessage, object: &[u8], content: &ReadableContent) -> Vec<Vec<u8>> {
    let part = |content_type: &str, body: &[u8]| {
        MimeWriter::new().field("Content-Type", content_type).body(TransferEncoding::Base64, body)
    };
    let plain = part("text/plain; charset=UTF-8", content.to_plain_text().as_bytes());
    let calendar_type = format!("text/calendar; method={}; charset=UTF-8", outgoing.method.name());
    let calendar = part(&calendar_type, object);
    if outgoing.method.is_from_attendee() {
        // Return the parts of a reply unwrapped, because Outlook does not recognise a reply inside
        // `multipart/alternative`.
        return vec![plain, calendar];
    }
    let html = part("text/html; charset=UTF-8", content.to_html().as_bytes());
    let alternatives = [plain, html, calendar];
    let body =
        MimeWriter::new().multipart("multipart/alternative", ALTERNATIVE_BOUNDARY, alternatives);
    if outgoing.object.len() > MAX_REPEATED_BYTES {
        return vec![body];
    }
    vec![
        body,
        MimeWriter::new()
            .field("Content-Type", "application/ics; name=\"invite.ics\"")
            .field("Content-Disposition", "attachment; filename=\"invite.ics\"")
            .body(TransferEncoding::Base64, &outgoing.object),
    ]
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
    let summary = summary.unwrap_or_else(|| "(no title)".into());
    let partstat = item
        .and_then(|item| calendar_user::find_attendee(item, std::slice::from_ref(&outgoing.from)));
    let partstat = partstat.and_then(|line| line.parameter("PARTSTAT")).unwrap_or_default();
    let (prefix, intro) = match (outgoing.method, partstat.to_ascii_uppercase().as_str()) {
        (ItipMethod::Request, _) if outgoing.is_update => {
            ("Updated", format!("{from} has updated an event to which you are invited."))
        }
        (ItipMethod::Request, _) => ("Invitation", format!("{from} has invited you to an event.")),
        (ItipMethod::Cancel, _) => {
            ("Cancelled", format!("{from} has cancelled this event or removed you from it."))
        }
        (ItipMethod::Reply, "ACCEPTED") => {
            ("Accepted", format!("{from} has accepted the invitation."))
        }
        (ItipMethod::Reply, "DECLINED") => {
            ("Declined", format!("{from} has declined the invitation."))
        }
        (ItipMethod::Reply, "TENTATIVE") => {
            ("Tentative", format!("{from} has tentatively accepted the invitation."))
        }
        (ItipMethod::Reply, _) => ("Response", format!("{from} has responded to the invitation.")),
        (ItipMethod::Counter, _) => {
            ("New time proposed", format!("{from} has proposed a new time."))
        }
        (ItipMethod::DeclineCounter, _) => {
            ("Proposal declined", format!("{from} has declined your proposal of a new time."))
        }
    };
    let (mut when, mut others) = (String::new(), 0);
    if let (Some(item), Some(calendar)) = (item, calendar) {
        when = describe::format_schedule(item, &TimeReader::new(calendar, zones), zones);
        // The schedule of a series already covers its exceptions.
        if item.properties_named("RRULE").next().is_none() {
            others = calendar.items().count().saturating_sub(1);
        }
    }
    if others > 0 {
        let _ = write!(when, ", and {others} other date{}", if others == 1 { "" } else { "s" });
    }
    let when =
        (if outgoing.method == ItipMethod::Counter { "Proposed time" } else { "When" }, when);
    let mut rows = vec![("What", summary.clone()), when, ("Where", text("LOCATION"))];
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
    if outgoing.method.is_from_attendee() || outgoing.method == ItipMethod::Cancel {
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
    posthouse_mime::html::escape_html(&text.replace(char::is_control, ""))
}

/// Replaces control characters with spaces, so that the text cannot start a new line.
fn one_line(text: &str) -> String {
    text.chars().map(|ch| if ch.is_control() { ' ' } else { ch }).collect()
}

/// Reduces text to one line of bounded length.
fn header_text(text: &str) -> String {
    one_line(text.trim()).chars().take(MAX_HEADER_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use base64::{Engine, engine::general_purpose::STANDARD};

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
            "Date: Fri, 01 May 2026 00:00:00 +0000\r\nFrom: =?utf-8?Q?Anna_Bl=C3=BCm?= <anna@example.org>\r\n\
             To: \"Ben, Jr.\" <ben@example.org>\r\nSubject: Invitation: Tea & <b>cake</b>\r\nMessage-ID: <1@example.org>\r\n"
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
            "Anna Blüm has invited you to an event.\r\n\r\nWhat: Tea & <b>cake</b>\r\n\
             When: Monday, 4 May 2026, 09:00 (UTC)\r\n\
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
        assert!(
            parts[0].1.starts_with("Ben, Jr. has accepted the invitation.\r\n"),
            "{}",
            parts[0].1
        );
        assert_eq!(parts[1].0, "text/calendar; method=REPLY; charset=UTF-8");
        assert_eq!(parts.len(), 2);
    }

    #[test]
    fn event_text_cannot_inject_headers() {
        let mut outgoing = outgoing(ItipMethod::Cancel, "SUMMARY:x\\nBcc: all@example.org");
        let subject = render(&outgoing);
        assert!(subject.contains("Subject: Cancelled: x Bcc: all@example.org\r\n"), "{subject}");
        outgoing.to = (0..100).map(|number| format!("{number}@example.org")).collect();
        assert!(render(&outgoing).contains("To: undisclosed-recipients:;\r\n"));
        let long = format!("SUMMARY:{}", "ä".repeat(300));
        let mail = render(&self::outgoing(ItipMethod::Cancel, &long));
        let text = mail.split_once("Subject: ").unwrap().1.split_once("\r\nMessage-ID").unwrap().0;
        assert!(text.split("\r\n ").all(|word| word.len() <= 75 && word.starts_with("=?")));
    }
}
