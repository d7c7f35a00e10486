//! Writes the header of a message that is embedded in `winmail.dat`.

use posthouse_mime::{
    Header,
    compose::{MimeWriter, format_mailbox, format_text, single_line},
    format_date,
    tnef::{TnefEnvelope, TnefMailbox},
};

/// The line that Exchange 2003 puts before the header of a received message.
const PREAMBLE: &str = "Microsoft Mail Internet Headers Version 2.0";

/// Writes the header with which the message was received, and completes it from the properties.
pub(super) fn write(envelope: &TnefEnvelope, is_private: bool) -> MimeWriter {
    let received = envelope.transport_header.trim_start_matches(PREAMBLE).trim_start();
    let received = Header::parse(received.as_bytes());
    let mut writer = MimeWriter::new();
    for field in received.fields().filter(|field| is_copied(field.name)) {
        writer = writer.field(field.name, &single_line(&received.text(&field)));
    }
    for (name, value) in [
        ("From", address_list(envelope.from.as_slice())),
        ("To", address_list(&envelope.to)),
        ("Cc", address_list(&envelope.cc)),
        ("Subject", format_text(&envelope.subject)),
        ("Date", envelope.date.map(format_date).unwrap_or_default()),
        ("Message-ID", envelope.message_id.as_deref().map(single_line).unwrap_or_default()),
        ("Sensitivity", if is_private { "Private".into() } else { String::new() }),
    ] {
        if !value.is_empty() && received.all(name).next().is_none() {
            writer = writer.field(name, &value);
        }
    }
    writer.field("MIME-Version", "1.0")
}

/// Excludes the fields that describe the original body, and names that could be read as the
/// delimiter of an enclosing multipart.
fn is_copied(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.bytes().all(|byte| byte.is_ascii_graphic())
        && !name.starts_with("content-")
        && name != "mime-version"
}

/// A mailbox without an SMTP address becomes an empty group, which keeps its name (RFC 6854).
fn address_list(mailboxes: &[TnefMailbox]) -> String {
    let format = |mailbox: &TnefMailbox| match &mailbox.address {
        Some(address) => Some(format_mailbox(&mailbox.name, address)),
        None => Some(format!("{}:;", format_mailbox(&mailbox.name, "").strip_suffix(" <>")?)),
    };
    mailboxes.iter().filter_map(format).collect::<Vec<_>>().join(", ")
}
