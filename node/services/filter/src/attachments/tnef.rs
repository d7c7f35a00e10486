//! Inspects `winmail.dat` (TNEF, MS-OXTNEF), which Outlook sends in place of attachments.

use super::{Kind, Look, within};

/// Attribute ids (MS-OXTNEF §2.1.3.3).
const BEGIN: u32 = 0x0006_9002;
const TITLE: u32 = 0x0001_8010;
const DATA: u32 = 0x0006_800f;
/// The length of the signature and the key, in bytes.
const HEADER: usize = 6;

/// Inspects every file in a TNEF stream.
pub(super) fn open(look: &mut Look, name: &str, bytes: &[u8], depth: usize) -> Kind {
    let (mut rest, mut title, mut data) =
        (bytes.get(HEADER..).unwrap_or_default(), String::new(), None);
    let end = |look: &mut Look, title: &str, data: Option<&[u8]>| match data {
        Some(data) => look.file(&within(name, title), data, Kind::Other, depth + 1),
        None if title.is_empty() => {}
        // The content is in MAPI properties, which are not parsed.
        None => look.file(&within(name, title), &[], Kind::Unchecked, depth + 1),
    };
    while !rest.is_empty() {
        let Some((id, value, behind)) = attribute(rest) else {
            end(look, &title, data);
            return Kind::Unchecked;
        };
        match id {
            BEGIN => {
                end(look, &title, data.take());
                title.clear();
            }
            TITLE => {
                let text = value.split(|byte| *byte == 0).next().unwrap_or_default();
                title = String::from_utf8_lossy(text).into_owned();
            }
            DATA => data = Some(value),
            _ => {}
        }
        rest = behind;
    }
    end(look, &title, data);
    Kind::Other
}

/// Parses one attribute, which consists of level, id, length, value and checksum. Returns the id,
/// the value and the remaining bytes.
fn attribute(bytes: &[u8]) -> Option<(u32, &[u8], &[u8])> {
    let number = |at: usize| Some(u32::from_le_bytes(bytes.get(at..at + 4)?.try_into().ok()?));
    let (id, length) = (number(1)?, number(5)? as usize);
    let end = 9_usize.checked_add(length)?;
    Some((id, bytes.get(9..end)?, bytes.get(end.checked_add(2)?..)?))
}
