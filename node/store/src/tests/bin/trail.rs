//! Tests the mailbox audit log, which records who moved or deleted items.

use super::*;
use crate::{Action, Trace, TrailQuestion};

impl Bench {
    pub(super) fn trail(&mut self, mailbox: MailboxId, text: &str, limit: u32) -> Vec<Trace> {
        let (mut all, mut after) = (Vec::new(), None);
        loop {
            let question = TrailQuestion { text: text.into(), since: None, after, limit };
            let BinAnswer::Trail(page) = self.about(mailbox, BinQuestion::Trail(question)) else {
                panic!()
            };
            all.extend(page.traces);
            after = page.next;
            if after.is_none() {
                return all;
            }
        }
    }

    fn move_all(&mut self, from: &str, to: &str) -> Request {
        let (folder, uids) = (self.folder(ADA, from).id, UidSet(vec![ALL]));
        Request::Move { mailbox: ADA, folder, uids, to: to.into() }
    }
}

#[test]
fn each_move_and_deletion_is_found_by_what_people_know_of_the_message() {
    let mut bench = Bench::with_ada();
    bench.fill("INBOX", &[letter("=?utf-8?q?Gr=C3=BC=C3=9Fe?="), letter("other")]);
    bench.fill("a", &[]);
    let request = bench.move_all("INBOX", "a");
    bench.act(request);
    let folder = bench.folder(ADA, "a").id;
    bench.done(Request::CopyWithin { mailbox: ADA, folder, uids: set(&[1]), to: "Junk".into() });
    for request in
        [bench.removal("a", &[1]), bench.removal("Junk", &[1]), rename("a", "b"), discard("b")]
    {
        bench.now.0 += 1;
        bench.act(request);
    }
    // A rejected request leaves no audit entry.
    bench.request(acted(MONTH, rename("Sent", "Trash")));
    bench.recover(from("Junk"), None);
    let way = |all: Vec<Trace>| -> Vec<_> {
        all.into_iter()
            .map(|one| (one.action, format!("{}>{}", one.from, one.to.unwrap_or_default())))
            .collect()
    };
    let expected = [
        (Action::Recovered, "Junk>Junk"),
        (Action::Deleted, "Junk>"),
        (Action::Moved, "a>Junk"),
        (Action::Moved, "INBOX>a"),
    ];
    assert_eq!(
        way(bench.trail(ADA, "GRÜSSE", 1)),
        expected.map(|(what, way)| (what, way.to_owned()))
    );
    let all = bench.trail(ADA, "mailer", 2);
    assert_eq!((all.len(), &all[1].by, all[1].at), (7, &ada(), bench.now));
    assert_eq!(
        (all[1].action, all[1].items, all[2].action),
        (Action::FolderDeleted, 1, Action::FolderMoved)
    );
    assert_eq!((bench.trail(ADA, "<other@x>", 9).len(), bench.trail(ADA, "bob@", 9).len()), (1, 5));
}

#[test]
fn a_trail_has_the_last_lines_only_and_goes_with_its_mailbox() {
    let mut bench = Bench::with_ada();
    bench.fill("INBOX", &letters(250));
    for _ in 0..3 {
        for (from, to) in [("INBOX", "Trash"), ("Trash", "INBOX")] {
            let request = bench.move_all(from, to);
            bench.act(request);
        }
    }
    let lines = bench.trail(ADA, "", 70);
    assert_eq!(lines.len() as u64, Trace::MAX);
    assert_eq!(lines[249].message.as_ref().unwrap().subject, "n0");
    bench.delete("INBOX", "last");
    bench.done(Request::DiscardMailbox { mailbox: ADA });
    bench.sweep_all();
    assert_eq!(["trail", "items", "bodies", "properties"].map(|table| bench.rows(table)), [0; 4]);
}
