//! Encodes ENVELOPE and BODYSTRUCTURE (RFC 9051 §7.5.2) from the cached MIME structure.

use posthouse_store::{BodyPart, MailAddress, MailEnvelope, MessageStructure};

use super::ResponseWriter;

/// The maximum nesting depth that is written. It follows the store's limit and also applies to
/// embedded messages.
const MAX_DEPTH: usize = MessageStructure::MAX_DEPTH + 2;

pub fn write_envelope(out: &mut ResponseWriter, envelope: &MailEnvelope) {
    out.text("(");
    out.nstring(envelope.date.as_deref());
    out.text(" ");
    out.nstring(envelope.subject.as_deref());
    for list in [
        &envelope.from,
        &envelope.sender,
        &envelope.reply_to,
        &envelope.to,
        &envelope.cc,
        &envelope.bcc,
    ] {
        out.text(" ");
        write_addresses(out, list);
    }
    out.text(" ");
    out.nstring(envelope.in_reply_to.as_deref());
    out.text(" ");
    out.nstring(envelope.message_id.as_deref());
    out.text(")");
}

fn write_addresses(out: &mut ResponseWriter, list: &[MailAddress]) {
    if list.is_empty() {
        out.text("NIL");
        return;
    }
    out.text("(");
    for address in list {
        out.text("(");
        out.nstring(address.name.as_deref());
        // The source route (`addr-adl`) is obsolete and always NIL.
        out.text(" NIL ");
        out.nstring(address.mailbox.as_deref());
        out.text(" ");
        out.nstring(address.host.as_deref());
        out.text(")");
    }
    out.text(")");
}

/// Writes a body structure. BODY omits the extension data that BODYSTRUCTURE (`extended`) includes.
pub fn write_body(out: &mut ResponseWriter, part: &BodyPart, extended: bool) {
    write_part(out, part, extended, 0);
}

fn write_part(out: &mut ResponseWriter, part: &BodyPart, extended: bool, depth: usize) {
    out.text("(");
    if part.children.is_empty() || depth >= MAX_DEPTH {
        write_single_part(out, part, extended, depth);
    } else {
        for child in &part.children {
            write_part(out, child, extended, depth + 1);
        }
        out.text(" ");
        out.string(&part.subtype);
        if extended {
            out.text(" ");
            write_params(out, &part.params);
            write_extension_data(out, part);
        }
    }
    out.text(")");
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
    out.text(" ");
    out.string(subtype);
    out.text(" ");
    write_params(out, &part.params);
    out.text(" ");
    out.nstring(part.id.as_deref());
    out.text(" ");
    out.nstring(part.description.as_deref());
    out.text(" ");
    out.string(if part.encoding.is_empty() { "7bit" } else { &part.encoding });
    out.text(" ").text(part.end.saturating_sub(part.body));
    if let Some(message) = message.filter(|_| !opaque) {
        out.text(" ");
        write_envelope(out, &message.envelope);
        out.text(" ");
        write_part(out, &message.root, extended, depth + 1);
        out.text(" ").text(part.lines);
    } else if kind == "text" {
        out.text(" ").text(part.lines);
    }
    if extended {
        out.text(" ");
        out.nstring(part.md5.as_deref());
        write_extension_data(out, part);
    }
}

fn is_message(part: &BodyPart) -> bool {
    part.kind == "message" && matches!(part.subtype.as_str(), "rfc822" | "global")
}

fn write_extension_data(out: &mut ResponseWriter, part: &BodyPart) {
    out.text(" ");
    match &part.disposition {
        Some((kind, list)) => {
            out.text("(");
            out.string(kind);
            out.text(" ");
            write_params(out, list);
            out.text(")");
        }
        None => {
            out.text("NIL");
        }
    }
    out.text(" ");
    match part.language.as_slice() {
        [] => {
            out.text("NIL");
        }
        languages => {
            out.text("(");
            for (at, language) in languages.iter().enumerate() {
                out.text(if at > 0 { " " } else { "" });
                out.string(language);
            }
            out.text(")");
        }
    }
    out.text(" ");
    out.nstring(part.location.as_deref());
}

fn write_params(out: &mut ResponseWriter, list: &[(String, String)]) {
    if list.is_empty() {
        out.text("NIL");
        return;
    }
    for (at, (name, value)) in list.iter().enumerate() {
        out.text(if at > 0 { " " } else { "(" });
        out.string(name);
        out.text(" ");
        out.string(value);
    }
    out.text(")");
}
