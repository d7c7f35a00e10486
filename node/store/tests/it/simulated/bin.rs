//! Recovers deleted messages and checks that none is lost.

use std::time::Duration;

use posthouse_store::{
    Action, BinChange, BodyHash, Parts, Pick, Request, Response, Stores, TrailQuestion, UidSet,
};

use super::{clients::look, cluster::SORTED};

/// The folder into which items are recovered.
const BACK: &str = "Back";

fn removed() -> Pick {
    Pick { folder: Some("INBOX".into()), ..Pick::default() }
}

pub(crate) async fn recover(stores: &Stores) -> Option<()> {
    let change = BinChange::Recover { pick: removed(), to: Some(BACK.into()) };
    stores.take_from_bin(SORTED, change, Duration::MAX).await.ok().map(drop)
}

/// Returns all messages of [`DELETION_MAILBOX`], whether they are in INBOX, recoverable or
/// recovered. Returns `None` if a request fails or the audit log does not have exactly one entry
/// for each deletion.
pub(crate) async fn everything(stores: &Stores) -> Option<Vec<BodyHash>> {
    let bin = stores.binned(SORTED, (removed(), String::new()), None, 1000).await.ok()?;
    let mut all: Vec<_> = bin.items.iter().map(|item| item.body).collect();
    let back = stores.request(Request::Folder { mailbox: SORTED, name: BACK.into() }).await.ok()?;
    if let Response::Folder(back) = back {
        let (folder, uids, parts) = (back.id, UidSet(vec![(1, u32::MAX)]), Parts::default());
        let request = Request::Items { mailbox: SORTED, folder, uids, parts, changed_since: 0 };
        let Ok(Response::Items { items, .. }) = stores.request(request).await else { return None };
        all.extend(items.iter().map(|item| item.body));
    }
    let question = TrailQuestion { limit: 1000, ..TrailQuestion::default() };
    let trail = stores.trail(SORTED, question).await.ok()?.traces;
    (trail.iter().filter(|line| line.action == Action::Deleted).count() == all.len())
        .then_some(())?;
    all.extend(look(stores, SORTED).await?.items.iter().map(|(_, body)| *body));
    Some(all)
}
