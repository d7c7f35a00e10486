//! Fuzzing entry points for the formats that other servers write.

/// Parses arbitrary bytes as a mail file, an index, a file name, an account list, a table of
/// contacts and a WebDAV response.
pub fn files(bytes: &[u8]) {
    crate::files::fuzz(bytes);
    let _ = crate::accounts::parse(&String::from_utf8_lossy(bytes));
    let _ = crate::contact_csv::parse(&String::from_utf8_lossy(bytes));
    let _ = crate::calendar_head::CalendarHead::parse(&String::from_utf8_lossy(bytes));
    let _ = crate::dav::multistatus::parse_multistatus(bytes);
}
