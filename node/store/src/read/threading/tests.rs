use super::*;
use crate::read::{base_subject, fold::fold, references};

/// The Message-ID, references and subject of a message. Its position in the list determines its UID
/// and date.
type TestMessage<'a> = (&'a str, &'a str, &'a str);

/// Formats threads as in an IMAP THREAD response (RFC 5256 §4).
fn format_threads(threads: &[(Uid, u32)]) -> String {
    let mut text = String::new();
    for (at, (uid, depth)) in threads.iter().enumerate() {
        let last = at.checked_sub(1).map(|before| threads[before].1 + 1).unwrap_or(0);
        text += &")".repeat(last.saturating_sub(*depth) as usize);
        text += &format!("({uid}");
    }
    text + &")".repeat(threads.last().map_or(0, |(_, depth)| *depth as usize + 1))
}

fn thread(inputs: &[TestMessage<'_>], how: ThreadAlgorithm) -> String {
    let parsed: Vec<_> = inputs
        .iter()
        .map(|(id, referenced, subject)| {
            let referenced =
                referenced.split_whitespace().map(|id| format!("<{id}>")).collect::<String>();
            let header = format!("References: {referenced}\r\n");
            (
                references::reference_hashes(header.as_bytes(), None, Some(&format!("<{id}>"))),
                fold(subject),
            )
        })
        .collect();
    let messages: Vec<_> = parsed
        .iter()
        .enumerate()
        .map(|(at, (references, subject))| {
            let (subject, is_reply) = base_subject::base(subject);
            let uid = at as Uid + 1;
            ThreadInput { uid, sent: i64::from(uid), subject, is_reply, references }
        })
        .collect();
    format_threads(&threads(&messages, how))
}

#[test]
fn references_threading_follows_rfc_5256() {
    for (what, inputs, expected) in [
        ("nothing", vec![], ""),
        ("unrelated", vec![("a", "", "x"), ("b", "", "y")], "(1)(2)"),
        ("a chain", vec![("a", "", "x"), ("b", "a", "Re: x"), ("c", "a b", "Re: x")], "(1(2(3)))"),
        (
            "branches",
            vec![("a", "", "x"), ("b", "a", "x"), ("c", "a", "x"), ("d", "a b", "x")],
            "(1(2(4))(3))",
        ),
        ("the answer came first", vec![("b", "a", "Re: x"), ("a", "", "x")], "(2(1))"),
        (
            "a parent in the middle is not there",
            vec![("a", "", "x"), ("c", "a b", "Re: x")],
            "(1(2))",
        ),
        ("no parent is there", vec![("b", "a", "Re: x"), ("c", "a", "Re: x")], "(0(1)(2))"),
        ("the only child of a parent that is not there", vec![("b", "a", "Re: x")], "(1)"),
        (
            "references that were cut",
            vec![("a", "", "x"), ("b", "a", "x"), ("c", "b", "x")],
            "(1(2(3)))",
        ),
        (
            "others know better where a message belongs",
            vec![("b", "", "y"), ("c", "a b", "z"), ("a", "", "x")],
            "(3(1(2)))",
        ),
        (
            "what a message says of itself counts more",
            vec![("a", "", "x"), ("b", "", "y"), ("c", "b", "z"), ("d", "a c", "w")],
            "(1)(2(3(4)))",
        ),
        ("itself", vec![("a", "a", "x")], "(1)"),
        ("each other", vec![("a", "b", "x"), ("b", "a", "y")], "(2(1))"),
        ("one id twice", vec![("a", "", "x"), ("a", "", "y"), ("b", "a", "z")], "(1(3))(2)"),
        ("an answer without references", vec![("a", "", "x"), ("b", "", "Re: x")], "(1(2))"),
        ("an answer before the message", vec![("b", "", "Re: x"), ("a", "", "x")], "(2(1))"),
        (
            "one subject, no answers",
            vec![("a", "", "x"), ("b", "", "y"), ("c", "", "x"), ("d", "", "x")],
            "(0(1)(3)(4))(2)",
        ),
        ("answers alone", vec![("a", "", "Re: x"), ("b", "", "Re: x")], "(0(1)(2))"),
        ("without a subject", vec![("a", "", ""), ("b", "", "")], "(1)(2)"),
        (
            "two families that lost their parents",
            vec![
                ("a", "p", "Re: x"),
                ("b", "p", "Re: x"),
                ("c", "q", "Re: x"),
                ("d", "q", "Re: x"),
            ],
            "(0(1)(2)(3)(4))",
        ),
        (
            "a family that lost its parent, and an unrelated message",
            vec![("c", "", "Re: x"), ("a", "p", "Re: x"), ("b", "p", "Re: x")],
            "(0(1)(2)(3))",
        ),
    ] {
        assert_eq!(thread(&inputs, ThreadAlgorithm::References), expected, "{what}");
    }
}

#[test]
fn ordered_subject_makes_replies_children_of_first_message() {
    let inputs = [("a", "", "x"), ("b", "", "y"), ("c", "b", "Re: x"), ("d", "", "[list] x (fwd)")];
    assert_eq!(thread(&inputs, ThreadAlgorithm::OrderedSubject), "(1(3)(4))(2)");
}

/// A sender must not be able to consume excessive CPU time with crafted References headers.
#[test]
fn crafted_references_are_threaded_in_bounded_time() {
    const COUNT: usize = 100_000;
    let hash = |n: usize| ((n % COUNT) as u64 + 1).to_le_bytes();
    let missing = |n: usize| (n as u64 + 1_000_000_000).to_le_bytes();
    type Case<'a> = (&'a str, Box<dyn Fn(usize) -> Vec<[u8; HASH_LEN]>>, &'a str);
    let cases: Vec<Case<'_>> = vec![
        ("a ring", Box::new(move |n| vec![hash(n + 1)]), "x"),
        ("a chain", Box::new(move |n| if n == 0 { vec![] } else { vec![hash(n - 1)] }), "x"),
        (
            "rings of many sizes",
            Box::new(move |n| (0..8).map(|k| hash(n * (k + 3) + k)).collect()),
            "x",
        ),
        ("all the same parent", Box::new(move |_| vec![missing(1), hash(7)]), "x"),
        (
            "deep parents that are not there",
            Box::new(move |n| (0..8).map(|k| missing(n + k)).collect()),
            "x",
        ),
        ("one subject", Box::new(|_| vec![]), "x"),
        ("no subject", Box::new(|_| vec![]), ""),
    ];
    for (what, referenced, subject) in cases {
        let references: Vec<Vec<u8>> =
            (0..COUNT).map(|n| [vec![hash(n)], referenced(n)].concat().concat()).collect();
        let message = |(n, references): (usize, &'_ Vec<u8>)| (n as Uid + 1, references.clone());
        let all: Vec<_> = references.iter().enumerate().map(message).collect();
        let messages: Vec<_> = all
            .iter()
            .map(|(uid, references)| ThreadInput {
                uid: *uid,
                sent: 0,
                subject,
                is_reply: false,
                references,
            })
            .collect();
        let started = cpu_time::ThreadTime::now();
        let found = threads(&messages, ThreadAlgorithm::References);
        let took = started.elapsed();
        println!("{what}: {took:?}");
        let mut uids: Vec<Uid> = found.iter().map(|(uid, _)| *uid).filter(|uid| *uid > 0).collect();
        uids.sort_unstable();
        assert!(uids.into_iter().eq(1..=COUNT as Uid), "{what}: each message once");
        assert!(took.as_secs() < 30, "{what}: {took:?}");
    }
}
