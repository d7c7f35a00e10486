//! Automatic replies. The interpreter's output is sanitised here, so that the subject of an
//! incoming message cannot inject header fields or body text.

use posthouse_mime::{
    Header,
    compose::{MimeWriter, format_mailbox, format_text},
};

/// The header fields that an automatic reply may have, each at most once.
const FIELDS: &[&str] = &[
    "From",
    "To",
    "Subject",
    "In-Reply-To",
    "References",
    "Date",
    "Message-ID",
    "Auto-Submitted",
    "MIME-Version",
    "Content-Type",
    "Content-Transfer-Encoding",
];

/// Returns whether a message may receive an automatic reply (RFC 3834 §2). Automated senders,
/// mailing lists and spoofed senders receive none.
pub(super) fn should_reply(message: &[u8], sender: &str) -> bool {
    let header = Header::parse(message);
    let values = |name: &str| -> Vec<String> {
        header.all(name).map(|field| header.text(&field).trim().to_ascii_lowercase()).collect()
    };
    let local = sender.rsplit_once('@').map_or("", |(local, _)| local).to_ascii_lowercase();
    let is_automated =
        ["mailer-daemon", "postmaster", "owner-", "bounce", "noreply", "no-reply", "do-not-reply"]
            .iter()
            .any(|start| local.starts_with(start))
            || ["-request", "-bounces", "-noreply"].iter().any(|end| local.ends_with(end));
    let is_list = header
        .fields()
        .any(|field| field.name.get(..5).is_some_and(|start| start.eq_ignore_ascii_case("List-")));
    let bulk = ["bulk", "list", "junk"];
    !local.is_empty()
        && !is_automated
        && !is_list
        && values("Auto-Submitted").iter().all(|value| value == "no")
        && !values("Precedence").iter().any(|value| bulk.contains(&value.as_str()))
        && values("X-Auto-Response-Suppress").is_empty()
        && !values("Authentication-Results").iter().any(|value| value.contains("dmarc=fail"))
}

/// Returns the reply with well-formed header fields, or `None` if it is not a valid automatic
/// reply.
pub(super) fn sanitize_reply(message: &[u8]) -> Option<Vec<u8>> {
    let header = Header::parse(message);
    let body = message.get(header.bytes().len()..)?;
    let mut writer = MimeWriter::new();
    for name in FIELDS {
        let mut fields = header.all(name);
        let value = fields.next().map(|field| header.text(&field)).unwrap_or_default();
        if fields.next().is_some() {
            return None;
        }
        writer = match (*name, value.trim()) {
            ("MIME-Version", "") => writer.field(name, "1.0"),
            (_, "") => writer,
            // An ASCII value is copied unchanged, because it may already contain RFC 2047 encoded
            // words.
            (_, value) if value.is_ascii() => writer.field(name, value),
            ("Subject", value) => writer.text_field(name, value),
            (_, value) => writer.field(name, &encode_value(value)),
        };
    }
    let known = |name: &str| FIELDS.iter().any(|one| one.eq_ignore_ascii_case(name));
    let is_reply =
        header.all("Auto-Submitted").next().is_some() && header.all("Date").next().is_some();
    if !is_reply || header.lines().any(|line| line.map_or(true, |field| !known(field.name))) {
        return None;
    }
    let text = String::from_utf8_lossy(body.strip_prefix(b"\r\n").unwrap_or(body)).into_owned();
    let text = text.replace("\r\n", "\n").replace('\n', "\r\n");
    let end = if text.ends_with("\r\n") { "" } else { "\r\n" };
    Some(writer.verbatim_body((text + end).as_bytes()))
}

/// Applies RFC 2047 encoding to a non-ASCII value. A trailing address is left unencoded.
fn encode_value(value: &str) -> String {
    match value.strip_suffix('>').and_then(|rest| rest.rsplit_once('<')) {
        Some((name, address)) => format_mailbox(name.trim().trim_matches('"'), address),
        None => format_text(value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reply_with_injected_header_fields_is_dropped() {
        let reply = |subject: &str| {
            format!(
                "From: Jörg <j@x.test>\r\nTo: a@y.test\r\nSubject: {subject}\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\nMessage-ID: <1@x>\r\nAuto-Submitted: auto-replied\r\nContent-type: text/plain; charset=utf-8\r\n\r\nWeg\nbis Montag"
            )
        };
        let sanitized =
            String::from_utf8(sanitize_reply(reply("Grüße").as_bytes()).unwrap()).unwrap();
        assert!(
            sanitized.starts_with(
                "From: =?utf-8?Q?J=C3=B6rg?= <j@x.test>\r\nTo: a@y.test\r\nSubject: =?utf-8?Q?Gr=C3=BC=C3=9Fe?=\r\n"
            ),
            "{sanitized}"
        );
        assert!(sanitized.ends_with("\r\n\r\nWeg\r\nbis Montag\r\n"), "{sanitized}");
        for forged in ["x\r\nBcc: b@y.test", "x\r\n\r\nbuy this", "x\r\nSubject: y"] {
            assert_eq!(sanitize_reply(reply(forged).as_bytes()), None, "{forged:?}");
        }
    }
}
