//! Tests the items that users cannot see: those that a hold preserves, and restricted ones.

use super::{objects::put, *};
use crate::RecoverableScope;

impl TestBench {
    /// Counts the items that are ordinary, restricted, deleted and of any class.
    fn count_by_scope(&mut self) -> [usize; 4] {
        use RecoverableScope::*;
        [Ordinary, Restricted, Deleted, All].map(|scope| {
            let (filter, text) = (everything(), String::new());
            let query = RecoverableQuery::ItemsIn { scope, filter, text, after: None, limit: 100 };
            let RecoverableResponse::Items(page) = self.query_recoverable(ADA, query) else {
                panic!()
            };
            page.items.len()
        })
    }

    fn change_on_hold(&mut self, change: RecoverableChange) {
        self.request_ok(with_actor(ON_HOLD, Request::ChangeRecoverable { mailbox: ADA, change }));
    }
}

fn everything() -> RecoverableFilter {
    RecoverableFilter { include_replaced: true, ..RecoverableFilter::default() }
}

#[test]
fn preserved_items_are_kept_once_and_cannot_be_recovered() {
    let mut bench = TestBench::with_ada();
    let calendar = bench.create_calendar("work", "Work");
    for text in ["first", "second", "second"] {
        let request = Box::new(put(calendar, "a", "1", text));
        bench.request_ok(with_actor(ON_HOLD, Request::Preserving { request }));
    }
    for _ in 0..2 {
        let (origin, message) = (FolderUse::Sent, Message(message("sent").into()));
        bench.change_on_hold(RecoverableChange::Preserve { origin, message });
    }
    assert_eq!(bench.count_by_scope(), [0, 0, 0, 2]);
    assert_eq!(bench.usage(ADA).items, 1);
    assert_eq!(bench.recover(everything(), None).items, 0);

    let purged =
        bench.change_recoverable(ADA, RETAIN_30_DAYS, RecoverableChange::Purge(everything()));
    assert_eq!((purged.items, bench.count_by_scope()), (2, [0; 4]));
}

#[test]
fn restricted_items_are_hidden_until_the_restriction_is_lifted() {
    let mut bench = TestBench::with_ada();
    bench.append_and_delete("INBOX", "ordinary");
    bench.append_and_delete("INBOX", "removed");
    let items = vec![bench.recoverable_items()[0].id];
    let by_id = RecoverableFilter { items: Some(items.clone()), ..RecoverableFilter::default() };
    bench.change_on_hold(RecoverableChange::SetRestricted {
        items: items.clone(),
        is_restricted: true,
    });
    assert_eq!(bench.count_by_scope(), [1, 1, 2, 2]);
    assert_eq!(subjects(&bench.recoverable_items()), ["ordinary"]);
    let RecoverableResponse::Folders(folders) =
        bench.query_recoverable(ADA, RecoverableQuery::Folders)
    else {
        panic!()
    };
    assert_eq!((folders[0].items, folders[0].bytes), (1, message("ordinary").len() as u64));
    assert_eq!(bench.recover(by_id.clone(), None).items, 0);
    assert_eq!(bench.recover(everything(), None).items, 1);

    bench.change_on_hold(RecoverableChange::SetRestricted { items, is_restricted: false });
    assert_eq!(bench.recover(by_id, None).items, 1);
}
