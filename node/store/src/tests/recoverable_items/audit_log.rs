//! Tests the mailbox audit log, which records who moved or deleted items.

use super::*;
use crate::{AuditAction, AuditLogQuery, AuditRecord};

impl TestBench {
    pub(super) fn audit_log(
        &mut self,
        mailbox: MailboxId,
        text: &str,
        limit: u32,
    ) -> Vec<AuditRecord> {
        let (mut all, mut after) = (Vec::new(), None);
        loop {
            let question = AuditLogQuery { text: text.into(), since: None, after, limit };
            let RecoverableResponse::AuditLog(page) =
                self.query_recoverable(mailbox, RecoverableQuery::AuditLog(question))
            else {
                panic!()
            };
            all.extend(page.records);
            after = page.next;
            if after.is_none() {
                return all;
            }
        }
    }

    fn move_all_request(&mut self, from: &str, to: &str) -> Request {
        let (folder, uids) = (self.folder(ADA, from).id, UidSet(vec![ALL]));
        Request::Move { mailbox: ADA, folder, uids, to: to.into() }
    }
}

#[test]
fn audit_entries_are_found_by_subject_sender_message_id_or_client() {
    let mut bench = TestBench::with_ada();
    bench.fill("INBOX", &[message("=?utf-8?q?Gr=C3=BC=C3=9Fe?="), message("other")]);
    bench.fill("a", &[]);
    let request = bench.move_all_request("INBOX", "a");
    bench.request_as_ada(request);
    let folder = bench.folder(ADA, "a").id;
    bench.request_ok(Request::CopyWithin {
        mailbox: ADA,
        folder,
        uids: uid_set(&[1]),
        to: "Junk".into(),
    });
    for request in [
        bench.remove_request("a", &[1]),
        bench.remove_request("Junk", &[1]),
        rename("a", "b"),
        discard("b"),
    ] {
        bench.now.0 += 1;
        bench.request_as_ada(request);
    }
    // A rejected request leaves no audit entry.
    bench.request(with_actor(RETAIN_30_DAYS, rename("Sent", "Trash")));
    bench.recover(pick_folder("Junk"), None);
    let route = |all: Vec<AuditRecord>| -> Vec<_> {
        all.into_iter()
            .map(|one| (one.action, format!("{}>{}", one.from, one.to.unwrap_or_default())))
            .collect()
    };
    let expected = [
        (AuditAction::Recovered, "Junk>Junk"),
        (AuditAction::Deleted, "Junk>"),
        (AuditAction::Moved, "a>Junk"),
        (AuditAction::Moved, "INBOX>a"),
    ];
    assert_eq!(
        route(bench.audit_log(ADA, "GRÜSSE", 1)),
        expected.map(|(what, route)| (what, route.to_owned()))
    );
    let all = bench.audit_log(ADA, "mailer", 2);
    assert_eq!((all.len(), &all[1].by, all[1].at), (7, &ada(), bench.now));
    assert_eq!(
        (all[1].action, all[1].items, all[2].action),
        (AuditAction::FolderDeleted, 1, AuditAction::FolderMoved)
    );
    assert_eq!(
        (bench.audit_log(ADA, "<other@x>", 9).len(), bench.audit_log(ADA, "bob@", 9).len()),
        (1, 5)
    );
}

#[test]
fn audit_log_keeps_newest_entries_and_is_deleted_with_mailbox() {
    let mut bench = TestBench::with_ada();
    bench.fill("INBOX", &messages(250));
    for _ in 0..3 {
        for (from, to) in [("INBOX", "Trash"), ("Trash", "INBOX")] {
            let request = bench.move_all_request(from, to);
            bench.request_as_ada(request);
        }
    }
    let entries = bench.audit_log(ADA, "", 70);
    assert_eq!(entries.len() as u64, AuditRecord::MAX_PER_MAILBOX);
    assert_eq!(entries[249].message.as_ref().unwrap().subject, "n0");
    bench.append_and_delete("INBOX", "last");
    bench.request_ok(Request::DiscardMailbox { mailbox: ADA });
    bench.sweep_all();
    assert_eq!(
        ["trail", "items", "bodies", "properties"].map(|table| bench.row_count(table)),
        [0; 4]
    );
}
