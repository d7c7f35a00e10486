//! Records the authors of the forwards that an earlier release stored without one. The audit log
//! names them. If it does not, a forward counts as the owner's, so each owner is told of them once.

use std::{collections::HashMap, sync::Arc, time::Duration};

use posthouse_cluster::GroupId;
use posthouse_directory::{
    Account, AccountId, Actor, AuditEntry, ChangeError, Difference, Directory, Feature, Rights,
};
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
    let mut all = match MailboxRules::of_store(directory, &parts.stores, store).await {
        Ok(all) => all,
        Err(error) => return fail_run(format!("cannot read the mail rules: {error}")),
    };
    all.retain(|_, rules| !rules.old_forwards().is_empty());
    if all.is_empty() {
        return;
    }
    let additions = match Additions::read(directory).await {
        Ok(additions) => additions,
        Err(error) => return fail_run(format!("cannot read the audit log: {error}")),
    };
    for (owner, rules) in all {
        let Some(owner) = directory.account(owner) else { continue };
        if let Err(error) = adopt(parts, mail, &owner, (&rules, &additions)).await {
            fail_run(format!(
                "cannot record the authors of the forwards of {}: {error}",
                owner.name
            ));
        }
    }
}

/// Who has last added each address to the scripts of each mailbox.
#[derive(Default)]
struct Additions(HashMap<(AccountId, String), Actor>);

impl Additions {
    async fn read(directory: &Directory) -> Result<Self, ChangeError> {
        let mut all = Self::default();
        let is_relevant = |entry: &AuditEntry| added_addresses(entry).next().is_some();
        directory.scan_audit_log(is_relevant, |entry| all.add_earlier(entry)).await?;
        Ok(all)
    }

    fn add_earlier(&mut self, entry: &AuditEntry) {
        let Some(owner) = entry.details.objects.first().and_then(|object| object.id) else {
            return;
        };
        for address in added_addresses(entry) {
            self.0.entry((AccountId(owner), address)).or_insert_with(|| entry.actor.clone());
        }
    }

    /// Returns the delegate or member who has added an address. An administrator acts for the owner.
    fn manager(&self, directory: &Directory, owner: AccountId, to: &str) -> Option<AccountId> {
        match self.0.get(&(owner, to.to_lowercase()))? {
            Actor::Account(id) if *id != owner && directory.rights(*id) == Rights::None => {
                Some(*id)
            }
            _ => None,
        }
    }
}

fn added_addresses(entry: &AuditEntry) -> impl Iterator<Item = String> {
    let changes = entry.details.changes.iter().filter(|one| one.field.ends_with("redirects"));
    let lists = changes.filter_map(|change| match &change.difference {
        Difference::Edited { added: list, .. } | Difference::Replaced { new: list, .. } => {
            Some(list)
        }
        Difference::Hidden => None,
    });
    lists.flat_map(|list| list.split(", ")).filter(|to| !to.is_empty()).map(str::to_lowercase)
}

async fn adopt(
    parts: &NodeState,
    mail: &Mta,
    owner: &Account,
    (rules, additions): (&MailboxRules, &Additions),
) -> Result<(), String> {
    let directory = &parts.directory;
    let is_reader = !owner.is_shared_mailbox()
        && !owner.has_left(parts.env.clock.now())
        && directory.address_of(owner).is_some();
    if is_reader {
        let addresses = Vec::from_iter(rules.old_forwards()).join("\n");
        let texts = Catalogue::for_account(directory, &parts.stores, owner.id).await;
        let text = texts.format(Text::OldForwards, &[("addresses", &addresses)]);
        let delivery = DeliveryId(owner.id.0.as_u128() ^ DELIVERY_MASK);
        mail.notify_user(owner, delivery, texts.get(Text::OldForwardsSubject), &text).await?;
    }
    let documents = MailboxDocuments::new(directory, &parts.stores, owner.id);
    let manager_of = |to: &str| additions.manager(directory, owner.id, to);
    rules.adopt_old_forwards(documents, manager_of).await.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use posthouse_directory::Change;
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

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn forward_that_a_former_delegate_has_added_stops() {
        let node = TestNode::builder().users(&["anna", "ben"]).start().await;
        let [anna, ben] = ["anna", "ben"].map(|name| AccountId(node.mailbox(name).0));
        for owner in [anna, ben] {
            let documents = MailboxDocuments::new(&node.directory, &node.stores, owner);
            let forward = "redirect \"dora@example.test\"; redirect \"Carl@example.test\";";
            // A later edit by the owner leaves the addresses as they are.
            for (by, text) in [(ben, forward.to_owned()), (owner, format!("{forward} keep;"))] {
                let script = StoredScript { name: "Custom".into(), text, active: true };
                documents.change(Actor::Account(by), script.put(owner.0)).await.unwrap();
            }
            let store = node.stores.store_of(node.mailbox("anna"));
            check_store(&node.state(), &node.new_mta(), store).await;
            let rules = MailboxRules::load(&node.directory, documents).await.unwrap();
            assert_eq!(rules.in_force()[0].active, owner == ben);
        }
    }
}
