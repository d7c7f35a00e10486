//! Tests threading, email edits and access restrictions.

use super::*;
use crate::{EditError, FeedbackAction, SpamFeedback};

#[test]
fn threads_require_shared_id_and_subject_and_never_merge() {
    let mut bench = TestBench::with_ada();
    let emails = bench.append_emails(
        "INBOX",
        &[
            message("answer", "Re: Plan", &["root"]),
            message("root", "Plan", &[]),
            message("other", "AW: [team] Re: plan", &["root", "answer"]),
            message("hijack", "Re: Lunch", &["root"]),
            message("twin", "Plan", &[]),
            message("both", "Re: Plan", &["twin", "root"]),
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
fn reply_with_additions_to_its_subject_stays_in_the_thread() {
    for (subject, references, is_joined) in [
        ("URGENT Re: Case 7 - still waiting", &["root"][..], true),
        ("Dringend: AW: Case 7", &["root"], true),
        ("Re: Case 7 (second reminder)", &["root", "unknown"], true),
        ("Re: Case 7, please answer!", &["root"], true),
        ("Re: Case 71", &["root"], false),
        ("Re: Lunch - Case 7", &["root"], false),
        ("URGENT Re: Case 7 - still waiting", &["unknown"], false),
    ] {
        let messages = [message("root", "Case 7", &[]), message("reply", subject, references)];
        let emails = TestBench::with_ada().append_emails("INBOX", &messages);
        assert_eq!(emails[0].thread == emails[1].thread, is_joined, "{subject}");
    }
}

#[test]
fn full_thread_overflows_into_new_thread() {
    let mut bench = TestBench::with_ada();
    let texts: Vec<_> = (0..205).map(|at| message(&at.to_string(), "Long", &["root"])).collect();
    let emails = bench.append_emails("INBOX", &texts);
    let sizes = emails.chunk_by(|one, other| one.thread == other.thread).map(<[Email]>::len);
    assert_eq!(sizes.collect::<Vec<_>>(), [100, 100, 5]);
}

#[test]
fn emails_in_inaccessible_folders_are_hidden() {
    let mut bench = TestBench::with_ada();
    let secret = bench.append_emails("Sent", &[message("a", "Plan", &[])]).remove(0);
    let visible = bench.append_emails("INBOX", &[message("b", "Plan", &["a"])]).remove(0);
    let (among, since) = (FolderScope::Only(vec![visible.folder]), bench.state().state.into());
    bench.edit(vec![(secret.id, add_flags_edit(Flags::FLAGGED, &[]))], EmailRights::default());
    assert_eq!((visible.thread, bench.get(&among, vec![secret.id])), (secret.thread, vec![]));
    assert_ne!(visible.thread.0, secret.id.0);
    let threads =
        bench.read_emails(&among, EmailRequest::Threads(vec![visible.thread])).unwrap().value;
    let thread = crate::EmailThread { id: visible.thread, emails: vec![visible.id] };
    assert_eq!(threads, EmailResponse::Threads(vec![thread]));
    let items = EmailRequest::Items { folder: secret.folder, uids: vec![secret.uid] };
    assert_eq!(bench.read_emails(&among, items).unwrap().value, EmailResponse::Emails(vec![]));
    for filter in
        [EmailFilter::In(secret.folder), EmailFilter::SomeInThread(Keyword::System(Flags::FLAGGED))]
    {
        assert_eq!(bench.list(&among, query(filter.clone())).unwrap().total, Some(0));
        assert_ne!(bench.list(&FolderScope::All, query(filter)).unwrap().total, Some(0));
    }
    assert_eq!(bench.changes(&among, since, 9).unwrap().updated, []);
    assert_eq!(bench.changes(&FolderScope::All, since, 9).unwrap().updated, [secret.id]);
}

#[test]
fn each_edit_is_atomic_and_checked_against_permissions() {
    let mut bench = TestBench::with_ada();
    let email = bench.append_emails("INBOX", &[message("a", "a", &[])]).remove(0);
    let secret = bench.append_emails("Sent", &[message("b", "b", &[])]).remove(0);
    let (inbox, trash) = (email.folder, bench.folder(ADA, "Trash").id);
    let nowhere = || FolderScope::Only(Vec::new());
    let (read, set_seen) = (FolderScope::Only(vec![inbox, trash]), FolderScope::Only(vec![inbox]));
    let reader = EmailRights {
        read,
        set_seen,
        set_flags: nowhere(),
        add: FolderScope::All,
        remove: nowhere(),
    };
    let seen = vec![(FlagChange::Add, flags(Flags::SEEN, &[]))];
    let state = bench.state().state;
    for (id, edit, reason) in [
        (secret.id, EmailEdit::Destroy, EditError::NotFound),
        (EmailId(1), EmailEdit::Destroy, EditError::NotFound),
        (email.id, EmailEdit::Destroy, EditError::Forbidden),
        (email.id, add_flags_edit(Flags::SEEN, &["word"]), EditError::Forbidden),
        (email.id, EmailEdit::Update { flags: seen, to: Some(trash) }, EditError::Forbidden),
        (email.id, move_edit(secret.folder), EditError::NoSuchFolder),
        (email.id, add_flags_edit(0, &["two words"]), EditError::InvalidKeywords),
    ] {
        assert_eq!(bench.edit(vec![(id, edit)], reader.clone()).outcomes, [Err(reason)]);
    }
    assert_eq!(
        (bench.state().state, bench.get(&FolderScope::All, vec![email.id])),
        (state, vec![email.clone()])
    );
    let edits = vec![(email.id, EmailEdit::Destroy), (email.id, add_flags_edit(Flags::SEEN, &[]))];
    let edited = bench.edit(edits, reader);
    assert!(edited.old_state == state && edited.outcomes[0].is_err() && edited.outcomes[1].is_ok());
    let edit = |count, state| {
        let edits = vec![(email.id, EmailEdit::Destroy); count];
        change(EmailChange::Edit {
            edits,
            if_in_state: Some(state),
            rights: EmailRights::default(),
        })
    };
    assert_eq!(bench.request(edit(1, state)), Response::Refused(Refusal::PreconditionFailed));
    let now = bench.state().state;
    assert!(matches!(bench.request(edit(501, now)), Response::Refused(Refusal::Limit(_))));
    assert_eq!(bench.items(ADA, inbox)[0].flags.system, Flags::SEEN);
    bench.request_ok(edit(500, now));
    assert!(bench.items(ADA, inbox).is_empty());
}

#[test]
fn email_edits_produce_spam_feedback_like_item_changes() {
    let mut bench = TestBench::with_ada();
    let emails = bench.append_emails("INBOX", &["a", "b", "c", "d"].map(|id| message(id, id, &[])));
    let (from, junk) = (emails[0].folder, bench.folder(ADA, "Junk").id);
    let edits = [
        move_edit(junk),
        add_flags_edit(0, &["$NotJunk"]),
        move_edit(junk),
        add_flags_edit(Flags::SEEN, &[]),
    ];
    let edits = emails.iter().map(|email| email.id).zip(edits).collect();
    let request =
        change(EmailChange::Edit { edits, if_in_state: None, rights: EmailRights::default() });
    let sorted = SpamFeedback::from_edits(
        ADA,
        SpamFeedback::verdicts(&request).unwrap(),
        &bench.request(request),
    );
    let moved = SpamFeedback {
        mailbox: ADA,
        user: ADA,
        action: FeedbackAction::Moved { from, to: "Junk".into() },
        uids: vec![1, 2],
    };
    let action = FeedbackAction::Marked { folder: from, is_spam: false };
    assert_eq!(sorted, [moved, SpamFeedback { mailbox: ADA, user: ADA, action, uids: vec![2] }]);
}
