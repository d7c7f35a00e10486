//! The GlobalObjectId, by which Outlook and Exchange identify a meeting (MS-OXOCAL §2.2.1.27).

use data_encoding::HEXUPPER;

/// The first bytes of every GlobalObjectId.
const CLASS_ID: &[u8] = b"\x04\x00\x00\x00\x82\x00\xe0\x00\x74\xc5\xb7\x10\x1a\x82\xe0\x08";
/// The position of the date of an occurrence, which is zero for a whole meeting.
const INSTANCE_DATE: std::ops::Range<usize> = 16..20;
/// The length of the fields before the size of the data.
const HEADER_LEN: usize = 36;
/// The beginning of data that holds an iCalendar UID.
const UID_MARKER: &[u8] = b"vCal-Uid\x01\x00\x00\x00";

/// Returns the GlobalObjectId of a meeting. `instance_date` is the encoded date of an occurrence.
pub fn from_uid(uid: &str, instance_date: [u8; 4]) -> Vec<u8> {
    let mut id = decode(uid).unwrap_or_else(|| {
        let data = [UID_MARKER, uid.as_bytes(), b"\0"].concat();
        let size = u32::try_from(data.len()).unwrap_or(u32::MAX).to_le_bytes();
        [CLASS_ID, &[0; HEADER_LEN - CLASS_ID.len()], &size, &data].concat()
    });
    id.splice(INSTANCE_DATE, instance_date);
    id
}

/// Returns the UID of the meeting that a GlobalObjectId identifies, or `None` if it is malformed.
pub fn uid_of(id: &[u8]) -> Option<String> {
    if let Some(uid) = data(id)?.strip_prefix(UID_MARKER) {
        return String::from_utf8(uid.strip_suffix(b"\0").unwrap_or(uid).to_vec()).ok();
    }
    let byte = |(at, byte): (usize, &u8)| if INSTANCE_DATE.contains(&at) { 0 } else { *byte };
    Some(HEXUPPER.encode(&Vec::from_iter(id.iter().enumerate().map(byte))))
}

/// Returns the UID that a client means. Outlook sends a GlobalObjectId in hexadecimal, even one
/// that only wraps the UID of an invitation.
pub fn unwrap_uid(uid: &str) -> String {
    let wrapped =
        decode(uid).filter(|id| data(id).is_some_and(|data| data.starts_with(UID_MARKER)));
    wrapped
        .and_then(|id| uid_of(&id))
        .filter(|uid| !uid.is_empty())
        .unwrap_or_else(|| uid.to_owned())
}

/// Returns the GlobalObjectId that a UID holds in hexadecimal, or `None` for any other UID.
pub fn decode(uid: &str) -> Option<Vec<u8>> {
    decode_hex(uid).filter(|id| data(id).is_some())
}

fn data(id: &[u8]) -> Option<&[u8]> {
    let (size, data) = id.get(HEADER_LEN..)?.split_first_chunk()?;
    let is_complete = usize::try_from(u32::from_le_bytes(*size)) == Ok(data.len());
    (id.starts_with(CLASS_ID) && is_complete).then_some(data)
}

fn decode_hex(text: &str) -> Option<Vec<u8>> {
    let (pairs, []) = text.as_bytes().as_chunks() else { return None };
    let digit = |digit: u8| char::from(digit).to_digit(16);
    pairs.iter().map(|&[high, low]| u8::try_from(digit(high)? * 16 + digit(low)?).ok()).collect()
}
