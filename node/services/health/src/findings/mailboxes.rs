//! The findings about the rules, shares, Internet calendars, held mail and search indexes of
//! mailboxes.

use std::time::Duration;

use posthouse_accounts::{account::qualified_name, forwards::with_suspended_old_forwards};
use posthouse_alerts::{Finding, kind};
use posthouse_cluster::GroupId;
use posthouse_directory::{AccountId, Document, DocumentKey, DocumentSpace, Share};
use posthouse_documents::DocumentSet;
use posthouse_filter::rules::{SenderList, StoredScript};
use posthouse_internet_calendars::{Subscription, is_refreshed};
use posthouse_jobs::fail_run;
use posthouse_mta::Quarantine;
use posthouse_store::{CallError, CallResult, Store};

use super::own;
use crate::Health;

/// How long a damaged search index is reported.
const INDEX_DAMAGE_PERIOD: Duration = Duration::from_secs(24 * 3600);
/// The maximum number of mailboxes that a finding names.
const MAX_NAMES: usize = 5;

/// The findings of several stores share a subject, so they raise one alert.
pub(super) fn findings(health: &Health) -> Vec<Finding> {
    let mut all: Vec<_> = health.checks.mailboxes.lock().values().flatten().cloned().collect();
    let stores = health.stores.local();
    if stores.iter().filter_map(Store::since_index_damage).any(|age| age < INDEX_DAMAGE_PERIOD) {
        let message = format!("a search index on {} was damaged and is rebuilt", health.host);
        let remedy = "No mail is affected, but searches may be incomplete for a while. Check the \
            node's data disk.";
        all.push(own(health, kind::SEARCH_INDEX_DAMAGED, "", message, remedy));
    }
    all.extend(shares_across_organisations(health));
    all
}

/// Reports the shares with `anyone` where the domains are separate organisations. None can be added
/// there, so they are left from before the separation, for example by a migration.
fn shares_across_organisations(health: &Health) -> Option<Finding> {
    let directory = &health.directory;
    let are_separate = directory.flag(posthouse_directory::key::LDAP_OWN_DOMAIN_ONLY);
    if !are_separate || directory.domains().len() < 2 {
        return None;
    }
    // The key of a share begins with the owner and ends with the grantee.
    let keys = directory.documents(DocumentSpace::Share, &[]).into_iter().map(|(key, _)| key);
    let open = keys.filter(|key| key.ends_with(Share::EVERYBODY.0.as_bytes()));
    let names = names(health, open.filter_map(|key| AccountId::decode(key.get(..16)?)).collect())?;
    let message = format!("the users of all domains can open folders of {names}");
    let remedy = "Replace the shares with anyone by shares with the owner's domain. The command \
        posthouse folder list shows them.";
    Some(Finding::new(kind::SHARE_CROSSES_DOMAINS, "", message, remedy))
}

/// Examines the mailboxes of all stores. A store that does not respond keeps its findings, and fails
/// the job's run.
pub async fn scan_mailboxes(health: &Health) {
    super::account_rules::scan(health).await;
    let stores = health.stores.all();
    health.checks.mailboxes.lock().retain(|store, _| stores.contains(store));
    for store in stores {
        match scan_store(health, store).await {
            Ok(found) => {
                health.checks.mailboxes.lock().insert(store, found);
            }
            Err(error) => fail_run(error),
        }
    }
}

async fn scan_store(health: &Health, store: GroupId) -> CallResult<Vec<Finding>> {
    let load = |space| DocumentSet::of_store(&health.directory, &health.stores, store, space);
    let scripts = load(StoredScript::SPACE).await?;
    let mut unreadable = owners_of_unreadable::<StoredScript>(&scripts);
    unreadable.extend(owners_of_unreadable::<SenderList>(&load(SenderList::SPACE).await?));
    let rules = names(health, unreadable).map(|names| {
        let message = format!("mail rules or sender lists are unreadable and skipped for {names}");
        let remedy = "Have them saved again in webmail.";
        Finding::new(kind::MAILBOX_RULES_UNREADABLE, "", message, remedy)
    });
    let subscriptions = load(Subscription::SPACE).await?.get_all::<Subscription>();
    let failing = subscriptions.iter().filter(|(_, subscription)| subscription.keeps_failing());
    let mut owners: Vec<_> = failing.map(|(key, _)| AccountId(key.0)).collect();
    owners.retain(|owner| is_refreshed(&health.directory, *owner));
    let calendars = names(health, owners).map(|names| {
        let message = format!("Internet calendars have not been refreshed for a day for {names}");
        let remedy = "See the reason in the user's or the domain's list of Internet calendars. \
            Correct it, or unsubscribe.";
        Finding::new(kind::INTERNET_CALENDAR_FAILING, "", message, remedy)
    });
    let unscanned = unscanned_mail(health, store).await?;
    let scripted =
        scripts.iter().filter_map(|(key, _)| AccountId::decode(key.get(..16)?)).collect();
    let suspended =
        with_suspended_old_forwards(&health.directory, &health.stores, scripted).await?;
    let forwards = names(health, suspended).map(|names| {
        let message = format!("forwards to users without full access are suspended for {names}");
        let remedy = "Their authors are unknown. In the rules of the shared mailbox, turn on those \
            that are intended, and save. The command posthouse forwards lists them.";
        Finding::new(kind::FORWARD_SUSPENDED, "", message, remedy)
    });
    Ok(rules.into_iter().chain(calendars).chain(unscanned).chain(forwards).collect())
}

/// A message whose scan always times out stays in the quarantine although the scanners work.
async fn unscanned_mail(health: &Health, store: GroupId) -> CallResult<Option<Finding>> {
    let (quarantine, mut owners) = (Quarantine::new(health.mta.clone()), Vec::new());
    for mailbox in health.stores.in_store(store).quarantine_mailboxes().await? {
        let held = health.stores.mailbox(mailbox).held_messages(None).await;
        // The mailbox may have been deleted or moved in the meantime.
        if !matches!(held, Err(CallError::Refused(_)))
            && held?.iter().any(|one| quarantine.awaits_scan(one))
        {
            owners.push(AccountId(mailbox.0));
        }
    }
    Ok(names(health, owners).map(|names| {
        let message = format!("held mail for {names} awaits a virus scan");
        let remedy = "If the virus scanners work, they cannot scan these messages in time. Release \
            each without a scan, or delete it, under Mail flow › Quarantine.";
        Finding::new(kind::UNSCANNED_MAIL, "", message, remedy)
    }))
}

/// Decodes the documents itself, because a read of the set would log each failure at every scan.
fn owners_of_unreadable<T: Document>(set: &DocumentSet) -> Vec<AccountId> {
    let unreadable = set.iter().filter(|(_, one)| serde_json::from_str::<T>(&one.text).is_err());
    unreadable.filter_map(|(key, _)| AccountId::decode(key.get(..16)?)).collect()
}

/// Names the first of the accounts that exist, or returns `None` if there is none.
fn names(health: &Health, owners: Vec<AccountId>) -> Option<String> {
    let accounts = owners.into_iter().filter_map(|id| health.directory.account(id));
    let mut names: Vec<_> = accounts.map(|one| qualified_name(&health.directory, &one)).collect();
    names.sort();
    names.dedup();
    let more = if names.len() > MAX_NAMES { " and others" } else { "" };
    names.truncate(MAX_NAMES);
    (!names.is_empty()).then(|| names.join(", ") + more)
}
