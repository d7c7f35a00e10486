//! Compares the results of the full-text index with those of scanning the messages.

use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use super::*;
use crate::{Response, read::fold::fold};

/// The set is small so that random texts combine the fragments in every way.
#[rustfmt::skip]
const FRAGMENTS: [&str; 44] = [
    "a", "b", "ab", "Ko", "ln", "ö", "o\u{308}", "o", "\u{301}", "é", "e", "ß", "ss", "ø", "æ", "ﬁ", "İ", "Σ", "ς", "7", "½",
    " ", " ", " ", "\r\n", "\u{a0}", "-", "_", "#", "\"", "*", ": ", "\u{ad}", "\u{640}", "❤\u{fe0f}",
    "京", "北", "北京", "ガ", "。", "한", "ง่", "कि", "\u{fffd}",
];

fn random_text(random: &mut StdRng, max_fragments: usize) -> String {
    (0..random.random_range(0..=max_fragments))
        .map(|_| *FRAGMENTS.choose(random).unwrap())
        .collect()
}

pub(super) fn random_message(random: &mut StdRng) -> String {
    let line = |random: &mut StdRng| random_text(random, 6).replace(['\r', '\n', '"'], "");
    let [subject, from, other, name, inner] = [(); 5].map(|()| line(random));
    let [one, two] = [(); 2].map(|()| random_text(random, 25));
    let head = format!("Subject: {subject}\r\nFrom: \"{from}\" <a@b.test>\r\nX-Ab: {other}\r\n");
    match random.random_range(0..12) {
        0 => format!("{head}\r\n{one}{}{two}", "b".repeat(document::MAX_WORD_BYTES)),
        1 | 2 => format!("{head}Content-Type: text/html\r\n\r\n<p>{one}<b>&ouml;</b>{two}</p>"),
        3 | 4 => format!(
            "{head}Content-Type: multipart/mixed; boundary=x\r\n\r\n--x\r\n\r\n{one}\r\n--x\r\n\
             Content-Type: message/rfc822; name=\"{name}\"\r\n\r\nSubject: {inner}\r\n\r\n{two}\r\n--x--\r\n"
        ),
        _ => format!("{head}\r\n{one}"),
    }
}

/// Returns a search string that is either generated or cut from one of the messages at a random
/// position.
pub(super) fn random_substring(random: &mut StdRng, messages: &[String]) -> String {
    if random.random_bool(0.5) {
        return random_text(random, 3);
    }
    let all: Vec<char> = messages.choose(random).unwrap().chars().collect();
    let from_end = random.random_range(1..40);
    let from =
        if random.random_bool(0.3) { 2 * from_end } else { all.len().saturating_sub(from_end) };
    all.iter().skip(from).take(random.random_range(1..7)).collect()
}

#[test]
fn index_never_contradicts_a_full_scan() {
    let (mut yes, mut no, mut undecided) = (0, 0, 0);
    for seed in 0..4 {
        let (mut random, mut bench) = (StdRng::seed_from_u64(seed), TestBench::with_ada());
        let (indexes, folder) = (indexes(&bench), bench.folder(ADA, "INBOX").id);
        let mut messages = Vec::new();
        for round in 0..4 {
            let new: Vec<_> = (0..12).map(|_| random_message(&mut random)).collect();
            bench.append(ADA, "INBOX", &new.iter().map(String::as_str).collect::<Vec<_>>());
            messages.extend(new);
            if round == 2 {
                remove(&mut bench, &[1, 2, 3, 5, 8, 13, 21]);
                run_maintenance(&indexes, bench.now);
            }
            let uids = bench.uids(ADA, folder);
            for _ in 0..40 {
                let criteria = [Query::Text, Query::Body, Query::Text]
                    .map(|criterion| criterion(random_substring(&mut random, &messages)));
                let folded = criteria.each_ref().map(|query| read::prepare_query(query).unwrap());
                let context = if round == 3 { READ_ONLY } else { WITH_UPDATE };
                let known = indexes.match_substrings(context, folder, &folded).unwrap();
                for (query, folded) in criteria.into_iter().zip(&folded) {
                    let request = Request::Search { mailbox: ADA, folder, query };
                    let Response::Found { uids: read, .. } = bench.request(request) else {
                        panic!()
                    };
                    for &uid in &uids {
                        let verdict = known.matches(folded, uid);
                        let is_right = verdict.is_none_or(|has| has == read.contains(uid));
                        assert!(is_right, "{seed}: {folded:?} in {:?}", messages[uid as usize - 1]);
                        *verdict
                            .map_or(&mut undecided, |has| if has { &mut yes } else { &mut no }) +=
                            1;
                    }
                }
            }
        }
    }
    assert!(yes > 500 && no > 5000 && undecided > 500, "{yes} {no} {undecided}");
}

