//! Compares email queries with a naive reference implementation.

use std::{cmp::Ordering, collections::BTreeSet};

use rand::{RngExt, rngs::StdRng};

use super::*;

fn has_keyword(email: &Email, keyword: &Keyword) -> bool {
    match keyword {
        Keyword::System(bit) => email.flags.system & bit != 0,
        Keyword::Word(word) => {
            email.flags.keywords.iter().any(|one| one.eq_ignore_ascii_case(word))
        }
    }
}

fn matches_filter(filter: &EmailFilter, email: &Email, all: &[Email]) -> bool {
    let mut thread = all.iter().filter(|other| other.thread == email.thread);
    match filter {
        EmailFilter::And(each) => each.iter().all(|one| matches_filter(one, email, all)),
        EmailFilter::Or(each) => each.iter().any(|one| matches_filter(one, email, all)),
        EmailFilter::Not(each) => !each.iter().any(|one| matches_filter(one, email, all)),
        EmailFilter::In(folder) => email.folder == *folder,
        EmailFilter::NotIn(folders) => !folders.contains(&email.folder),
        EmailFilter::Before(time) => email.received < *time,
        EmailFilter::After(time) => email.received >= *time,
        EmailFilter::MinSize(size) => u64::from(email.size) >= *size,
        EmailFilter::MaxSize(size) => u64::from(email.size) < *size,
        EmailFilter::HasKeyword(keyword) => has_keyword(email, keyword),
        EmailFilter::AllInThread(keyword) => thread.all(|other| has_keyword(other, keyword)),
        EmailFilter::SomeInThread(keyword) => thread.any(|other| has_keyword(other, keyword)),
        other => panic!("{other:?}"),
    }
}

fn compare_emails(sort: &[EmailComparator], one: &Email, other: &Email, all: &[Email]) -> Ordering {
    let value = |by: &EmailSortProperty, email: &Email| match by {
        EmailSortProperty::Received => email.received.0,
        EmailSortProperty::Size => email.size.into(),
        EmailSortProperty::HasKeyword(keyword) => has_keyword(email, keyword).into(),
        EmailSortProperty::SomeInThread(keyword) => {
            matches_filter(&EmailFilter::SomeInThread(keyword.clone()), email, all).into()
        }
        other => panic!("{other:?}"),
    };
    let directed = |order: &EmailComparator, found: Ordering| {
        if order.ascending { found } else { found.reverse() }
    };
    let keys =
        sort.iter().map(|key| directed(key, value(&key.by, one).cmp(&value(&key.by, other))));
    keys.fold(Ordering::Equal, Ordering::then)
        .then(directed(sort.last().unwrap(), one.id.cmp(&other.id)))
}

pub(super) fn filters_and_sorts(inbox: FolderId) -> Vec<(EmailFilter, Vec<EmailComparator>)> {
    let (seen, word) = (Keyword::System(Flags::SEEN), Keyword::Word("wORD".into()));
    let (time, key) =
        (Timestamp(1_700_000_000_010), |by, ascending| EmailComparator { by, ascending });
    let newest = || vec![key(EmailSortProperty::Received, false)];
    let unseen = EmailFilter::Not(vec![EmailFilter::HasKeyword(seen.clone())]);
    vec![
        (EmailFilter::In(inbox), newest()),
        (
            EmailFilter::And(vec![EmailFilter::In(inbox)]),
            vec![key(EmailSortProperty::Received, true)],
        ),
        (EmailFilter::And(vec![EmailFilter::In(inbox), unseen]), newest()),
        (
            EmailFilter::NotIn([inbox].into()),
            vec![
                key(EmailSortProperty::HasKeyword(word.clone()), false),
                key(EmailSortProperty::Size, true),
            ],
        ),
        (
            EmailFilter::Or(vec![
                EmailFilter::AllInThread(seen.clone()),
                EmailFilter::Before(time),
            ]),
            newest(),
        ),
        (
            EmailFilter::And(vec![EmailFilter::SomeInThread(word), EmailFilter::MaxSize(63)]),
            newest(),
        ),
        (
            EmailFilter::Or(vec![EmailFilter::After(time), EmailFilter::MinSize(63)]),
            vec![
                key(EmailSortProperty::SomeInThread(seen), true),
                key(EmailSortProperty::Received, false),
            ],
        ),
    ]
}

