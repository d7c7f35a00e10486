//! Previews and applies links and merges. A refused pair does not affect the others.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::join_all;
use posthouse_api_types::{LinkCaveat, LinkInput, LinkPair, LinkResult};
use posthouse_archive::{Hold, MailboxHolds};
use posthouse_directory::{
    AccountId, AccountMerge, Change, ChangeError, ChangeRefusedError, Directory, MailboxTransfer,
    Rights,
};
use posthouse_retention::retained;
use posthouse_store::MailboxId;

use super::{
    Pair,
    caveats::{self, Successors},
    check_permitted, is_same_entry,
};
use crate::{AccountError, AdminContext, account, removal};

/// The maximum number of pairs in one change. Each change reads all documents once.
const BATCH_SIZE: usize = 200;
/// How long a preview waits for the size of a mailbox.
const USAGE_TIMEOUT: Duration = Duration::from_secs(2);

/// Links or merges the pairs in their order, and returns a result for each.
pub async fn link(
    context: &AdminContext,
    input: &LinkInput,
) -> Result<Vec<LinkResult>, AccountError> {
    check_permitted(context)?;
    if input.pairs.len() > LinkInput::MAX_PAIRS {
        let text = format!("at most {} pairs can be linked at once", LinkInput::MAX_PAIRS);
        return Err(AccountError::invalid("pairs", text));
    }
    let mut results = preview(context, &input.pairs);
    for batch in results.chunks_mut(BATCH_SIZE) {
        join_all(Vec::from_iter(batch.iter_mut().map(|it| count_messages(context, it)))).await;
    }
    if input.dry_run {
        return Ok(results);
    }
    let mut pending: Vec<_> = results.iter_mut().filter(|it| it.problem.is_none()).collect();
    // The state machine takes each account once per change, so a user's contacts follow later.
    while !pending.is_empty() {
        let (mut batch, mut later, mut used) = (Vec::new(), Vec::new(), BTreeSet::new());
        for result in pending {
            let is_free = used.insert(result.pair.keep) & used.insert(result.pair.other);
            if is_free && batch.len() < BATCH_SIZE {
                batch.push(result)
            } else {
                later.push(result)
            }
        }
        apply(context, &mut batch).await?;
        pending = later;
    }
    Ok(results)
}

fn resolve(context: &AdminContext, ids: LinkPair) -> Result<Pair, AccountError> {
    let directory = &context.directory;
    let find =
        |id| directory.account(AccountId(id)).ok_or_else(|| AccountError::not_found("account"));
    let pair =
        Pair { keep: find(ids.keep)?, other: find(ids.other)?, takes_entry: ids.takes_entry };
    context.caller.check_not_token_owner(pair.keep.id)?;
    context.caller.check_not_token_owner(pair.other.id)?;
    super::check_not_blocked(context, &pair.other)?;
    match caveats::obstacle(directory, &pair) {
        Some(obstacle) => Err(ChangeRefusedError::Invalid(obstacle.to_owned()).into()),
        None => Ok(pair),
    }
}

fn name_of(directory: &Directory, id: AccountId) -> String {
    let account = directory.account(id);
    account.map_or_else(|| id.0.to_string(), |it| account::qualified_name(directory, &it))
}

fn preview(context: &AdminContext, pairs: &[LinkPair]) -> Vec<LinkResult> {
    let directory = &context.directory;
    let (mut removed, mut linked) = (BTreeSet::new(), BTreeSet::new());
    let mut resolved = Vec::new();
    for ids in pairs {
        resolved.push(resolve(context, *ids).and_then(|pair| {
            let is_repeated = [pair.keep.id, pair.other.id].iter().any(|id| removed.contains(id))
                || (pair.takes_entry && !linked.insert(pair.keep.id));
            if is_repeated {
                let text = "an earlier pair already links or removes one of the accounts";
                return Err(ChangeRefusedError::Invalid(text.to_owned()).into());
            }
            removed.insert(pair.other.id);
            Ok(pair)
        }));
    }
    let successors: Successors =
        resolved.iter().flatten().map(|it| (it.other.id, it.keep.id)).collect();
    let last_administrator = caveats::last_local_administrator(directory, &(&removed | &linked));
    let describe = |(ids, pair): (&LinkPair, Result<Pair, AccountError>)| {
        let mut result = LinkResult {
            pair: *ids,
            keep: name_of(directory, AccountId(ids.keep)),
            other: name_of(directory, AccountId(ids.other)),
            name: String::new(),
            mail: String::new(),
            gained_groups: Vec::new(),
            lost_members: Vec::new(),
            messages: None,
            caveats: Vec::new(),
            problem: pair.as_ref().err().map(ToString::to_string),
        };
        if let Ok(pair) = pair {
            predict(directory, &pair, &successors, &mut result);
            let leaving =
                [pair.other.id].into_iter().chain(pair.takes_entry.then_some(pair.keep.id));
            if leaving.map(Some).any(|id| id == last_administrator) {
                result.caveats.push(LinkCaveat::LastLocalAdministrator);
            }
        }
        result
    };
    pairs.iter().zip(resolved).map(describe).collect()
}

