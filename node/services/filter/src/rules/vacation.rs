//! Automatic replies (RFC 5230 and RFC 3834): who receives one, and how it is composed.

use posthouse_mime::{
    Header,
    compose::{MimeWriter, TransferEncoding, format_mailbox},
    format_date,
    privacy::is_private,
};

use super::{
    DuplicateId, FileIntoTarget, SieveHost, SieveInput,
    sieve_actions::{Mailbox, parse_mailbox},
};

/// The minimum interval between replies to one sender if the script gives none (RFC 5230 §4.1).
const DEFAULT_SECONDS: u64 = 7 * 24 * 3600;
/// The fields in which a message can name the owner as a recipient (RFC 5230 §4.5).
const RECIPIENT_FIELDS: [&str; 6] = ["To", "Cc", "Bcc", "Resent-To", "Resent-Cc", "Resent-Bcc"];
/// Maximum number of addresses in each of these fields that are compared with the owner's.
const MAX_RECIPIENTS: usize = 1_000;
/// Maximum number of characters of the original subject that a reply repeats.
const MAX_SUBJECT: usize = 240;
/// Maximum number of message ids in the References field of a reply.
const MAX_REFERENCES: usize = 20;
/// Maximum length of a line or a message id in octets, which is below the limit of RFC 5322.
const MAX_LINE: usize = 900;
const TRANSFER_ENCODING: &str = "Content-Transfer-Encoding";

/// The arguments of a `vacation` command. An absent string is empty.
#[derive(Debug, Default)]
pub(super) struct Vacation {
    pub(super) seconds: Option<u64>,
    pub(super) subject: String,
    pub(super) from: String,
    pub(super) addresses: Vec<String>,
    pub(super) is_mime: bool,
    pub(super) handle: String,
    pub(super) copy: Option<(FileIntoTarget, Vec<String>)>,
    pub(super) reason: String,
}

fn reply_id(sender: &str, handle: &str) -> String {
    format!("_v{}{handle}", sender.to_ascii_lowercase())
}

impl Vacation {
    /// Returns whether another person wrote the message to the owner personally.
    pub(super) fn should_reply(&self, mail: &SieveInput<'_>, host: &dyn SieveHost) -> bool {
        let listed = self.addresses.iter().filter_map(|text| parse_mailbox(text).ok());
        let listed: Vec<String> =
            listed.map(|one| one.address).chain([mail.owner.into()]).collect();
        let is_own = |address: &str| {
            listed
                .iter()
                .chain(mail.provider_addresses)
                .any(|own| own.eq_ignore_ascii_case(address))
                || host.is_own_address(address)
        };
        let header = Header::parse(mail.message);
        let mut recipients = RECIPIENT_FIELDS
            .iter()
            .flat_map(|name| header.addresses(name).take(MAX_RECIPIENTS))
            .filter_map(|one| Some(format!("{}@{}", one.mailbox?, one.host?)));
        // A line break in the decoded subject is an attempt to inject text into the reply.
        let is_hostile = header.subject().is_some_and(|subject| subject.contains(['\r', '\n']));
        !mail.is_old
            && !is_automated_sender(mail.sender)
            && !forbids_reply(&header)
            && !is_hostile
            && !is_own(mail.sender)
            && recipients.any(|address| is_own(&address))
    }

    pub(super) fn duplicate_id(&self, sender: &str) -> DuplicateId {
        DuplicateId {
            id: reply_id(sender, &self.handle),
            seconds: self.seconds.unwrap_or(DEFAULT_SECONDS),
            renew: false,
        }
    }

    /// Returns the id under which earlier releases recorded a reply without `:handle`.
    pub(super) fn former_id(&self, sender: &str) -> String {
        reply_id(sender, &self.reason)
    }

    /// Returns the author of the reply, or the reason why `:from` cannot be used (RFC 5230 §4.3).
    pub(super) fn author(
        &self,
        mail: &SieveInput<'_>,
        host: &dyn SieveHost,
    ) -> Result<Mailbox, String> {
        let mut from = match self.from.as_str() {
            "" => Mailbox { name: String::new(), address: mail.owner.to_owned() },
            text => parse_mailbox(text)?,
        };
        let is_own = from.address == mail.owner || host.is_own_address(&from.address);
        if !is_own && !host.may_send_as(&from.address) {
            return Err(format!("you are not allowed to send as {}", from.address));
        }
        if is_own && from.name.is_empty() {
            mail.owner_name.clone_into(&mut from.name);
        }
        Ok(from)
    }

