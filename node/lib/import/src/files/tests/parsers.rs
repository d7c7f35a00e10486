use proptest::prelude::*;

use super::{FROM, maildir, mbox, names};
use crate::SourceFlags;

/// Returns the messages of an mbox file that is fed to the scanner in chunks of this size.
fn scan_in_chunks(file: &[u8], size: usize) -> Vec<(Vec<u8>, SourceFlags, Option<i64>)> {
    let mut scanner = mbox::MboxScanner::default();
    file.chunks(size).for_each(|chunk| scanner.feed(chunk, false));
    scanner.feed(&[], true);
    let read = |one: mbox::MboxMessage| {
        let bytes = &file[one.span.offset as usize..][..one.span.length as usize];
        (mbox::message(bytes, one.span).1.to_vec(), one.entry.flags, one.entry.received)
    };
    scanner.found.into_iter().map(read).collect()
}

#[test]
fn content_length_is_used_only_if_the_message_ends_there() {
    let inner = format!("{FROM}A: quoted\n>From x\n");
    let file = format!(
        "{FROM}X-IMAP: 1 2\nSubject: DON'T DELETE THIS MESSAGE -- FOLDER INTERNAL DATA\n\n\n\
         {FROM}A: 1\nContent-Length: {}\n\n{inner}\n{FROM}A: 2\nContent-Length: 3\n\n>>From wrong\n\n\
         {FROM}A: 3\nContent-Length: 99999\n\nFrom Monday 10:00\n{FROM}A: 4\n",
        inner.len()
    );
    let texts: Vec<_> = scan_in_chunks(file.as_bytes(), 50)
        .into_iter()
        .map(|one| String::from_utf8(one.0).unwrap().replace('\r', ""))
        .collect();
    assert_eq!(
        texts,
        [
            &*format!("A: 1\n\n{inner}"),
            "A: 2\n\n>From wrong\n",
            "A: 3\n\nFrom Monday 10:00\n",
            "A: 4\n"
        ]
    );
}

/// Generates lines that are difficult for the parsers.
fn line() -> impl Strategy<Value = String> {
    let usual = [
        "",
        "",
        FROM.trim_end(),
        ">From x",
        ">>From ",
        "From ",
        "Status: RO",
        "X-Mozilla-Status: 0008",
        "Content-Length: 2",
        "A: 1",
        " on",
        "a\r",
        "U01 F1 D5 CIPM.Task",
        "Aa@b lrs",
        "<a>",
        "</a>",
        "# name a@b",
        "zimbraId: 1",
        "a:{PLAIN}b",
        "a@b c",
        "UID:0x1",
        "\"user=a b\" lr :x",
        "7 W1 :a:2,S",
        "From 17@xxx Mon Nov 02 11:00:00 +0100 2026",
        "X-Gmail-Labels: \"a,Non lus",
    ];
    prop_oneof![8 => prop::sample::select(usual.to_vec()).prop_map(str::to_owned), 2 => "[^\n]{0,20}", 1 => "x{1300}"]
}

fn flags() -> impl Strategy<Value = SourceFlags> {
    let keywords = prop::collection::btree_set("[a-z$,]{1,5}", 0..3);
    (0..32_u8, keywords)
        .prop_map(|(system, words)| SourceFlags { system, keywords: words.into_iter().collect() })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    #[test]
    fn mbox_round_trips(
        messages in prop::collection::vec((prop::collection::vec(line(), 0..8), flags(), 0..4_000_000_000_i64), 1..5),
        size in 20..3000_usize,
    ) {
        let whole = |(lines, flags, time): (Vec<String>, _, _)| (format!("{}\r\nx\r\n", lines.join("\r\n")).into_bytes(), flags, Some(time));
        let messages: Vec<_> = messages.into_iter().map(whole).collect();
        let file: Vec<u8> = messages.iter().flat_map(|(text, flags, time)| mbox::format_message(text, flags, time.unwrap())).collect();
        prop_assert_eq!(scan_in_chunks(&file, size), messages);
    }

    #[test]
    fn maildir_file_names_preserve_flags_and_times(flags in flags(), time in 0..4_000_000_000_i64) {
        let mut keywords = maildir::MaildirKeywords::default();
        let (name, left) = keywords.file_name(time, 7, &flags);
        let file = posthouse_remote_storage::StorageEntry { name, kind: posthouse_remote_storage::StorageEntryKind::File, size: 1, modified: Some(i64::MAX) };
        let entry = maildir::MaildirKeywords::parse(keywords.to_text().as_bytes()).parse_file_name(&file);
        prop_assert_eq!((entry.flags, entry.received, left.len()), (flags, Some(time), 0));
    }

    #[test]
    fn folder_names_are_safe_and_round_trip(name in r"(\.\.|[./\\:%& #-]|2e|2F|cur|\.mbox|ü|\PC){1,5}") {
        let file = names::escape(&name, false);
        prop_assert!(!file.contains(['/', '\\', ':']) && !file.starts_with('.'));
        prop_assert_eq!(names::unescape(&file), name.clone());
        prop_assert_eq!(maildir::decode_levels(&maildir::encode_level(&name)), [name]);
    }

    #[test]
    fn arbitrary_files_do_not_panic(lines in prop::collection::vec(line(), 0..30), end in "\n|\r\n|\r") {
        crate::fuzz::files(lines.join(&end).as_bytes());
    }
}
