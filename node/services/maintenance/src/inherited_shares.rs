//! Completes the inheritance of shares after an update, and after a move of a folder that was
//! interrupted.

use std::{sync::Arc, time::Duration};

use posthouse_directory::{Account, Actor, CopiedShares, new_id};
use posthouse_jobs::{Job, Leadership, NodeState, fail_run};
use posthouse_mailbox::{MailboxView, ReducedShare, ShareInheritance};
use posthouse_mta::{
    Mta,
    notices::{Catalogue, Text},
};
use posthouse_store::DeliveryId;

const INTERVAL: Duration = Duration::from_secs(2);
/// The interval at which all parents are compared.
const COMPARISON_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// The delay after a mailbox has failed, because each attempt reads the whole audit log.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// Runs until the future is dropped.
pub(super) async fn run(parts: NodeState, mail: Arc<Mta>) {
    let clock = &parts.env.clock;
    let mut next_comparison = clock.monotonic() + COMPARISON_INTERVAL;
    let mut next_adoption = clock.monotonic();
    let mut job = Job::every(INTERVAL, &parts.env);
    while job.next_run().await {
        let now = clock.monotonic();
        if !Leadership::WithQuorum.is_held(&parts.directory, parts.node) {
            continue;
        }
        if now >= next_adoption && !parts.directory.get_all::<CopiedShares>().is_empty() {
            adopt_copies(&parts, &mail).await;
            next_adoption = clock.monotonic() + RETRY_DELAY;
        } else if now >= next_comparison {
            follow_parents(&parts).await;
            next_comparison = clock.monotonic() + COMPARISON_INTERVAL;
        } else {
            job.keep_last_result();
        }
    }
}

fn inheritance<'a>(parts: &'a NodeState, view: &'a MailboxView) -> ShareInheritance<'a> {
    ShareInheritance {
        directory: &parts.directory,
        client: parts.stores.mailbox(view.mailbox()),
        view,
        actor: Actor::System("inherited shares".into()),
    }
}

async fn follow_parents(parts: &NodeState) {
    for owner in parts.directory.inheriting_owners() {
        let Some(view) = parts.directory.account(owner).map(MailboxView::for_owner) else {
            continue;
        };
        if let Err(error) = inheritance(parts, &view).follow_parents().await {
            fail_run(format!("cannot check the inherited shares of {}: {error}", view.owner.name));
        }
    }
}

async fn adopt_copies(parts: &NodeState, mail: &Mta) {
    let history = match parts.directory.share_history().await {
        Ok(history) => history,
        Err(error) => return fail_run(format!("cannot read the audit log: {error}")),
    };
    for (owner, _) in parts.directory.get_all::<CopiedShares>() {
        let Some(view) = parts.directory.account(owner).map(MailboxView::for_owner) else {
            continue;
        };
        let (name, mut reduced) = (&view.owner.name, Vec::new());
        if let Err(error) = inheritance(parts, &view).adopt_copies(&history, &mut reduced).await {
            fail_run(format!("cannot convert the copied shares of {name}: {error}"));
        }
        if !reduced.is_empty()
            && view.has_inbox()
            && let Err(error) = notify(parts, mail, &view.owner, &reduced).await
        {
            fail_run(format!("cannot tell {name} which copied shares have ended: {error}"));
        }
    }
}

async fn notify(
    parts: &NodeState,
    mail: &Mta,
    owner: &Account,
    reduced: &[ReducedShare],
) -> Result<(), String> {
    let texts = Catalogue::for_account(&parts.directory, &parts.stores, owner.id).await;
    let lines = reduced.iter().map(|share| format!("{}: {}", share.folder, share.grantee));
    let text = texts.format(Text::CopiedShares, &[("shares", &Vec::from_iter(lines).join("\n"))]);
    let delivery = DeliveryId(new_id().as_u128());
    mail.notify_user(owner, delivery, texts.get(Text::CopiedSharesSubject), &text).await
}

#[cfg(test)]
mod tests {
    use posthouse_directory::{AccountId, Change, Share, ShareAccess::Read};
    use posthouse_store::FolderUse;
    use posthouse_testkit::TestNode;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn owner_is_told_once_of_a_copy_that_ends() {
        let node = TestNode::builder().users(&["anna", "ben"]).start().await;
        let [anna, ben] = ["anna", "ben"].map(|name| AccountId(node.mailbox(name).0));
        let store = node.stores.mailbox(node.mailbox("anna"));
        let inbox = store.folder("INBOX").await.unwrap().id.0;
        let copy = store.create_folder("INBOX/Salaries", FolderUse::None).await.unwrap().id.0;
        for (folder, access) in [(inbox, Some(Read)), (copy, Some(Read)), (inbox, None)] {
            node.change(Share::set(anna, folder, ben, access)).await;
        }
        node.change(Change::put(anna, &CopiedShares {})).await;

        for _ in 0..2 {
            adopt_copies(&node.state(), &node.new_mta()).await;
        }
        assert_eq!(node.directory.shared_with(ben), []);
        let notices = node.inbox("anna").await;
        assert_eq!(notices.len(), 1);
        assert!(notices[0].contains("INBOX/Salaries: ben@example.test"), "{notices:?}");
    }
}
