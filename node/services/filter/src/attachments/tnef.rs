//! Inspects `winmail.dat` (TNEF, MS-OXTNEF), which Outlook sends in place of attachments.

use super::{AttachmentKind, Inspector, nested_name};

/// Attribute ids (MS-OXTNEF §2.1.3.3).
const ATT_ATTACH_REND_DATA: u32 = 0x0006_9002;
const ATT_ATTACH_TITLE: u32 = 0x0001_8010;
const ATT_ATTACH_DATA: u32 = 0x0006_800f;
/// The length of the signature and the key, in bytes.
const HEADER_LENGTH: usize = 6;

/// Inspects every file in a TNEF stream.
pub(super) fn inspect(
    inspector: &mut Inspector,
    name: &str,
    bytes: &[u8],
    depth: usize,
) -> AttachmentKind {
    let (mut rest, mut title, mut data) =
        (bytes.get(HEADER_LENGTH..).unwrap_or_default(), String::new(), None);
    let end = |inspector: &mut Inspector, title: &str, data: Option<&[u8]>| match data {
        Some(data) => inspector.inspect_file(
            &nested_name(name, title),
            data,
            AttachmentKind::Other,
            depth + 1,
        ),
        None if title.is_empty() => {}
        // The attachment's content is in MAPI properties, which are not parsed, so the file is
        // reported as unchecked.
        None => inspector.inspect_file(
            &nested_name(name, title),
            &[],
            AttachmentKind::Unchecked,
            depth + 1,
        ),
    };
    while !rest.is_empty() {
        let Some((id, value, after)) = parse_attribute(rest) else {
            end(inspector, &title, data);
            return AttachmentKind::Unchecked;
        };
        match id {
            ATT_ATTACH_REND_DATA => {
                end(inspector, &title, data.take());
                title.clear();
            }
            ATT_ATTACH_TITLE => {
                let text = value.split(|byte| *byte == 0).next().unwrap_or_default();
                title = String::from_utf8_lossy(text).into_owned();
            }
            ATT_ATTACH_DATA => data = Some(value),
            _ => {}
        }
        rest = after;
    }
    end(inspector, &title, data);
    AttachmentKind::Other
}

/// Parses one attribute, which consists of level, id, length, value and checksum. Returns the id,
/// the value and the remaining bytes.
fn parse_attribute(bytes: &[u8]) -> Option<(u32, &[u8], &[u8])> {
    let number = |at: usize| Some(u32::from_le_bytes(bytes.get(at..at + 4)?.try_into().ok()?));
    let (id, length) = (number(1)?, number(5)? as usize);
    let end = 9_usize.checked_add(length)?;
    Some((id, bytes.get(9..end)?, bytes.get(end.checked_add(2)?..)?))
}
