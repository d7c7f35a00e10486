//! Compares email queries with a naive reference implementation.

use std::{cmp::Ordering, collections::BTreeSet};

use rand::{Rng, rngs::StdRng};

use super::*;

fn has(email: &Email, keyword: &Keyword) -> bool {
    match keyword {
        Keyword::System(bit) => email.flags.system & bit != 0,
        Keyword::Word(word) => {
            email.flags.keywords.iter().any(|one| one.eq_ignore_ascii_case(word))
        }
    }
}

fn takes(filter: &Filter, email: &Email, all: &[Email]) -> bool {
    let mut thread = all.iter().filter(|other| other.thread == email.thread);
    match filter {
        Filter::And(each) => each.iter().all(|one| takes(one, email, all)),
        Filter::Or(each) => each.iter().any(|one| takes(one, email, all)),
        Filter::Not(each) => !each.iter().any(|one| takes(one, email, all)),
        Filter::In(folder) => email.folder == *folder,
        Filter::NotIn(folders) => !folders.contains(&email.folder),
        Filter::Before(time) => email.received < *time,
        Filter::After(time) => email.received >= *time,
        Filter::MinSize(size) => u64::from(email.size) >= *size,
        Filter::MaxSize(size) => u64::from(email.size) < *size,
        Filter::Has(keyword) => has(email, keyword),
        Filter::AllInThread(keyword) => thread.all(|other| has(other, keyword)),
        Filter::SomeInThread(keyword) => thread.any(|other| has(other, keyword)),
        other => panic!("{other:?}"),
    }
}

fn order(sort: &[Order], one: &Email, other: &Email, all: &[Email]) -> Ordering {
    let value = |by: &By, email: &Email| match by {
        By::Received => email.received.0,
        By::Size => email.size.into(),
        By::Has(keyword) => has(email, keyword).into(),
        By::SomeInThread(keyword) => {
            takes(&Filter::SomeInThread(keyword.clone()), email, all).into()
        }
        other => panic!("{other:?}"),
    };
    let way =
        |order: &Order, found: Ordering| if order.ascending { found } else { found.reverse() };
    let keys = sort.iter().map(|key| way(key, value(&key.by, one).cmp(&value(&key.by, other))));
    keys.fold(Ordering::Equal, Ordering::then)
        .then(way(sort.last().unwrap(), one.id.cmp(&other.id)))
}

/// Runs the same queries on every call, so that their cached results must be kept up to date, and
/// requests different pages each time.
pub(super) fn compare(bench: &mut Bench, among: &Among, all: &[Email], random: &mut StdRng) {
    let inbox = bench.folder(ADA, "INBOX").id;
    let (seen, word) = (Keyword::System(Flags::SEEN), Keyword::Word("wORD".into()));
    let (time, key) = (Timestamp(1_700_000_000_010), |by, ascending| Order { by, ascending });
    let newest = || vec![key(By::Received, false)];
    let unseen = Filter::Not(vec![Filter::Has(seen.clone())]);
    let lists = [
        (Filter::In(inbox), newest()),
        (Filter::And(vec![Filter::In(inbox)]), vec![key(By::Received, true)]),
        (Filter::And(vec![Filter::In(inbox), unseen]), newest()),
        (
            Filter::NotIn([inbox].into()),
            vec![key(By::Has(word.clone()), false), key(By::Size, true)],
        ),
        (Filter::Or(vec![Filter::AllInThread(seen.clone()), Filter::Before(time)]), newest()),
        (Filter::And(vec![Filter::SomeInThread(word), Filter::MaxSize(63)]), newest()),
        (
            Filter::Or(vec![Filter::After(time), Filter::MinSize(63)]),
            vec![key(By::SomeInThread(seen), true), key(By::Received, false)],
        ),
    ];
    for ((filter, sort), collapse) in lists.iter().flat_map(|list| [(list, false), (list, true)]) {
        let mut list: Vec<_> = all.iter().filter(|email| takes(filter, email, all)).collect();
        list.sort_by(|one, other| order(sort, one, other, all));
        let mut threads = BTreeSet::new();
        list.retain(|email| threads.insert(email.thread) || !collapse);
        let length = list.len() as i64;
        let (at, offset) = (random.random_range(0..=length), random.random_range(-3..4));
        let mut starts =
            vec![(Start::Position(at), at), (Start::Position(-1 - at), length - 1 - at)];
        starts
            .extend(list.get(at as usize).map(|one| (Start::Anchor(one.id, offset), at + offset)));
        for (start, position) in starts {
            let (limit, total) = (random.random_range(0..7), random.random::<bool>());
            let (filter, sort, position) = (filter.clone(), sort.clone(), position.max(0) as u64);
            let query = EmailQuery { filter, sort, collapse, start, limit, total };
            let part = list.iter().skip(position as usize).take(limit as usize);
            let ids = part.map(|email| (email.id, email.thread)).collect();
            let expected = Listed { ids, position, total: total.then_some(length as u64) };
            assert_eq!(bench.list(among, query.clone()), Ok(expected), "{query:?}");
        }
    }
}

#[test]
fn lists_are_sorted_by_people_subjects_and_dates() {
    let mut bench = Bench::with_ada();
    let texts = [
        ("Zoe <a@x>", "b@x", "Re: apples", "3 Jan 1965"),
        ("mia@x", "=?utf-8?q?Ada?= <z@x>", "Apples and pears", "2 Jan 2020"),
        ("BEN <z@x>", "Carl <c@x>", "[list] Ant", "1 Jan 2020"),
    ];
    let texts = texts.map(|(from, to, subject, date)| {
        format!(
            "From: {from}\r\nTo: {to}\r\nSubject: {subject}\r\nDate: {date} 10:00:00 +0000\r\n\r\n"
        )
    });
    let emails = bench.letters("INBOX", &texts);
    for (by, expected) in [
        (By::From, [2, 1, 0]),
        (By::To, [1, 0, 2]),
        (By::Subject, [2, 0, 1]),
        (By::Sent, [0, 2, 1]),
    ] {
        for ascending in [true, false] {
            let sort = vec![Order { by: by.clone(), ascending }];
            let list =
                bench.list(&Among::All, EmailQuery { sort, ..query(Filter::And(Vec::new())) });
            let mut ids: Vec<_> = list.unwrap().ids.into_iter().map(|(id, _)| id).collect();
            if !ascending {
                ids.reverse();
            }
            assert_eq!(ids, expected.map(|at| emails[at].id), "{by:?} {ascending}");
        }
    }
}

#[test]
fn an_anchor_outside_the_list_and_too_large_a_filter_are_refused() {
    let mut bench = Bench::with_ada();
    let here = bench.letters("INBOX", &[letter("a", "a", &[])]).remove(0);
    let there = bench.letters("Sent", &[letter("b", "b", &[])]).remove(0);
    let start = Start::Anchor(there.id, 0);
    let list = bench.list(&Among::All, EmailQuery { start, ..query(Filter::In(here.folder)) });
    assert_eq!(list, Err(Refusal::NotFound));
    let fits = |count| {
        read::emails::texts_in(&query(Filter::Or(vec![Filter::HasAttachment; count]))).is_ok()
    };
    assert!(fits(EmailQuery::MAX_FILTERS - 1) && !fits(EmailQuery::MAX_FILTERS));
}