    pub(super) fn compose(&self, mail: &SieveInput<'_>, from: &Mailbox) -> Vec<u8> {
        let original = Header::parse(mail.message);
        let subject = match (self.subject.as_str(), original.subject().unwrap_or_default()) {
            ("", subject) if subject.is_empty() => "Automatic reply".to_owned(),
            ("", subject) => {
                "Automatic reply: ".chars().chain(subject.chars().take(MAX_SUBJECT)).collect()
            }
            // Some clients store a subject that is already encoded.
            (subject, _) => posthouse_mime::decode_words(subject),
        };
        let mut writer = MimeWriter::new()
            .field("From", &format_mailbox(&from.name, &from.address))
            .field("To", &format!("<{}>", mail.sender))
            .text_field("Subject", &subject)
            .field("Date", &format_date(mail.now))
            .field("Message-ID", &format!("<{:032x}@{}>", mail.reply_id, mail.host));
        if let Some(parent) = message_ids(&original, "Message-ID").pop() {
            let mut references = message_ids(&original, "References");
            references.push(parent.clone());
            let recent = references.split_off(references.len().saturating_sub(MAX_REFERENCES));
            writer = writer.field("In-Reply-To", &parent).field("References", &recent.join(" "));
        }
        // The reply can quote the subject.
        if is_private(mail.message) {
            writer = writer.field("Sensitivity", "Private");
        }
        let writer = writer.field("Auto-Submitted", "auto-replied").field("MIME-Version", "1.0");
        let mut text = with_crlf(&self.reason);
        if !text.ends_with("\r\n") {
            text += "\r\n";
        }
        match self.is_mime {
            true => write_entity(writer, text.as_bytes()),
            false => write_text(writer.field("Content-Type", PLAIN_TEXT), text.as_bytes()),
        }
    }
}

const PLAIN_TEXT: &str = "text/plain; charset=utf-8";

fn with_crlf(text: &str) -> String {
    text.replace("\r\n", "\n").replace(['\r', '\n'], "\r\n")
}

/// Returns the argument of `vacation :mime` for a reply with a text and an HTML version.
pub(super) fn alternative_entity(text: &str, html: &str) -> String {
    let parts =
        [(PLAIN_TEXT, text), ("text/html; charset=utf-8", html)].map(|(media_type, body)| {
            let writer = MimeWriter::new().field("Content-Type", media_type);
            writer.body(TransferEncoding::QuotedPrintable, with_crlf(body).as_bytes())
        });
    // Quoted-printable text never contains `=_`, so the boundary cannot occur in a part.
    let entity = MimeWriter::new().multipart("multipart/alternative", "=_alternative", parts);
    String::from_utf8_lossy(&entity).into_owned()
}

fn is_automated_sender(sender: &str) -> bool {
    let local = sender.rsplit_once('@').map_or("", |(local, _)| local).to_ascii_lowercase();
    let prefixes =
        ["mailer-daemon", "postmaster", "owner-", "bounce", "noreply", "no-reply", "do-not-reply"];
    local.is_empty()
        || prefixes.iter().any(|start| local.starts_with(start))
        || ["-request", "-bounces", "-noreply"].iter().any(|end| local.ends_with(end))
}

/// Returns whether the header marks the message as automated, as list mail or as spoofed
/// (RFC 3834 §2).
fn forbids_reply(header: &Header<'_>) -> bool {
    let values = |name: &str| -> Vec<String> {
        header.all(name).map(|field| header.text(&field).trim().to_ascii_lowercase()).collect()
    };
    let has_any = |name: &str, wanted: &[&str]| {
        values(name).iter().flat_map(|value| value.split(',')).any(|v| wanted.contains(&v.trim()))
    };
    let is_list = header
        .fields()
        .any(|field| field.name.get(..5).is_some_and(|start| start.eq_ignore_ascii_case("List-")));
    is_list
        || values("Auto-Submitted").iter().any(|v| v.split([' ', '(', ';']).next() != Some("no"))
        || has_any("Precedence", &["bulk", "list", "junk"])
        || has_any("X-Auto-Response-Suppress", &["all", "oof", "autoreply"])
        || values("Authentication-Results").iter().any(|value| value.contains("dmarc=fail"))
}