#[test]
fn index_decides_substrings_of_words_but_not_unindexed_text() {
    let mut bench = TestBench::with_ada();
    let long = format!("early {} late", "filler ".repeat(document::MAX_TEXT_BYTES / 7));
    append(&mut bench, ["Jahresrechnung für Köln", "eine Rechnung, 北京开会", &long]);
    let indexes = indexes(&bench);
    let (yes, no) = (Some(true), Some(false));
    for (piece, expected) in [
        ("rechnung", [yes, yes, None]),
        ("SRECH", [yes, no, None]),
        ("köln", [yes, no, None]),
        ("koln", [no, no, None]),
        ("京开会", [no, yes, None]),
        ("ung für k", [None, no, None]),
        ("eine rechnung", [no, None, None]),
        ("early", [no, no, yes]),
        ("late", [no, no, None]),
    ] {
        let found = decide(&mut bench, &indexes, Query::Body(fold(piece)), [1, 2, 3]);
        assert_eq!(found, expected, "{piece:?}");
    }
}

#[test]
fn index_decides_text_in_headers_after_a_restart() {
    let mut bench = TestBench::with_ada();
    let long = format!("X-A: early {} late\r\n\r\n", "x".repeat(document::MAX_HEADER_BYTES));
    let traced = "Received: from A.test\r\n\tby b.test\r\nX-B: =?utf-8?q?K=C3=B6ln?=\r\n\r\nnote";
    bench.append(ADA, "INBOX", &[traced, "Subject: note\r\n\r\nearly", &long]);
    run_maintenance(&indexes(&bench), bench.now);
    let (indexes, yes, no) = (indexes(&bench), Some(true), Some(false));
    for (piece, expected) in [
        ("ved: from a.test by B", [yes, no, None]),
        ("b.test x-b", [no, no, None]),
        ("KÖLN", [yes, no, None]),
        ("note", [yes, yes, None]),
        ("early", [no, yes, yes]),
        ("late", [no, no, None]),
    ] {
        let found = decide(&mut bench, &indexes, Query::Text(fold(piece)), [1, 2, 3]);
        assert_eq!(found, expected, "{piece:?}");
    }
}

#[test]
fn result_is_reused_until_many_more_messages_are_indexed() {
    let mut bench = TestBench::with_ada();
    let indexes = indexes(&bench);
    for (count, expected) in
        [(1, [Some(true), None]), (100, [Some(true), None]), (1, [Some(true); 2])]
    {
        append(&mut bench, vec!["note"; count]);
        assert_eq!(decide(&mut bench, &indexes, Query::Text("note".into()), [1, 2]), expected);
    }
}

#[test]
fn single_field_fast_path_matches_per_item_search() {
    let (mut random, mut bench) = (StdRng::seed_from_u64(1), TestBench::with_ada());
    let (folder, mut found) = (bench.folder(ADA, "INBOX").id, 0);
    for _ in 0..5 {
        let new: Vec<_> = (0..20).map(|_| random_message(&mut random)).collect();
        let uids = bench.append(ADA, "INBOX", &new.iter().map(String::as_str).collect::<Vec<_>>());
        for _ in 0..60 {
            let name = ["subject", "from"].choose(&mut random).unwrap();
            let query = Query::Header((*name).into(), random_text(&mut random, 2));
            let [quick, slow] = [query.clone(), Query::Or(vec![query])]
                .map(|query| bench.request(Request::Search { mailbox: ADA, folder, query }));
            assert_eq!(quick, slow);
            found += usize::from(matches!(quick, Response::Found { modseq: 1.., .. }));
        }
        let mut some = || uids.sample(&mut random, 4).copied().collect::<Vec<_>>();
        remove(&mut bench, &some());
        bench.request_ok(Request::SetFlags {
            mailbox: ADA,
            folder,
            uids: uid_set(&some()),
            change: crate::FlagChange::Add,
            flags: crate::tests::flags(1, &[]),
            unchanged_since: None,
        });
    }
    assert!(found > 100, "{found}");
}

#[test]
fn any_text_is_a_valid_query_that_matches_itself() {
    let (mut random, mut bench) = (StdRng::seed_from_u64(2), TestBench::with_ada());
    let texts: Vec<_> = (0..150).map(|_| random_text(&mut random, 10)).collect();
    append(&mut bench, texts.iter().zip(1..).map(|(text, uid)| format!("number{uid} {text}")));
    let indexes = indexes(&bench);
    for (text, uid) in texts.iter().zip(1..) {
        fuzz::index_and_query(text.as_bytes());
        let search_text = format!("number{uid} {text}");
        assert!(
            find(&bench, &indexes, WITH_UPDATE, (SearchField::Body, &search_text)).0.contains(&uid),
            "{text:?}"
        );
    }
}
