//! Tests threading, email edits and access restrictions.

use super::*;
use crate::{Sorted, Unedited, Way};

#[test]
fn a_thread_needs_a_shared_id_and_the_same_subject_and_is_never_merged() {
    let mut bench = Bench::with_ada();
    let emails = bench.letters(
        "INBOX",
        &[
            letter("answer", "Re: Plan", &["root"]),
            letter("root", "Plan", &[]),
            letter("other", "AW: [team] Re: plan", &["root", "answer"]),
            letter("hijack", "Re: Lunch", &["root"]),
            letter("twin", "Plan", &[]),
            letter("both", "Re: Plan", &["twin", "root"]),
            "Subject: Plan\r\n\r\none".into(),
            "Subject: Plan\r\n\r\ntwo".into(),
        ],
    );
    let first = |email: &Email| emails.iter().position(|one| one.thread == email.thread).unwrap();
    assert_eq!(emails.iter().map(first).collect::<Vec<_>>(), [0, 0, 0, 3, 4, 4, 6, 7]);
    let counts = EmailCounts { emails: 8, unread: 8, threads: 5, unread_threads: 5 };
    assert_eq!(bench.counts(emails[0].folder), counts);
}

#[test]
fn a_thread_that_is_full_is_followed_by_another() {
    let mut bench = Bench::with_ada();
    let texts: Vec<_> = (0..205).map(|at| letter(&at.to_string(), "Long", &["root"])).collect();
    let emails = bench.letters("INBOX", &texts);
    let sizes = emails.chunk_by(|one, other| one.thread == other.thread).map(<[Email]>::len);
    assert_eq!(sizes.collect::<Vec<_>>(), [100, 100, 5]);
}

#[test]
fn nothing_of_another_folder_shows() {
    let mut bench = Bench::with_ada();
    let secret = bench.letters("Sent", &[letter("a", "Plan", &[])]).remove(0);
    let open = bench.letters("INBOX", &[letter("b", "Plan", &["a"])]).remove(0);
    let (among, since) = (Among::Only(vec![open.folder]), bench.state().state.into());
    bench.edit(vec![(secret.id, flagged(Flags::FLAGGED, &[]))], May::default());
    assert_eq!((open.thread, bench.get(&among, vec![secret.id])), (secret.thread, vec![]));
    assert_ne!(open.thread.0, secret.id.0);
    let threads = bench.ask(&among, EmailQuestion::Threads(vec![open.thread])).unwrap().value;
    let thread = crate::EmailThread { id: open.thread, emails: vec![open.id] };
    assert_eq!(threads, EmailAnswer::Threads(vec![thread]));
    let items = EmailQuestion::Items { folder: secret.folder, uids: vec![secret.uid] };
    assert_eq!(bench.ask(&among, items).unwrap().value, EmailAnswer::Emails(vec![]));
    for filter in [Filter::In(secret.folder), Filter::SomeInThread(Keyword::System(Flags::FLAGGED))]
    {
        assert_eq!(bench.list(&among, query(filter.clone())).unwrap().total, Some(0));
        assert_ne!(bench.list(&Among::All, query(filter)).unwrap().total, Some(0));
    }
    assert_eq!(bench.changes(&among, since, 9).unwrap().updated, []);
    assert_eq!(bench.changes(&Among::All, since, 9).unwrap().updated, [secret.id]);
}

#[test]
fn each_edit_is_done_wholly_or_not_at_all_as_far_as_it_is_allowed() {
    let mut bench = Bench::with_ada();
    let email = bench.letters("INBOX", &[letter("a", "a", &[])]).remove(0);
    let secret = bench.letters("Sent", &[letter("b", "b", &[])]).remove(0);
    let (inbox, trash) = (email.folder, bench.folder(ADA, "Trash").id);
    let nowhere = || Among::Only(Vec::new());
    let (see, mark_seen) = (Among::Only(vec![inbox, trash]), Among::Only(vec![inbox]));
    let reader = May { see, mark_seen, flag: nowhere(), add: Among::All, remove: nowhere() };
    let seen = vec![(FlagChange::Add, flags(Flags::SEEN, &[]))];
    let state = bench.state().state;
    for (id, edit, why) in [
        (secret.id, Edit::Destroy, Unedited::NotFound),
        (EmailId(1), Edit::Destroy, Unedited::NotFound),
        (email.id, Edit::Destroy, Unedited::Forbidden),
        (email.id, flagged(Flags::SEEN, &["word"]), Unedited::Forbidden),
        (email.id, Edit::Update { flags: seen, to: Some(trash) }, Unedited::Forbidden),
        (email.id, moved_to(secret.folder), Unedited::NoSuchFolder),
        (email.id, flagged(0, &["two words"]), Unedited::Keywords),
    ] {
        assert_eq!(bench.edit(vec![(id, edit)], reader.clone()).outcomes, [Err(why)]);
    }
    assert_eq!(
        (bench.state().state, bench.get(&Among::All, vec![email.id])),
        (state, vec![email.clone()])
    );
    let edits = vec![(email.id, Edit::Destroy), (email.id, flagged(Flags::SEEN, &[]))];
    let edited = bench.edit(edits, reader);
    assert!(edited.old_state == state && edited.outcomes[0].is_err() && edited.outcomes[1].is_ok());
    let edit = |count, state| {
        let edits = vec![(email.id, Edit::Destroy); count];
        change(EmailChange::Edit { edits, only_in: Some(state), may: May::default() })
    };
    assert_eq!(bench.request(edit(1, state)), Response::Refused(Refusal::Changed));
    let now = bench.state().state;
    assert!(matches!(bench.request(edit(501, now)), Response::Refused(Refusal::Limit(_))));
    assert_eq!(bench.items(ADA, inbox)[0].flags.system, Flags::SEEN);
    bench.done(edit(500, now));
    assert!(bench.items(ADA, inbox).is_empty());
}

#[test]
fn edits_say_what_is_spam_as_moves_and_keywords_of_items_do() {
    let mut bench = Bench::with_ada();
    let emails = bench.letters("INBOX", &["a", "b", "c", "d"].map(|id| letter(id, id, &[])));
    let (from, junk) = (emails[0].folder, bench.folder(ADA, "Junk").id);
    let edits =
        [moved_to(junk), flagged(0, &["$NotJunk"]), moved_to(junk), flagged(Flags::SEEN, &[])];
    let edits = emails.iter().map(|email| email.id).zip(edits).collect();
    let request = change(EmailChange::Edit { edits, only_in: None, may: May::default() });
    let sorted = Sorted::of_edits(Sorted::verdicts(&request).unwrap(), &bench.request(request));
    let moved =
        Sorted { mailbox: ADA, way: Way::Moved { from, to: "Junk".into() }, uids: vec![1, 2] };
    let way = Way::Marked { folder: from, is_spam: false };
    assert_eq!(sorted, [moved, Sorted { mailbox: ADA, way, uids: vec![2] }]);
}
