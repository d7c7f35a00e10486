//! Builds the email that carries an iTIP message (iMIP), with a readable text and a calendar part.

use std::fmt::Write;

use base64::{Engine, engine::general_purpose::STANDARD};

use crate::{
    calendar::Calendar,
    itip::{Method, Outgoing},
    lines::{Component, Property},
    people,
    when::{Reader, written},
    words,
    zones::Zones,
};

/// The maximum number of people who are listed in the To header and in the text. Further attendees
/// are only counted.
const MAX_NAMED: usize = 50;
/// The maximum number of characters of the description in the readable text. The calendar part has
/// the full description.
const MAX_DESCRIPTION: usize = 20_000;
/// The MIME boundaries cannot occur in the parts, which are Base64-encoded.
const MIXED: &str = "=_posthouse_mixed";
const ALTERNATIVE: &str = "=_posthouse_alternative";

/// Marks a message that this server generated for one of its users. Such a message is signed, and
/// the calendars of local users trust it.
const OURS: &str = "X-Posthouse-Sender: calendar\r\n";

/// Formats the value of a Date header (RFC 5322 §3.3).
fn dated(now: i64) -> String {
    let text = written(now, false);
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
pub fn mail(outgoing: &Outgoing, zones: &Zones, now: i64, id: &str) -> Vec<u8> {
    let calendar = Calendar::parse(&outgoing.object).ok();
    let item = calendar.as_ref().and_then(|calendar| calendar.items().next());
    let named = |address: &String| {
        let people = item.into_iter().flat_map(|item| item.properties());
        let mut people = people.filter(|line| line.is("ATTENDEE") || line.is("ORGANIZER"));
        let line = people.find(|line| people::address(*line).as_ref() == Some(address));
        line.map(people::name).filter(|name| name != address)
    };
    let mailbox = |address: &String| match named(address) {
        Some(name) => format!("{} <{address}>", encoded(&name, true)),
        None => format!("<{address}>"),
    };
    let to = match outgoing.to.len() {
        ..=MAX_NAMED => outgoing.to.iter().map(mailbox).collect::<Vec<_>>().join(",\r\n "),
        _ => "undisclosed-recipients:;".into(),
    };
    let told = told(outgoing, item, calendar.as_ref(), zones, named(&outgoing.from));
    let sender = outgoing.by.as_ref().map(|by| format!("Sender: <{}>\r\n", one_line(by)));
    let sender = sender.unwrap_or_default();
    let mut mail = format!(
        "{OURS}Date: {}\r\nFrom: {}\r\n{sender}To: {to}\r\nSubject: {}\r\nMessage-ID: {}\r\nMIME-Version: 1.0\r\n\
         Content-Type: multipart/mixed; boundary=\"{MIXED}\"\r\n\r\n",
        dated(now),
        mailbox(&outgoing.from),
        encoded(&told.subject, false),
        one_line(id),
    );
    let object = format!("text/calendar; method={}; charset=UTF-8", outgoing.method.name());
    let plain = ("text/plain; charset=UTF-8", told.plain().into_bytes());
    if outgoing.method == Method::Reply {
        // Outlook does not find a reply inside `multipart/alternative`.
        part(&mut mail, MIXED, plain.0, "", &plain.1);
        part(&mut mail, MIXED, &object, "", &outgoing.object);
    } else {
        let _ = write!(
            mail,
            "--{MIXED}\r\nContent-Type: multipart/alternative; boundary=\"{ALTERNATIVE}\"\r\n\r\n"
        );
        part(&mut mail, ALTERNATIVE, plain.0, "", &plain.1);
        part(&mut mail, ALTERNATIVE, "text/html; charset=UTF-8", "", told.html().as_bytes());
        part(&mut mail, ALTERNATIVE, &object, "", &outgoing.object);
        let _ = write!(mail, "--{ALTERNATIVE}--\r\n\r\n");
        let file = "Content-Disposition: attachment; filename=\"invite.ics\"\r\n";
        part(&mut mail, MIXED, "application/ics; name=\"invite.ics\"", file, &outgoing.object);
    }
    let _ = write!(mail, "--{MIXED}--\r\n");
    mail.into_bytes()
}

fn part(mail: &mut String, boundary: &str, kind: &str, more: &str, body: &[u8]) {
    let _ = write!(
        mail,
        "--{boundary}\r\nContent-Type: {kind}\r\n{more}Content-Transfer-Encoding: base64\r\n\r\n"
    );
    // 57 octets encode to 76 characters.
    for line in body.chunks(57) {
        STANDARD.encode_string(line, mail);
        mail.push_str("\r\n");
    }
}

/// The subject and body text of the email.
struct Told {
    subject: String,
    first: String,
    rows: Vec<(&'static str, String)>,
    description: String,
}

fn told(
    outgoing: &Outgoing,
    item: Option<Component<'_>>,
    calendar: Option<&Calendar<'_>>,
    zones: &Zones,
    from: Option<String>,
) -> Told {
    let from = from.unwrap_or_else(|| outgoing.from.clone());
    let text = |name| item.and_then(|item| item.text(name)).unwrap_or_default().trim().to_owned();
    let summary = Some(text("SUMMARY")).filter(|text| !text.is_empty());
    let summary = summary.unwrap_or_else(|| "(without a title)".into());
    let answer = item.and_then(|item| people::guest(item, std::slice::from_ref(&outgoing.from)));
    let answer = answer.and_then(|line| line.parameter("PARTSTAT")).unwrap_or_default();
    let (word, first) = match (outgoing.method, answer.to_ascii_uppercase().as_str()) {
        (Method::Request, _) if outgoing.is_update => {
            ("Changed", format!("{from} has changed an event to which you are invited."))
        }
        (Method::Request, _) => ("Invitation", format!("{from} invites you.")),
        (Method::Cancel, _) => {
            ("Called off", format!("{from} has called this off, or you are no longer invited."))
        }
        (Method::Reply, "ACCEPTED") => ("Accepted", format!("{from} will come.")),
        (Method::Reply, "DECLINED") => ("Declined", format!("{from} will not come.")),
        (Method::Reply, "TENTATIVE") => ("Perhaps", format!("{from} may come.")),
        (Method::Reply, _) => ("Answer", format!("{from} has answered.")),
    };
    let (mut when, mut others) = (String::new(), 0);
    if let (Some(item), Some(calendar)) = (item, calendar) {
        when = words::when(item, &Reader::new(calendar, zones), zones);
        others = calendar.items().count().saturating_sub(1);
    }
    if others > 0 {
        let _ = write!(when, ", and {others} other date{}", if others == 1 { "" } else { "s" });
    }
    let mut rows = vec![("What", summary.clone()), ("When", when), ("Where", text("LOCATION"))];
    let mut description = String::new();
    if outgoing.method == Method::Request {
        let guests: Vec<Property<'_>> =
            item.into_iter().flat_map(|item| item.all("ATTENDEE")).collect();
        let mut names: Vec<String> =
            guests.iter().take(MAX_NAMED).map(|line| people::name(*line)).collect();
        if guests.len() > names.len() {
            names.push(format!("{} others", guests.len() - names.len()));
        }
        rows.push(("Who", words::list(&names)));
        description = text("DESCRIPTION").chars().take(MAX_DESCRIPTION).collect();
    }
    if outgoing.method == Method::Reply {
        rows.push(("Comment", text("COMMENT")));
    }
    rows.retain(|(_, value)| !value.is_empty());
    Told { subject: format!("{word}: {summary}"), first, rows, description }
}

impl Told {
    fn plain(&self) -> String {
        let mut text = format!("{}\r\n\r\n", self.first);
        for (name, value) in &self.rows {
            let _ = write!(text, "{name}: {}\r\n", one_line(value));
        }
        if !self.description.is_empty() {
            let lines = self.description.lines().map(|line| line.replace('\r', ""));
            let _ = write!(text, "\r\n{}\r\n", lines.collect::<Vec<_>>().join("\r\n"));
        }
        text
    }

    fn html(&self) -> String {
        let mut text =
            format!("<!DOCTYPE html>\r\n<html><body><p>{}</p>\r\n<table>\r\n", html(&self.first));
        for (name, value) in &self.rows {
            let _ =
                write!(text, "<tr><th align=\"left\">{name}</th><td>{}</td></tr>\r\n", html(value));
        }
        text.push_str("</table>\r\n");
        for line in self.description.lines() {
            let _ = write!(text, "{}<br>\r\n", html(line));
        }
        text + "</body></html>\r\n"
    }
}

fn html(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    text.replace('"', "&quot;").chars().filter(|letter| !letter.is_control()).collect()
}

/// Replaces control characters with spaces, so that the text cannot start a new line.
fn one_line(text: &str) -> String {
    text.chars().map(|letter| if letter.is_control() { ' ' } else { letter }).collect()
}

/// Encodes header text as encoded words (RFC 2047), unless it is short and plain. `is_valid_name`
/// is set for a display name, in which some characters are special.
fn encoded(text: &str, is_name: bool) -> String {
    let text: String = one_line(text.trim()).chars().take(200).collect();
    let is_plain = |letter: char| {
        letter.is_ascii_alphanumeric() || letter == ' ' || (!is_name && letter.is_ascii_graphic())
    };
    if text.len() <= 60 && text.chars().all(is_plain) && !text.contains("=?") {
        return text;
    }
    let mut words = vec![String::new()];
    for letter in text.chars() {
        match words.last_mut() {
            // 45 octets encode to 60 characters.
            Some(word) if word.len() + letter.len_utf8() <= 45 => word.push(letter),
            _ => words.push(letter.into()),
        }
    }
    let words = words.iter().map(|word| format!("=?UTF-8?B?{}?=", STANDARD.encode(word)));
    words.collect::<Vec<_>>().join("\r\n ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const TO: &str = "ben@example.org";

    fn outgoing(method: Method, lines: &str) -> Outgoing {
        let object = format!(
            "BEGIN:VCALENDAR\r\nMETHOD:{}\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART:20260504T090000Z\r\n{lines}\r\n\
             ORGANIZER;CN=Anna Blüm:mailto:anna@example.org\r\nATTENDEE;CN=\"Ben, Jr.\";PARTSTAT=ACCEPTED:mailto:{TO}\r\n\
             END:VEVENT\r\nEND:VCALENDAR\r\n",
            method.name()
        );
        let (from, to) = match method {
            Method::Reply => (TO.to_owned(), "anna@example.org".to_owned()),
            _ => ("anna@example.org".to_owned(), TO.to_owned()),
        };
        let object = object.into_bytes();
        Outgoing { method, is_update: false, from, by: None, to: vec![to], object }
    }

    fn written(outgoing: &Outgoing) -> String {
        let mail = mail(outgoing, &Zones::default(), 1_777_593_600, "<1@example.org>");
        let text = String::from_utf8(mail).unwrap();
        let text = text.strip_prefix(OURS).expect("it says that it is ours");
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
    fn an_invitation_is_there_for_people_and_programs() {
        let lines = "SUMMARY:Tea & <b>cake</b>\r\nDESCRIPTION:Bring\\ncups";
        let outgoing = outgoing(Method::Request, lines);
        let mail = written(&outgoing);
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
    fn an_answer_has_no_alternative() {
        let mail = written(&outgoing(Method::Reply, "SUMMARY:Tea"));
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
    fn no_text_gets_into_the_header() {
        let mut outgoing = outgoing(Method::Cancel, "SUMMARY:x\\nBcc: all@example.org");
        let subject = written(&outgoing);
        assert!(subject.contains("Subject: Called off: x Bcc: all@example.org\r\n"), "{subject}");
        outgoing.to = (0..100).map(|number| format!("{number}@example.org")).collect();
        assert!(written(&outgoing).contains("To: undisclosed-recipients:;\r\n"));
        let long = "ä".repeat(300);
        let text = encoded(&long, false);
        assert!(text.split("\r\n ").all(|word| word.len() <= 75 && word.starts_with("=?")));
    }
}