/// Returns the well-formed message ids in the first field with this name.
fn message_ids(header: &Header<'_>, name: &str) -> Vec<String> {
    let text = header.all(name).next().map(|field| header.text(&field)).unwrap_or_default();
    let ids = text.split('<').skip(1).filter_map(|rest| Some(rest.split_once('>')?.0));
    ids.filter(|id| (1..MAX_LINE).contains(&id.len()) && id.bytes().all(|b| b.is_ascii_graphic()))
        .map(|id| format!("<{id}>"))
        .collect()
}

fn write_text(writer: MimeWriter, body: &[u8]) -> Vec<u8> {
    let has_short_lines = body.split(|byte| *byte == b'\n').all(|line| line.len() <= MAX_LINE);
    match body.is_ascii() && has_short_lines {
        true => writer.body(TransferEncoding::SevenBit, body),
        false => writer.body(TransferEncoding::QuotedPrintable, body),
    }
}

/// Writes the MIME entity of `vacation :mime`. Only its `Content-` fields are used, so that a
/// script cannot add recipients or the fields by which this server marks trusted mail.
fn write_entity(mut writer: MimeWriter, entity: &[u8]) -> Vec<u8> {
    let header = Header::parse(entity);
    let body = entity.get(header.bytes().len()..).unwrap_or_default();
    for field in header.fields().filter(|field| !field.is(TRANSFER_ENCODING)) {
        if field.name.get(..8).is_some_and(|start| start.eq_ignore_ascii_case("Content-")) {
            writer = writer.field(field.name, header.text(&field).trim());
        }
    }
    let value = |name: &str| {
        header.all(name).next().map(|field| header.text(&field).trim().to_ascii_lowercase())
    };
    let media_type = value("Content-Type").unwrap_or_default();
    if media_type.is_empty() {
        writer = writer.field("Content-Type", PLAIN_TEXT);
    }
    match value(TRANSFER_ENCODING).as_deref() {
        Some(encoding @ ("base64" | "quoted-printable")) => {
            writer.field(TRANSFER_ENCODING, encoding).verbatim_body(body)
        }
        // Composite types must not be encoded (RFC 2045 §6.4).
        _ if media_type.starts_with("multipart/") || media_type.starts_with("message/") => {
            writer.body(TransferEncoding::identity(body), body)
        }
        _ => write_text(writer, body),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subject_cannot_inject_header_fields() {
        let mail = SieveInput { message: b"\r\n", sender: "a@y.test", ..SieveInput::default() };
        let from = Mailbox { name: "Jörg".into(), address: "j@x.test".into() };
        let reply = |subject: &str| {
            let (subject, reason) = (subject.to_owned(), "Weg\nbis Montag".to_owned());
            let vacation = Vacation { subject, reason, ..Vacation::default() };
            String::from_utf8(vacation.compose(&mail, &from)).unwrap()
        };
        let plain = reply("Grüße");
        let start = "From: =?utf-8?Q?J=C3=B6rg?= <j@x.test>\r\nTo: <a@y.test>\r\n\
            Subject: =?utf-8?Q?Gr=C3=BC=C3=9Fe?=\r\n";
        assert!(plain.starts_with(start), "{plain}");
        let names = |message: &str| -> Vec<String> {
            Header::parse(message.as_bytes()).fields().map(|field| field.name.into()).collect()
        };
        for forged in ["x\r\nBcc: b@y.test", "x\r\n\r\nbuy this", "x\r\nSubject: y"] {
            let message = reply(forged);
            assert_eq!(names(&message), names(&plain), "{message}");
            assert_eq!(message.split_once("\r\n\r\n").unwrap().1, "Weg\r\nbis Montag\r\n");
        }
    }

    #[test]
    fn reply_to_a_private_message_is_private() {
        let from = Mailbox { name: String::new(), address: "j@x.test".into() };
        for (message, expected) in [("Sensitivity: Private\r\n\r\n", true), ("\r\n", false)] {
            let mail = SieveInput { message: message.as_bytes(), ..SieveInput::default() };
            assert_eq!(is_private(&Vacation::default().compose(&mail, &from)), expected);
        }
    }
}
