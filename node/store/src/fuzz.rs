//! Entry points for the fuzzer. Each panics if an invariant is violated.

/// Scans arbitrary bytes as the only file of a body log. If the first byte is odd, all checksums
/// are corrected first. The records found must lie within the file, in order and without gaps, and
/// a second scan after truncation must find the same records. The bytes must also survive
/// compression.
pub fn body_log(data: &[u8]) {
    let Some((mode, rest)) = data.split_first() else { return };
    crate::bodylog::fuzz::file(rest, mode % 2 == 1);
    crate::compression::fuzz(rest);
}

/// Applies arbitrary bytes as a Raft command to a populated store. The command must get a response,
/// and a decoded command must survive a round trip through the encoder.
pub fn command(data: &[u8]) {
    crate::machine::fuzz::command(data);
}

/// Searches arbitrary bytes as a message. The empty string must always match, and a string that
/// cannot occur in case-folded text must never match.
pub fn search(message: &[u8]) {
    use crate::{Query, read, rows::ItemRow};
    let item = ItemRow {
        uid: 1,
        modseq: 1,
        flags: 0,
        size: 0,
        received: posthouse_cluster::Timestamp(0),
        sent: Some(0),
        body: 0,
        keywords: None,
    };
    crate::full_text::fuzz::index_and_query(message);
    let text = |words: &str| Query::Text(words.into());
    let near = Query::SentSince(posthouse_cluster::Timestamp(0));
    for (query, expected) in [
        (text(""), true),
        (Query::Body("A".into()), false),
        (Query::And(vec![near, Query::Header("subject".into(), "A".into())]), false),
    ] {
        assert_eq!(
            read::matches_message(&query, &item, message, &Default::default()),
            expected,
            "{query:?}"
        );
    }
}

/// Summarises arbitrary bytes as a message. The summary must be bounded in size and the preview
/// must be a single line.
pub fn gist(message: &[u8]) {
    let gist = crate::read::emails::summary::summarise(message);
    assert!(gist.links.len() <= 14 && gist.preview.chars().count() <= crate::Email::MAX_PREVIEW);
    assert!(!gist.preview.contains(char::is_control), "{:?}", gist.preview);
}

/// Returns the seed corpus for the command fuzzer.
pub fn command_seeds() -> Vec<bytes::Bytes> {
    crate::machine::fuzz::seeds()
}
