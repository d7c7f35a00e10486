//! Detects and reads TNEF attachments (MS-OXTNEF), which Outlook sends as `winmail.dat`.

pub mod compressed_rtf;
mod properties;
mod reader;
#[doc(hidden)]
pub mod testing;
#[cfg(test)]
mod tests;

use mail_parser::MessageParser;
use memchr::memmem;

pub use reader::{Tnef, TnefAttachment, TnefBody, TnefBodyFormat};

/// Returns whether the message may contain `winmail.dat`.
pub fn may_have_winmail(message: &[u8]) -> bool {
    ["/ms-tnef", "/vnd.ms-tnef"].iter().any(|kind| memmem::find(message, kind.as_bytes()).is_some())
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
