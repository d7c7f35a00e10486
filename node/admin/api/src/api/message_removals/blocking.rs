//! Adds the senders of removed messages to the global block list, and takes them off again.

use std::{collections::BTreeSet, net::Ipv4Addr};

use posthouse_directory::{Change, Directory, MessageRemoval};
use posthouse_filter::rules::{self, ListMatch, SenderIdentity, SenderList};
use uuid::Uuid;

use crate::Problem;

fn domain_of(entry: &str) -> &str {
    entry.rsplit('@').next().unwrap_or(entry)
}

/// Returns the authors that can be blocked. A local address is either forged or that of a colleague.
pub(super) fn suggestions(directory: &Directory, authors: BTreeSet<String>) -> Vec<String> {
    let is_valid = |author: &String| normalize(vec![author.clone()]).is_ok();
    let is_external = |author: &String| directory.domain_by_name(domain_of(author)).is_none();
    authors.into_iter().filter(is_valid).filter(is_external).collect()
}

fn normalize(block: Vec<String>) -> Result<Vec<String>, Problem> {
    let list = SenderList { allow: Vec::new(), block }.normalize(|_| false);
    Ok(list.map_err(|(field, error)| Problem::invalid(field, &error))?.block)
}

/// Returns the entries for which removals other than `except` have blocked senders.
fn blocked_by_removals(directory: &Directory, except: Option<Uuid>) -> BTreeSet<String> {
    let all = directory.get_all::<MessageRemoval>().into_iter();
    let active = all.filter(|(id, removal)| !removal.is_undone && Some(*id) != except);
    active.flat_map(|(_, removal)| removal.blocked).collect()
}

/// Returns the entries that are on the block list only because of removals, and the changes that
/// add the new ones.
pub(super) fn block(
    directory: &Directory,
    entries: Vec<String>,
) -> Result<(Vec<String>, Vec<Change>), Problem> {
    let mut entries = normalize(entries)?;
    if entries.is_empty() {
        return Ok(Default::default());
    }
    entries.iter().try_for_each(|entry| check_not_allowed(directory, entry))?;
    let mut list = rules::sender_list(directory, Uuid::nil())?;
    let shared = blocked_by_removals(directory, None);
    entries.retain(|entry| !list.block.contains(entry) || shared.contains(entry));
    let new = Vec::from_iter(entries.iter().filter(|entry| !list.block.contains(entry)).cloned());
    list.block.extend(new.iter().cloned());
    list.block.sort_unstable();
    if list.block.len() > SenderList::MAX {
        let text = format!("the block list can have at most {} entries", SenderList::MAX);
        return Err(Problem::invalid("block", text));
    }
    let changes = store(&list, &new, "added to");
    Ok((entries, changes))
}

/// Returns the changes that take a removal's entries off the block list, except for those that
/// another removal has blocked too.
pub(super) fn unblock(
    directory: &Directory,
    id: Uuid,
    entries: &[String],
) -> Result<Vec<Change>, Problem> {
    let mut list = rules::sender_list(directory, Uuid::nil())?;
    let shared = blocked_by_removals(directory, Some(id));
    let is_released = |entry: &mut String| entries.contains(entry) && !shared.contains(entry);
    let removed: Vec<String> = list.block.extract_if(.., is_released).collect();
    Ok(store(&list, &removed, "removed from"))
}

fn store(list: &SenderList, changed: &[String], action: &str) -> Vec<Change> {
    if changed.is_empty() {
        return Vec::new();
    }
    let text = format!("{action} the global block list: {}", changed.join(", "));
    vec![rules::set_sender_list(Uuid::nil(), list), Change::Audit(text)]
}

/// Refuses an entry that would have no effect, because allow lists take precedence.
fn check_not_allowed(directory: &Directory, entry: &str) -> Result<(), Problem> {
    let domain = domain_of(entry);
    let address =
        if entry.contains('@') { entry.to_owned() } else { format!("postmaster@{entry}") };
    let identity = SenderIdentity {
        client: Ipv4Addr::UNSPECIFIED.into(),
        addresses: &[address],
        authenticated_domain: Some(domain),
    };
    let domains = directory.domains().into_iter().map(|domain| domain.id.0);
    for owner in domains.chain([Uuid::nil()]) {
        if rules::sender_list(directory, owner)?.check(&identity) == Some(ListMatch::Allowed) {
            let text = format!("{entry} is on an allow list, which overrides the block list");
            let remedy =
                "Take the sender off the allow list first, or remove the message without blocking.";
            return Err(Problem::invalid("block", text).remedy(remedy));
        }
    }
    Ok(())
}