/// Runs the same queries on every call, so that their cached results must be kept up to date, and
/// requests different pages each time.
pub(super) fn check_queries(
    bench: &mut TestBench,
    among: &FolderScope,
    all: &[Email],
    random: &mut StdRng,
) {
    let lists = filters_and_sorts(bench.folder(ADA, "INBOX").id);
    for ((filter, sort), collapse) in lists.iter().flat_map(|list| [(list, false), (list, true)]) {
        let mut list: Vec<_> =
            all.iter().filter(|email| matches_filter(filter, email, all)).collect();
        list.sort_by(|one, other| compare_emails(sort, one, other, all));
        let mut threads = BTreeSet::new();
        list.retain(|email| threads.insert(email.thread) || !collapse);
        let length = list.len() as i64;
        let (at, offset) = (random.random_range(0..=length), random.random_range(-3..4));
        let mut starts =
            vec![(QueryStart::Position(at), at), (QueryStart::Position(-1 - at), length - 1 - at)];
        starts.extend(
            list.get(at as usize).map(|one| (QueryStart::Anchor(one.id, offset), at + offset)),
        );
        for (start, position) in starts {
            let (limit, total) = (random.random_range(0..7), random.random::<bool>());
            let (filter, sort, position) = (filter.clone(), sort.clone(), position.max(0) as u64);
            let query = EmailQuery { filter, sort, collapse, start, limit, total };
            let part = list.iter().skip(position as usize).take(limit as usize);
            let ids = part.map(|email| (email.id, email.thread)).collect();
            let expected =
                EmailQueryResult { ids, position, total: total.then_some(length as u64) };
            assert_eq!(bench.list(among, query.clone()), Ok(expected), "{query:?}");
        }
    }
}

/// A full-text condition inside `Or` is evaluated for each email, whereas one at the top level
/// filters a cached result. Both must agree while the mailbox changes.
#[test]
fn search_in_cached_result_equals_evaluation_of_each_email() {
    let mut bench = TestBench::with_ada();
    let mut user = random_user::RandomUser::new(3, &mut bench);
    let word = EmailFilter::FullText(crate::TextField::Text, "word".into());
    let bodies = vec![(word.clone(), (1..2000).filter(|body| body % 3 != 0).collect())];
    let text_matches = TextMatches { bodies, ..TextMatches::default() };
    let mut most = 0;
    for _ in 0..8 {
        (0..40).for_each(|_| user.step(&mut bench));
        bench.assign_email_ids();
        let lists = filters_and_sorts(bench.folder(ADA, "INBOX").id);
        let view = MailboxView::load(&bench.reader, ADA, &FolderScope::All).unwrap();
        for ((filter, sort), collapse) in lists.iter().flat_map(|one| [(one, false), (one, true)]) {
            let [cached, evaluated] =
                [word.clone(), EmailFilter::Or(vec![word.clone()])].map(|word| {
                    let filter = EmailFilter::And(vec![word, filter.clone()]);
                    let query = EmailQuery { sort: sort.clone(), collapse, ..query(filter) };
                    let request = EmailRequest::Query(query.into());
                    view.execute(&request, &bench.memory.queries, &text_matches).unwrap().value
                });
            assert_eq!(cached, evaluated, "{filter:?} {sort:?} {collapse}");
            let EmailResponse::Query(found) = cached else { panic!("{cached:?}") };
            most = most.max(found.ids.len());
        }
    }
    assert!(most > 2, "{most}");
}

#[test]
fn queries_sort_by_sender_recipient_subject_and_date() {
    let mut bench = TestBench::with_ada();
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
    let emails = bench.append_emails("INBOX", &texts);
    for (by, expected) in [
        (EmailSortProperty::From, [2, 1, 0]),
        (EmailSortProperty::To, [1, 0, 2]),
        (EmailSortProperty::Subject, [2, 0, 1]),
        (EmailSortProperty::Sent, [0, 2, 1]),
    ] {
        for ascending in [true, false] {
            let sort = vec![EmailComparator { by: by.clone(), ascending }];
            let list = bench.list(
                &FolderScope::All,
                EmailQuery { sort, ..query(EmailFilter::And(Vec::new())) },
            );
            let mut ids: Vec<_> = list.unwrap().ids.into_iter().map(|(id, _)| id).collect();
            if !ascending {
                ids.reverse();
            }
            assert_eq!(ids, expected.map(|at| emails[at].id), "{by:?} {ascending}");
        }
    }
}

#[test]
fn unknown_anchor_and_oversized_filter_are_rejected() {
    let mut bench = TestBench::with_ada();
    let here = bench.append_emails("INBOX", &[message("a", "a", &[])]).remove(0);
    let there = bench.append_emails("Sent", &[message("b", "b", &[])]).remove(0);
    let start = QueryStart::Anchor(there.id, 0);
    let list =
        bench.list(&FolderScope::All, EmailQuery { start, ..query(EmailFilter::In(here.folder)) });
    assert_eq!(list, Err(Refusal::NotFound));
    let fits = |count| {
        read::emails::text_conditions(&query(EmailFilter::Or(vec![
            EmailFilter::HasAttachment;
            count
        ])))
        .is_ok()
    };
    assert!(fits(EmailQuery::MAX_FILTERS - 1) && !fits(EmailQuery::MAX_FILTERS));
}
