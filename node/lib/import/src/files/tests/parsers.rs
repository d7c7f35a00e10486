use proptest::{prelude::*, test_runner::RngSeed};

use super::{FROM, maildir, mbox, names};
use crate::Flags;

/// Returns the messages of an mbox file that is fed to the scanner in chunks of this size.
fn scanned(file: &[u8], size: usize) -> Vec<(Vec<u8>, Flags, Option<i64>)> {
    let mut scanner = mbox::Scanner::default();
    file.chunks(size).for_each(|piece| scanner.feed(piece, false));
    scanner.feed(&[], true);
    let read = |one: mbox::Found| {
        let bytes = &file[one.span.offset as usize..][..one.span.length as usize];
        (mbox::message(bytes, one.span).1.to_vec(), one.entry.flags, one.entry.received)
    };
    scanner.found.into_iter().map(read).collect()
}

#[test]
fn a_length_counts_only_where_a_message_ends_there() {
    let inner = format!("{FROM}A: quoted\n>From x\n");
    let file = format!(
        "{FROM}X-IMAP: 1 2\nSubject: DON'T DELETE THIS MESSAGE -- FOLDER INTERNAL DATA\n\n\n\
         {FROM}A: 1\nContent-Length: {}\n\n{inner}\n{FROM}A: 2\nContent-Length: 3\n\n>>From wrong\n\n\
         {FROM}A: 3\nContent-Length: 99999\n\nFrom Monday 10:00\n{FROM}A: 4\n",
        inner.len()
    );
    let texts: Vec<_> = scanned(file.as_bytes(), 50)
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
        "<a>",
        "</a>",
        "# name a@b",
        "zimbraId: 1",
        "a:{PLAIN}b",
        "a@b c",
        "UID:0x1",
        "LibPST-iamunique-1",
    ];
    prop_oneof![8 => prop::sample::select(usual.to_vec()).prop_map(str::to_owned), 2 => "[^\n]{0,20}", 1 => "x{1300}"]
}

fn flags() -> impl Strategy<Value = Flags> {
    let keywords = prop::collection::btree_set("[a-z$,]{1,5}", 0..3);
    (0..32_u8, keywords)
        .prop_map(|(system, words)| Flags { system, keywords: words.into_iter().collect() })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, rng_seed: RngSeed::Fixed(4155), ..ProptestConfig::default() })]

    #[test]
    fn what_is_written_into_an_mbox_is_read_again(
        messages in prop::collection::vec((prop::collection::vec(line(), 0..8), flags(), 0..4_000_000_000_i64), 1..5),
        size in 20..3000_usize,
    ) {
        let whole = |(lines, flags, time): (Vec<String>, _, _)| (format!("{}\r\nx\r\n", lines.join("\r\n")).into_bytes(), flags, Some(time));
        let messages: Vec<_> = messages.into_iter().map(whole).collect();
        let file: Vec<u8> = messages.iter().flat_map(|(text, flags, time)| mbox::written(text, flags, time.unwrap())).collect();
        prop_assert_eq!(scanned(&file, size), messages);
    }

    #[test]
    fn names_of_a_maildir_keep_flags_and_times(flags in flags(), time in 0..4_000_000_000_i64) {
        let mut keywords = maildir::Keywords::default();
        let (name, left) = keywords.file_name(time, 7, &flags);
        let file = posthouse_remote_storage::Entry { name, kind: posthouse_remote_storage::Kind::File, size: 1, modified: Some(i64::MAX) };
        let entry = maildir::Keywords::read(keywords.written().as_bytes()).entry(&file);
        prop_assert_eq!((entry.flags, entry.received, left.len()), (flags, Some(time), 0));
    }

    #[test]
    fn names_of_folders_stay_within_their_folder_and_come_back(name in r"(\.\.|[./\\:%& #-]|2e|2F|cur|\.mbox|ü|\PC){1,5}") {
        let file = names::escaped(&name, false);
        prop_assert!(!file.contains(['/', '\\', ':']) && !file.starts_with('.'));
        prop_assert_eq!(names::level(&file), name.clone());
        prop_assert_eq!(maildir::levels(&maildir::folder_level(&name)), [name]);
    }

    #[test]
    fn any_file_is_read_without_a_panic(lines in prop::collection::vec(line(), 0..30), end in "\n|\r\n|\r") {
        crate::fuzz::files(lines.join(&end).as_bytes());
    }
}
