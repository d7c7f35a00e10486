//! Tests which messages a full-text query matches.

use super::*;
use crate::{Refusal, tests::BOB};
use SearchField::*;

const MESSAGES: [&str; 4] = [
    "From: Anna Berg <anna@example.net>\r\nTo: Jo <jo@example.org>\r\nCc: carl@example.org\r\n\
     Bcc: dora@example.org\r\nSubject: =?utf-8?q?Gr=C3=BC=C3=9Fe_aus_K=C3=B6ln?=\r\n\r\n\
     The quick brown fox meets us at noon. Invoice 42, NEAR the end.",
    "From: ben@example.net\r\nSubject: Offer\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n\
     --b\r\nContent-Type: text/html\r\n\r\n<p class=hidden>A brown, quick <b>caf&eacute;</b> of Anna's</p>\r\n\
     --b\r\nContent-Type: application/pdf\r\nContent-Disposition: attachment; filename=\"budget_2027.pdf\"\r\n\
     \r\nsealed\r\n--b--\r\n",
    "Subject: 東京タワー\r\n\r\n我们明天去北京开会。ภาษาไทยง่าย 안녕하세요 여러분",
    "Subject: ΟΔΟΣ\r\n\r\nПривет, Łódź! مَرْحَبًا किताब journey",
];

#[test]
fn words_are_found_in_any_script_and_field() {
    let mut bench = TestBench::with_ada();
    bench.append(ADA, "INBOX", &MESSAGES);
    bench.request_ok(Request::CreateMailbox { mailbox: BOB, quota: Default::default() });
    bench.append(BOB, "INBOX", &["Subject: private\r\n\r\nquick"]);
    let indexes = indexes(&bench);
    let cases: &[(SearchField, &str, &[Uid])] = &[
        (Any, "quick", &[1, 2]),
        (Any, "private", &[]),
        (Any, "BROWN qui", &[1, 2]),
        (Any, "uick", &[]),
        (Any, "quick berg", &[1]),
        (Any, "\"quick brown\"", &[1]),
        (Any, "„brown quick“", &[2]),
        (Any, "'quick brown' fox", &[1]),
        (Any, "\"quick bro\"", &[]),
        (Any, "\"quick bro", &[1]),
        (Any, "\"quick \\\" brown\"", &[1]),
        (Any, "anna's", &[2]),
        (Any, "grusse koln", &[1]),
        (Any, "\"GRÜSSE aus köln\"", &[1]),
        (Any, "cafe", &[2]),
        (Any, "hidden", &[]),
        (Any, "sealed", &[]),
        (Any, "anna", &[1, 2]),
        (From, "anna", &[1]),
        (From, "example.net", &[1, 2]),
        (From, "anna@ex", &[1]),
        (To, "jo", &[1]),
        (To, "carl", &[]),
        (Cc, "carl", &[1]),
        (Bcc, "dora", &[1]),
        (Subject, "quick", &[]),
        (Body, "offer", &[]),
        (Body, "anna", &[2]),
        (Body, "budget", &[]),
        (FileName, "2027.pdf", &[2]),
        (Any, "budget", &[2]),
        // A term of one or two letters matches as a prefix only in subjects and address fields.
        (Any, "jo", &[1]),
        (Any, "jou", &[4]),
        (Subject, "o", &[2]),
        (Body, "qu", &[]),
        (Any, "invoice 42 at noon", &[1]),
        (Any, "北京", &[3]),
        (Any, "京", &[3]),
        (Any, "会", &[3]),
        (Any, "明天去北京", &[3]),
        (Any, "北明", &[]),
        (Subject, "ﾀﾜｰ", &[3]),
        (Any, "ไทย", &[3]),
        (Any, "\"하세요 여러\"", &[3]),
        (Any, "οδος прив lodz مرحبا किताब", &[4]),
        (Any, "कताब", &[]),
        // No part of a query is interpreted as FTS query syntax.
        (Any, "NEAR(quick fox)", &[]),
        (Any, "NEAR (the end)", &[1]),
        (Any, "quick OR journey", &[]),
        (Any, "quick NOT fox", &[]),
        (Any, "-fox* ^quick +", &[1]),
        (Any, "body:quick", &[]),
        (Any, "#offer_", &[2]),
        (Any, "*\"\0", &[]),
        (Any, " ", &[1, 2, 3, 4]),
    ];
    for &(field, text, expected) in cases {
        let found = find(&bench, &indexes, WITH_UPDATE, (field, text));
        assert_eq!(found, (expected.to_vec(), true), "{field:?} {text}");
    }
    for text in
        ["x".repeat(FullTextQuery::MAX_BYTES + 1), "a-".repeat(FullTextQuery::MAX_WORDS + 1)]
    {
        let refused = indexes.matches(WITH_UPDATE, &FullTextQuery { field: Any, text });
        assert!(matches!(refused, Err(OperationError::Refused(Refusal::Limit(_)))));
    }
    let max_words: Vec<_> =
        (0..FullTextQuery::MAX_WORDS).map(|number| format!("word{number}")).collect();
    for text in
        [max_words.join(" "), max_words.join("-"), "京".repeat(FullTextQuery::MAX_BYTES / 3)]
    {
        assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, &text)), (vec![], true));
    }
}

#[test]
fn match_ranges_refer_to_original_text() {
    let text = "Grüße aus Ko\u{308}ln: quick, quicker. 我们去北京开会 at attic";
    let cases: &[(SearchField, SearchField, &str, &[&str])] = &[
        (Any, Body, "koln GRUSS", &["Grüße", "Ko\u{308}ln"]),
        (Any, Body, "quick", &["quick", "quicker"]),
        (Body, Body, "\"köln quick\" quick", &["Ko\u{308}ln: quick", "quicker"]),
        (Any, Body, "北京开 我", &["我", "北京开"]),
        (Any, Body, "at", &["at"]),
        (Any, Subject, "at", &["at", "attic"]),
        (From, Body, "quick", &[]),
        (Any, Body, "uick", &[]),
    ];
    for &(field, of, search_text, expected) in cases {
        let ranges = FullTextQuery { field, text: search_text.into() }.match_ranges(of, text);
        assert_eq!(
            ranges.into_iter().map(|at| &text[at]).collect::<Vec<_>>(),
            expected,
            "{search_text}"
        );
    }
}

#[test]
fn large_mailbox_returns_newest_mail_until_fully_indexed() {
    let mut bench = TestBench::with_ada();
    let all = index::MAX_FOREGROUND_MESSAGES + 300;
    append(&mut bench, (0..all).map(|number| format!("common number{number}")));
    let indexes = indexes(&bench);
    let newest = (all - index::NEWEST_MESSAGES + 1) as Uid..=all as Uid;
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "common")), (newest.collect(), false));
    assert_eq!(indexes.take_requested(), Some(ADA));
    run_maintenance(&indexes, bench.now);
    // The result is the same after a restart.
    for indexes in [&indexes, &super::indexes(&bench)] {
        let found = find(&bench, indexes, READ_ONLY, (Any, "common"));
        assert_eq!(found, ((1..=all as Uid).collect(), true));
        assert_eq!(find(&bench, indexes, READ_ONLY, (Any, "\"number7\"")), (vec![8], true));
    }
    append(&mut bench, ["latest"]);
    assert_eq!(find(&bench, &indexes, READ_ONLY, (Any, "latest")), (vec![], false));
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "latest")), (vec![all as Uid + 1], true));
}
