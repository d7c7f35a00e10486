//! Any bytes as what other servers write. For fuzzing.

/// As a file of mail, an index, a name of a file, a list of people, and an answer of a WebDAV server.
pub fn files(bytes: &[u8]) {
    crate::files::fuzz(bytes);
    let _ = crate::people::read(&String::from_utf8_lossy(bytes));
    let _ = crate::dav::answer::resources(bytes);
}
