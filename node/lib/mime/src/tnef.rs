//! Detects and reads TNEF attachments (MS-OXTNEF), which Outlook sends as `winmail.dat`.

pub mod compressed_rtf;
mod envelope;
mod properties;
mod reader;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;

use mail_parser::MessageParser;
use memchr::memmem;

use crate::{BodyPart, base64, decode_quoted_printable};
pub use envelope::{TnefEnvelope, TnefMailbox};
pub use reader::{MAX_ITEM_DEPTH, Tnef, TnefAttachment, TnefBody, TnefBodyFormat, TnefObject};

/// The signature at the start of a body, in base64, in quoted-printable and without an encoding.
const ENCODED_SIGNATURES: [&[u8]; 3] = [b"\neJ8+I", b"\nx=9F>", b"\nx\x9f>\""];
/// The number of encoded bytes in which the signature of a part must lie.
const SIGNATURE_WINDOW: usize = 64;

/// Returns whether the message may contain `winmail.dat`, under any name. This check is fast.
pub fn may_have_winmail(message: &[u8]) -> bool {
    let mut marks = ENCODED_SIGNATURES.into_iter().chain([b"ms-tnef".as_slice()]);
    marks.any(|mark| memmem::find(message, mark).is_some())
}

/// Returns whether the content of a part is a TNEF stream. Gateways and clients that do not know
/// the format pass it on with another name and type, such as `ATT00001.dat`.
pub fn has_signature(part: &BodyPart, message: &[u8]) -> bool {
    let body = message.get(part.body as usize..part.end as usize).unwrap_or_default();
    let start = body.get(..SIGNATURE_WINDOW).unwrap_or(body);
    match part.encoding.as_str() {
        "base64" => base64(start).starts_with(reader::SIGNATURE),
        "quoted-printable" => decode_quoted_printable(start).starts_with(reader::SIGNATURE),
        _ => start.starts_with(reader::SIGNATURE),
    }
}

/// Returns whether the message is a meeting message in TNEF, which states its message class near
/// the beginning (MS-OXTNEF, attMessageClass).
pub fn is_winmail_meeting(message: &[u8]) -> bool {
    let Some(parsed) = MessageParser::new().parse(message) else { return false };
    let contents = parsed.parts.iter().map(|part| part.contents());
    contents.filter(|bytes| bytes.starts_with(reader::SIGNATURE)).any(|bytes| {
        let head = bytes.get(..1024).unwrap_or(bytes);
        let classes = ["IPM.Microsoft Schedule.Mtg", "IPM.Schedule.Meeting"];
        classes.iter().any(|class| memmem::find(head, class.as_bytes()).is_some())
    })
}
