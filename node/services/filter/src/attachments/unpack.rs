//! Converts the files in `winmail.dat` and uuencoded files into MIME parts.
//!
//! The part that contains them is replaced with a `multipart/mixed` part, and all other bytes of
//! the message stay as they are. The decoders are those of the inspector, so that the attachment
//! policy has seen every file that is unpacked.

mod item_header;
#[cfg(test)]
mod tests;
mod tnef;

use memchr::memmem;
use posthouse_directory::{Directory, key};
use posthouse_mime::{
    BodyPart, Field, Fields, MessageStructure,
    compose::{MimeWriter, TransferEncoding},
    html, may_have_winmail,
    tnef::{Tnef, TnefAttachment, TnefBodyFormat, has_signature},
};

use super::{MAX_FILES, MAX_NAME, decode_body, media_type, uuencode};
use tnef::TnefParts;

/// The maximum size of a converted message, which is the largest that the store accepts, less room
/// for delivery fields.
const MAX_SIZE: usize = 255 << 20;
/// The start of an ASCII armour header line (RFC 9580 §6.2.1).
const PGP_ARMOUR: &str = "-----BEGIN PGP ";
/// The suffixes of the `Content-*` fields that describe the body of a single part.
const BODY_FIELDS: [&str; 7] =
    ["type", "transfer-encoding", "disposition", "description", "id", "md5", "length"];

/// The conversions that are enabled.
#[derive(Clone, Copy, Debug)]
pub struct Unpacker {
    pub tnef: bool,
    pub uuencode: bool,
}

/// A converted message.
#[derive(Debug)]
pub struct Unpacked {
    pub message: Vec<u8>,
    /// A sentence for message tracking.
    pub note: &'static str,
}

/// The content that replaces one part.
struct Conversion {
    /// The body that remains under the part's own header, or `None` if the part is dropped.
    remainder: Option<Vec<u8>>,
    new_parts: Vec<Vec<u8>>,
    note: &'static str,
}

impl Unpacker {
    pub fn from_settings(directory: &Directory) -> Self {
        Self {
            tnef: directory.flag(key::ATTACHMENTS_UNPACK_TNEF),
            uuencode: directory.flag(key::ATTACHMENTS_UNPACK_UUENCODE),
        }
    }

    /// Returns whether [`Self::unpack`] may change the message. This check is fast.
    pub fn may_apply(self, message: &[u8]) -> bool {
        let marks = ["MS-TNEF", "winmail.dat", "Winmail.dat", "WINMAIL.DAT"];
        let has = |mark: &&str| memmem::find(message, mark.as_bytes()).is_some();
        self.tnef && (may_have_winmail(message) || marks.iter().any(has))
            || self.uuencode && uuencode::may_be_present(message)
    }

    /// Converts the first `winmail.dat`, or else the first text with uuencoded files. Returns
    /// `None` if the message must stay as it is. The time and the memory are linear in the size of
    /// the message, and this function must not run on the async runtime.
    pub fn unpack(self, message: &[u8]) -> Option<Unpacked> {
        let (structure, is_complete) = MessageStructure::parse_checked(message);
        let mut leaves = Vec::new();
        collect_leaves(&structure.root, &mut leaves).filter(|()| is_complete)?;
        let texts = || leaves.iter().copied().filter(|part| is_body_text(part));
        let text: String = texts().map(|part| part.text(message)).collect();
        if text.contains(PGP_ARMOUR) {
            return None;
        }
        let (part, conversion) = match find_tnef(message, &leaves).filter(|_| self.tnef) {
            Some(part) => (part, convert_tnef(message, part, &text)?),
            None if !self.uuencode => return None,
            None => texts().find_map(|part| Some((part, convert_uuencode(message, part)?)))?,
        };
        let note = conversion.note;
        let before = message.get(..part.header as usize)?;
        let after = message.get(part.end as usize..)?;
        let message = [before, &replacement(message, part, conversion)?, after].concat();
        (message.len() <= MAX_SIZE).then_some(Unpacked { message, note })
    }
}

