//! Encodes ENVELOPE and BODYSTRUCTURE (RFC 9051 §7.5.2) from the cached MIME structure.

use posthouse_store::{BodyPart, MailAddress, MailEnvelope, MessageStructure};

use super::ResponseWriter;

/// The maximum nesting depth that is written. It follows the store's limit and also applies to
/// embedded messages.
const MAX_DEPTH: usize = MessageStructure::MAX_DEPTH + 2;

pub fn write_envelope(out: &mut ResponseWriter, envelope: &MailEnvelope) {
    out.bytes(b"(");
    out.nstring(envelope.date.as_deref());
    out.bytes(b" ");
    out.nstring(envelope.subject.as_deref());
    for list in [
        &envelope.from,
        &envelope.sender,
        &envelope.reply_to,
        &envelope.to,
        &envelope.cc,
        &envelope.bcc,
    ] {
        out.bytes(b" ");
        write_addresses(out, list);
    }
    out.bytes(b" ");
    out.nstring(envelope.in_reply_to.as_deref());
    out.bytes(b" ");
    out.nstring(envelope.message_id.as_deref());
    out.bytes(b")");
}

fn write_addresses(out: &mut ResponseWriter, list: &[MailAddress]) {
    if list.is_empty() {
        out.bytes(b"NIL");
        return;
    }
    out.bytes(b"(");
    for address in list {
        out.bytes(b"(");
        out.nstring(address.name.as_deref());
        // The source route (`addr-adl`) is obsolete and always NIL.
        out.bytes(b" NIL ");
        out.nstring(address.mailbox.as_deref());
        out.bytes(b" ");
        out.nstring(address.host.as_deref());
        out.bytes(b")");
    }
    out.bytes(b")");
}

/// Writes a body structure. BODY omits the extension data that BODYSTRUCTURE (`extended`) includes.
pub fn write_body(out: &mut ResponseWriter, part: &BodyPart, extended: bool) {
    write_part(out, part, extended, 0);
}

fn write_part(out: &mut ResponseWriter, part: &BodyPart, extended: bool, depth: usize) {
    out.bytes(b"(");
    if part.children.is_empty() || depth >= MAX_DEPTH {
        write_single_part(out, part, extended, depth);
    } else {
        for child in &part.children {
            write_part(out, child, extended, depth + 1);
        }
        out.bytes(b" ");
        out.string(&part.subtype);
        if extended {
            out.bytes(b" ");
            write_params(out, &part.params);
            write_extension_data(out, part);
        }
    }
    out.bytes(b")");
}

fn write_single_part(out: &mut ResponseWriter, part: &BodyPart, extended: bool, depth: usize) {
    let message = part.message.as_deref().filter(|_| depth < MAX_DEPTH);
    // A multipart without parts, or a message part without a parsed message, is reported as
    // application/octet-stream.
    let opaque = part.kind == "multipart" || (is_message(part) && message.is_none());
    let (kind, subtype) = if opaque {
        ("application", "octet-stream")
    } else {
        (part.kind.as_str(), part.subtype.as_str())
    };
    out.string(kind);
    out.bytes(b" ");
    out.string(subtype);
    out.bytes(b" ");
    write_params(out, &part.params);
    out.bytes(b" ");
    out.nstring(part.id.as_deref());
    out.bytes(b" ");
    out.nstring(part.description.as_deref());
    out.bytes(b" ");
    out.string(if part.encoding.is_empty() { "7bit" } else { &part.encoding });
    out.bytes(b" ").number(part.end.saturating_sub(part.body));
    if let Some(message) = message.filter(|_| !opaque) {
        out.bytes(b" ");
        write_envelope(out, &message.envelope);
        out.bytes(b" ");
        write_part(out, &message.root, extended, depth + 1);
        out.bytes(b" ").number(part.lines);
    } else if kind == "text" {
        out.bytes(b" ").number(part.lines);
    }
    if extended {
        out.bytes(b" ");
        out.nstring(part.md5.as_deref());
        write_extension_data(out, part);
    }
}

fn is_message(part: &BodyPart) -> bool {
    part.kind == "message" && matches!(part.subtype.as_str(), "rfc822" | "global")
}

fn write_extension_data(out: &mut ResponseWriter, part: &BodyPart) {
    out.bytes(b" ");
    match &part.disposition {
        Some((kind, list)) => {
            out.bytes(b"(");
            out.string(kind);
            out.bytes(b" ");
            write_params(out, list);
            out.bytes(b")");
        }
        None => {
            out.bytes(b"NIL");
        }
    }
    out.bytes(b" ");
    match part.language.as_slice() {
        [] => {
            out.bytes(b"NIL");
        }
        languages => {
            out.bytes(b"(");
            for (at, language) in languages.iter().enumerate() {
                out.bytes(if at > 0 { b" " } else { b"" });
                out.string(language);
            }
            out.bytes(b")");
        }
    }
    out.bytes(b" ");
    out.nstring(part.location.as_deref());
}

fn write_params(out: &mut ResponseWriter, list: &[(String, String)]) {
    if list.is_empty() {
        out.bytes(b"NIL");
        return;
    }
    for (at, (name, value)) in list.iter().enumerate() {
        out.bytes(if at > 0 { b" " } else { b"(" });
        out.string(name);
        out.bytes(b" ");
        out.string(value);
    }
    out.bytes(b")");
}