/// Fills in what the account will be like.
fn predict(directory: &Directory, pair: &Pair, successors: &Successors, result: &mut LinkResult) {
    let Pair { keep, other, takes_entry } = pair;
    result.name.clone_from(&keep.name);
    result.mail = directory.address_of(keep).unwrap_or_default();
    if *takes_entry {
        let wanted = directory.wanted_name(other.id);
        result.name = wanted.map_or_else(|| other.name.clone(), |it| it.to_lowercase());
        let listed = || {
            let first = directory.entry_addresses(other).into_iter().next()?;
            directory.hosted_address(&first, other.domain)
        };
        let primary = directory.addressing(keep.id).manual.primary;
        let primary = primary.or_else(|| directory.wanted_addresses(other.id).into_iter().next());
        if let Some(primary) = primary.or_else(listed) {
            result.mail = directory.full_address(&primary);
        }
    }
    let own = directory.memberships(keep.id);
    let mut gained = directory.memberships(other.id);
    gained.retain(|id| !own.contains(successors.get(id).unwrap_or(id)));
    let lost = caveats::lost_members(directory, pair, successors);
    result.gained_groups = gained.into_iter().map(|id| name_of(directory, id)).collect();
    result.lost_members = lost.iter().map(|id| name_of(directory, *id)).collect();
    result.caveats = caveats::doubts(directory, pair);
    result.caveats.extend((!lost.is_empty()).then_some(LinkCaveat::LosesMembers));
    result.caveats.extend(caveats::consequences(directory, pair));
}

async fn count_messages(context: &AdminContext, result: &mut LinkResult) {
    let id = result.pair.other;
    if result.problem.is_none() && context.directory.store_of(AccountId(id)).is_some() {
        let stores = context.stores.with_timeout(USAGE_TIMEOUT);
        let found = stores.mailbox(MailboxId(id)).quota().await;
        result.messages = found.ok().map(|found| found.usage.items);
    }
}

/// Commits a batch. If it is refused, each pair is tried alone.
async fn apply(context: &AdminContext, batch: &mut [&mut LinkResult]) -> Result<(), AccountError> {
    let is_done = batch.len() > 1 && commit(context, batch).await?.is_none();
    for result in batch {
        if !is_done {
            result.problem = commit(context, std::slice::from_ref(&*result)).await?;
        }
        let keep = context.directory.account(AccountId(result.pair.keep));
        if let Some(keep) = keep.filter(|_| result.problem.is_none()) {
            result.name.clone_from(&keep.name);
            result.mail = context.directory.address_of(&keep).unwrap_or_default();
        }
    }
    Ok(())
}

/// Commits the pairs as one change. Returns the reason if it is refused.
async fn commit(
    context: &AdminContext,
    batch: &[&mut LinkResult],
) -> Result<Option<String>, AccountError> {
    let mut change = MergeChange::default();
    for result in batch {
        match resolve(context, result.pair) {
            Ok(pair) => change.add(context, &pair, result.messages.unwrap_or_default()),
            Err(error) => return Ok(Some(error.to_string())),
        }
    }
    let MergeChange { before, merges, after } = change;
    let changes = before.into_iter().chain([Change::Merge(merges)]).chain(after).collect();
    match context.directory.change(context.caller.actor.clone(), Change::All(changes)).await {
        Ok(()) => Ok(None),
        Err(ChangeError::Refused(refusal)) => Ok(Some(refusal.to_string())),
        Err(error) => Err(error.into()),
    }
}

/// A [`Change::Merge`] with the changes that surround it.
#[derive(Default)]
struct MergeChange {
    before: Vec<Change>,
    merges: Vec<AccountMerge>,
    after: Vec<Change>,
}

impl MergeChange {
    fn add(&mut self, context: &AdminContext, pair: &Pair, messages: u64) {
        let (directory, Pair { keep, other, takes_entry }) = (&context.directory, pair);
        for account in [keep, other] {
            self.before.push(Change::IfUnchanged { account: account.id, changed: account.changed });
        }
        self.merges.push(AccountMerge { keep: keep.id, twin: other.id, takes_entry: *takes_entry });
        if other.user().is_none() {
            return;
        }
        // Only a full administrator may give the mail to anybody but its owner.
        self.before.push(Change::put(other.id, &retained::record(directory, other, Rights::Full)));
        let holds = MailboxHolds::for_account(directory, other.id);
        // The person's later mail goes to the account that stays.
        for hold in holds.0.iter().filter(|hold| hold.account == Some(other.id.0)) {
            let copy = Hold { account: Some(keep.id.0), ..hold.clone() };
            let [from, to] = [other, keep].map(|it| account::qualified_name(directory, it));
            self.after.push(Hold::set(posthouse_directory::new_id(), Some(&copy)));
            self.after.push(Change::Audit(format!("extended a legal hold on {from} to {to}")));
        }
        if !holds.any() {
            let owner = removal::address_or_name(directory, other);
            let folder = removal::transfer_folder_name("Merged mailbox", &owner);
            let transfer =
                MailboxTransfer { to: keep.id, folder, messages, problem: String::new() };
            self.after.push(transfer.set(other.id));
        }
        if *takes_entry {
            let is_same_entry = is_same_entry(keep, other);
            self.after.extend(context.auth.link_changes(keep.id, other.id, is_same_entry));
        }
    }
}