/// Returns the message with an empty plain text part, if the HTML body in its `winmail.dat` has all
/// of that text. [`Unpacker::unpack`] then converts the HTML body.
pub fn without_repeated_text(message: &[u8]) -> Option<Vec<u8>> {
    let structure = MessageStructure::parse(message);
    let [plain, packed] = structure.root.children.as_slice() else { return None };
    if !is_body_text(plain) || plain.subtype != "plain" || !is_tnef(message, packed) {
        return None;
    }
    let content = packed.content(message);
    let body = Tnef::parse(&content)?.body().filter(|body| body.format == TnefBodyFormat::Html)?;
    let (before, after) = (message.get(..plain.body as usize)?, message.get(plain.end as usize..)?);
    let is_repeated =
        essence(&html::to_single_line(&body.text)).contains(&essence(&plain.text(message)));
    is_repeated.then(|| [before, after].concat())
}

/// Collects the parts that have no children, without entering attached messages. Returns `None` if
/// a part is signed or encrypted.
fn collect_leaves<'a>(part: &'a BodyPart, leaves: &mut Vec<&'a BodyPart>) -> Option<()> {
    match (part.kind.as_str(), part.subtype.as_str()) {
        ("multipart", "signed" | "encrypted") | (_, "pkcs7-mime" | "x-pkcs7-mime") => return None,
        _ if part.children.is_empty() => leaves.push(part),
        _ => {}
    }
    part.children.iter().try_for_each(|child| collect_leaves(child, leaves))
}

fn is_body_text(part: &BodyPart) -> bool {
    let is_text = part.kind == "text" && matches!(part.subtype.as_str(), "plain" | "html");
    is_text && part.file_name().is_none()
}

fn is_tnef(message: &[u8], part: &BodyPart) -> bool {
    let is_file = part.message.is_none() && !is_body_text(part);
    is_declared_tnef(part) || is_file && has_signature(part, message)
}

fn is_declared_tnef(part: &BodyPart) -> bool {
    let is_named = || part.file_name().is_some_and(|name| name.eq_ignore_ascii_case("winmail.dat"));
    part.message.is_none() && (part.subtype.ends_with("ms-tnef") || is_named())
}

/// Returns the part to convert. A renamed `winmail.dat` is recognised by its content.
fn find_tnef<'a>(message: &[u8], leaves: &[&'a BodyPart]) -> Option<&'a BodyPart> {
    let declared = leaves.iter().find(|part| is_declared_tnef(part));
    declared.or_else(|| leaves.iter().find(|part| is_tnef(message, part))).copied()
}

/// Converts a TNEF part. `text` is the body text that the message has outside of it.
fn convert_tnef(message: &[u8], part: &BodyPart, text: &str) -> Option<Conversion> {
    let encoded = message.get(part.body as usize..part.end as usize)?;
    let content = decode_body(encoded, &part.encoding);
    let TnefParts { parts: new_parts, is_lossless } = tnef::convert(&Tnef::parse(&content)?, text)?;
    let note = match is_lossless {
        true => "winmail.dat was unpacked.",
        false => "winmail.dat was unpacked and kept, because not all of it could be converted.",
    };
    let remainder = (!is_lossless).then(|| encoded.to_vec());
    (!new_parts.is_empty()).then_some(Conversion { remainder, new_parts, note })
}

/// Returns the letters and digits of a text, which survive rewrapping.
fn essence(text: &str) -> String {
    text.replace(|c: char| !c.is_alphanumeric(), "")
}

/// Starts a part with a file name.
fn named_part(media_type: &str, disposition: &str, name: &str) -> MimeWriter {
    // A client would decode an encoded word into a name that the attachment policy has not seen.
    let name = name.replace("=?", "=_").replace(|c: char| c == ':' || c.is_control(), "_");
    let name = if name.is_empty() { "attachment" } else { &name };
    MimeWriter::new()
        .parameter_field("Content-Type", media_type, &[("name", name)])
        .parameter_field("Content-Disposition", disposition, &[("filename", name)])
}

