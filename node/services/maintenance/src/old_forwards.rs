//! Tells each user once of the forwards that an earlier release stored without an author. They count
//! as the user's own, although a delegate may have written them.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::GroupId;
use posthouse_directory::{Account, Feature};
use posthouse_documents::MailboxDocuments;
use posthouse_jobs::{Job, NodeState, fail_run};
use posthouse_mailbox::MailboxRules;
use posthouse_mta::{
    Mta,
    notices::{Catalogue, Text},
};
use posthouse_store::DeliveryId;

const INTERVAL: Duration = Duration::from_secs(3600);
/// Turns the id of a user into that of the notice, so that the store discards a repetition.
const DELIVERY_MASK: u128 = u128::from_be_bytes(*b"earlier forwards");

/// Checks the stores that this node leads. It runs until the future is dropped.
pub(super) async fn run(parts: NodeState, mail: Arc<Mta>) {
    let mut job = Job::every(INTERVAL, &parts.env);
    while job.next_run().await {
        if parts.directory.supports(Feature::RuleAuthors) {
            for store in parts.stores.led_stores() {
                check_store(&parts, &mail, store).await;
            }
        }
    }
}

async fn check_store(parts: &NodeState, mail: &Mta, store: GroupId) {
    let directory = &parts.directory;
    let all = match MailboxRules::of_store(directory, &parts.stores, store).await {
        Ok(all) => all,
        Err(error) => return fail_run(format!("cannot read the mail rules: {error}")),
    };
    for (owner, rules) in all {
        let Some(owner) = directory.account(owner) else { continue };
        // The old forwards of a shared mailbox have presumed authors, which a record would replace.
        let is_reader = !owner.is_shared_mailbox()
            && !owner.has_left(parts.env.clock.now())
            && directory.address_of(&owner).is_some();
        if is_reader && let Err(error) = report(parts, mail, &owner, &rules).await {
            fail_run(format!("cannot tell {} of the forwards: {error}", owner.name));
        }
    }
}

async fn report(
    parts: &NodeState,
    mail: &Mta,
    owner: &Account,
    rules: &MailboxRules,
) -> Result<(), String> {
    let addresses = Vec::from_iter(rules.old_forwards()).join("\n");
    if addresses.is_empty() {
        return Ok(());
    }
    let texts = Catalogue::for_account(&parts.directory, &parts.stores, owner.id).await;
    let text = texts.format(Text::OldForwards, &[("addresses", &addresses)]);
    let delivery = DeliveryId(owner.id.0.as_u128() ^ DELIVERY_MASK);
    mail.notify_user(owner, delivery, texts.get(Text::OldForwardsSubject), &text).await?;
    let documents = MailboxDocuments::new(&parts.directory, &parts.stores, owner.id);
    rules.adopt_old_forwards(documents).await.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use posthouse_directory::{AccountId, Change};
    use posthouse_filter::rules::StoredScript;
    use posthouse_testkit::{TestNode, actor};

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn owner_is_told_once_of_a_forward_without_an_author() {
        let node = TestNode::builder().users(&["anna", "ben"]).start().await;
        let text = "redirect \"carl@example.test\";".to_owned();
        let script = StoredScript { name: "Custom".into(), text, active: true };
        for (name, is_old) in [("anna", true), ("ben", false)] {
            let mailbox = node.mailbox(name);
            let documents =
                MailboxDocuments::new(&node.directory, &node.stores, AccountId(mailbox.0));
            let rules = MailboxRules::load(&node.directory, documents).await.unwrap();
            let mut changes = if is_old { Vec::new() } else { rules.attribute(&script, None) };
            changes.push(script.put(mailbox.0));
            documents.change(actor(), Change::All(changes)).await.unwrap();

            let store = node.stores.store_of(mailbox);
            check_store(&node.state(), &node.new_mta(), store).await;
            let notices = node.inbox(name).await;
            assert_eq!(notices.len(), usize::from(is_old), "{name}");
            assert!(notices.iter().all(|one| one.contains("carl@example.test")), "{notices:?}");
            let all = MailboxRules::of_store(&node.directory, &node.stores, store).await.unwrap();
            assert!(all.values().all(|rules| rules.old_forwards().is_empty()), "{name}");
        }
    }
}
