//! Entries of the fuzzer. Panics where a promise does not hold.

/// Takes any bytes as the only file of a body log, raw or, after an odd first byte, with every checksum put right.
/// What is found lies within the file, in order and without a gap; cut there, the same is found again.
pub fn body_log(data: &[u8]) {
    let Some((mode, rest)) = data.split_first() else { return };
    crate::bodylog::fuzz::file(rest, mode % 2 == 1);
}

/// Takes any bytes as a command from the log and applies it to a store that has something in it. It must be answered,
/// and what is decoded must be encoded to something that decodes to the same.
pub fn command(data: &[u8]) {
    crate::machine::fuzz::command(data);
}

/// Takes any bytes as a message that a search reads. Each has the empty text in it and none what no folded text has.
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
    crate::words::fuzz::words(message);
    let text = |words: &str| Query::Text(words.into());
    let near = Query::SentSince(posthouse_cluster::Timestamp(0));
    for (query, expected) in [
        (text(""), true),
        (Query::Body("A".into()), false),
        (Query::And(vec![near, Query::Header("subject".into(), "A".into())]), false),
    ] {
        assert_eq!(
            read::examine(&query, &item, message, &Default::default()),
            expected,
            "{query:?}"
        );
    }
}

/// Takes any bytes as a message that becomes an email: what is kept of it is small, and its preview is one line.
pub fn gist(message: &[u8]) {
    let gist = crate::read::emails::gist::of(message);
    assert!(gist.links.len() <= 11 && gist.preview.chars().count() <= crate::Email::MAX_PREVIEW);
    assert!(!gist.preview.contains(char::is_control), "{:?}", gist.preview);
}

/// Commands to begin with.
pub fn command_seeds() -> Vec<bytes::Bytes> {
    crate::machine::fuzz::seeds()
}