fn file_part(file: &TnefAttachment<'_>, disposition: &str) -> Option<Vec<u8>> {
    let media_type = media_type::of(file).unwrap_or(media_type::UNKNOWN);
    let mut writer = named_part(media_type, disposition, &file.name);
    if let Some(id) = &file.content_id {
        writer = writer.field("Content-ID", &format!("<{id}>"));
    }
    Some(writer.body(TransferEncoding::Base64, file.content?))
}

/// Moves the intact uuencoded files out of a plain text part that has no transfer encoding.
fn convert_uuencode(message: &[u8], part: &BodyPart) -> Option<Conversion> {
    let header = message.get(part.header as usize..part.body as usize)?;
    // The inspector does not look for uuencoded files in a part with ambiguous fields.
    let is_repeated = |name| Fields::new(header).filter(|field| field.is(name)).count() > 1;
    let is_plain = part.subtype == "plain" && matches!(part.encoding.as_str(), "7bit" | "8bit");
    if !is_plain || is_repeated("Content-Type") || is_repeated("Content-Disposition") {
        return None;
    }
    let text = message.get(part.body as usize..part.end as usize)?;
    let (mut remainder, mut new_parts, mut copied) = (Vec::new(), Vec::new(), 0);
    let mut kept = Vec::new();
    for (index, file) in uuencode::files(text).enumerate() {
        let is_within_limits = index < MAX_FILES && file.name.len() <= MAX_NAME;
        let Some(range) = file.intact.filter(|_| is_within_limits) else {
            kept.push((file.name, file.content));
            continue;
        };
        let name = file.name.rsplit(['/', '\\']).next()?.to_owned();
        let file = TnefAttachment { name, content: Some(&file.content), ..Default::default() };
        new_parts.extend(file_part(&file, "attachment"));
        remainder.extend(text.get(copied..range.start)?);
        copied = range.end;
    }
    remainder.extend(text.get(copied..)?);
    // The lines before and after a removed file could form or extend another file, which the
    // attachment policy has not seen.
    if !uuencode::files(&remainder).map(|file| (file.name, file.content)).eq(kept) {
        return None;
    }
    let note = "Uuencoded files were converted into attachments.";
    (!new_parts.is_empty()).then_some(Conversion { remainder: Some(remainder), new_parts, note })
}

/// Writes the multipart that replaces `part`. If the part is the whole message, the fields that do
/// not describe its body stay at the top. Returns `None` if the part's header is malformed.
fn replacement(message: &[u8], part: &BodyPart, conversion: Conversion) -> Option<Vec<u8>> {
    let header = message.get(part.header as usize..part.body as usize)?;
    let fields = Fields::new(header).lines().map(Result::ok).collect::<Option<Vec<_>>>()?;
    let is_root = part.header == 0;
    let describes_body = |field: &&Field<'_>| {
        let name = field.name.to_ascii_lowercase();
        !is_root || name.strip_prefix("content-").is_some_and(|rest| BODY_FIELDS.contains(&rest))
    };
    let (inner, outer): (Vec<_>, Vec<_>) = fields.iter().partition(describes_body);
    let raw = |fields: &[&Field<'_>]| fields.iter().map(|one| one.raw).collect::<Vec<_>>().concat();
    let mut parts = conversion.new_parts;
    if let Some(body) = conversion.remainder {
        // Text stays in front of its attachments, and a kept winmail.dat follows its content.
        let position = if is_body_text(part) { 0 } else { parts.len() };
        parts.insert(position, [&raw(&inner), &b"\r\n"[..], &body].concat());
    }
    let mut writer = MimeWriter::new();
    if is_root && !outer.iter().any(|field| field.is("MIME-Version")) {
        writer = writer.field("MIME-Version", "1.0");
    }
    Some([raw(&outer), writer.multipart("multipart/mixed", &boundary(&parts), parts)].concat())
}

/// Returns a boundary that cannot occur in the parts, because it is their hash.
fn boundary(parts: &[Vec<u8>]) -> String {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        hasher.update(part);
    }
    format!("=_{:.32}", hasher.finalize().to_hex().as_str())
}
