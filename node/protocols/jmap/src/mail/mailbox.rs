//! Read methods for folders: `Mailbox/get`, `/changes` and `/query` (RFC 8621 §2).

use std::{cmp::Ordering, collections::HashMap};

use posthouse_directory::ShareAccess;
use posthouse_mailbox::{FolderOrder, ancestors};
use posthouse_store::{ChangeSet, EmailFolder, Folder, FolderId, FolderUse};
use serde_json::{Value, json};

use super::{FoldersVersion, MailAccount, email, ids, sharing};
use crate::{
    codec::{ChangesRequest, Comparator, MethodError, Object, QueryRequest},
    server::{MethodCall, MethodResult},
};

/// The folder roles, in display order.
pub(super) const ROLES: [(FolderUse, &str); 6] = [
    (FolderUse::Inbox, "inbox"),
    (FolderUse::Drafts, "drafts"),
    (FolderUse::Sent, "sent"),
    (FolderUse::Trash, "trash"),
    (FolderUse::Junk, "junk"),
    (FolderUse::Archive, "archive"),
];
const COUNT_PROPERTIES: [&str; 4] =
    ["totalEmails", "unreadEmails", "totalThreads", "unreadThreads"];
const OTHER_PROPERTIES: [&str; 8] =
    ["id", "name", "parentId", "role", "sortOrder", "myRights", "isSubscribed", "shareWith"];
/// The maximum number of operators and conditions in a filter.
const MAX_CONDITIONS: usize = 200;

/// Returns a Mailbox record for each folder that the viewer can see.
pub(super) fn records(mail: &MailAccount, all: &[EmailFolder], order: &FolderOrder) -> Vec<Value> {
    let visible =
        all.iter().filter_map(|one| Some((one, mail.account.folder_access(&one.folder)?)));
    let by_name: HashMap<_, _> =
        visible.clone().map(|(one, _)| (one.folder.name.as_str(), one.folder.id)).collect();
    let mut roles = ROLES.to_vec();
    let mut record = |(EmailFolder { folder, counts }, access): (&EmailFolder, ShareAccess)| {
        let role_index = ROLES.iter().position(|(purpose, _)| *purpose == folder.purpose);
        // IMAP allows two folders with the same special use, but a JMAP role must be unique, so
        // only the first such folder gets the role.
        let role = roles
            .iter()
            .position(|(purpose, _)| *purpose == folder.purpose)
            .map(|at| roles.remove(at).1);
        let mut rights = sharing::rights(access);
        if folder.purpose == FolderUse::Inbox {
            (rights["mayRename"], rights["mayDelete"]) = (json!(false), json!(false));
        }
        let shared = (access == ShareAccess::Own).then(|| sharing::share_with(mail, folder.id));
        let default_order = role_index.filter(|_| role.is_some()).map_or(10, |index| index + 1);
        json!({
            "id": ids::folder(folder.id),
            "name": display_name(folder),
            "parentId": ancestors(&folder.name).find_map(|name| by_name.get(name)).map(|id| ids::folder(*id)),
            "role": role,
            "sortOrder": order.get(folder.id).map_or(default_order, |chosen| chosen as usize),
            "totalEmails": counts.emails, "unreadEmails": counts.unread,
            "totalThreads": counts.threads, "unreadThreads": counts.unread_threads,
            "myRights": rights,
            "isSubscribed": mail.account.is_subscribed(folder),
            "shareWith": shared.filter(|all| !all.is_empty()),
        })
    };
    visible.map(&mut record).collect()
}

fn display_name(folder: &Folder) -> &str {
    if folder.name == "INBOX" {
        "Inbox"
    } else {
        folder.name.rsplit('/').next().unwrap_or_default()
    }
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let get = email::parse_get(call, &arguments)?;
    get.check_properties(&[&COUNT_PROPERTIES[..], &OTHER_PROPERTIES].concat())?;
    let mail = MailAccount::from_call(call).await?;
    let (order, found) = (mail.folder_order().await?, mail.emails.folders().await?);
    let state = mail.folders_state(FoldersVersion::new(found.folders_state, &order));
    Ok(get.response(&state, records(&mail, &found.value, &order)))
}

/// Splits an intermediate state into the state at which the client started, and the version of the
/// list of changes with the number of its ids that were sent. The store cannot list changes up to
/// an earlier modseq, so an intermediate state is valid only until the next change.
fn split_state(state: &str) -> (&str, Option<(FoldersVersion, usize)>) {
    let parts = || {
        let (at, rest) = state.strip_prefix('p')?.split_once('_')?;
        let (sent, start) = rest.split_once('_')?;
        Some((start, Some((FoldersVersion::decode(at)?, sent.parse().ok()?))))
    };
    parts().unwrap_or((state, None))
}

/// Returns the changes of the folders and of their order, and the version to which they lead.
pub(super) async fn changes_since(
    mail: &MailAccount,
    order: &FolderOrder,
    since: FoldersVersion,
) -> Result<(ChangeSet<FolderId>, FoldersVersion), MethodError> {
    let found = mail.emails.folder_changes(since.folders).await?;
    let (mut changes, reordered) = (found.value, order.changed_since(since.order));
    if !reordered.is_empty() {
        for EmailFolder { folder, .. } in mail.emails.folders().await?.value {
            if reordered.contains(&folder.id) && mail.account.folder_access(&folder).is_some() {
                changes.only_counts = false;
                if !changes.created.contains(&folder.id) && !changes.updated.contains(&folder.id) {
                    changes.updated.push(folder.id);
                }
            }
        }
    }
    Ok((changes, FoldersVersion::new(found.folders_state, order)))
}

pub(super) async fn changes(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let (changes, mail) = (ChangesRequest::parse(&arguments)?, MailAccount::from_call(call).await?);
    let (state, page) = split_state(&changes.since_state);
    let since = mail.parse_folders_state(state).ok_or_else(ChangesRequest::cannot_calculate)?;
    let order = mail.folder_order().await?;
    let (found, version) = changes_since(&mail, &order, since).await?;
    let skipped = match page {
        None => 0,
        Some((at, sent)) if at == version => sent,
        Some(_) => return Err(ChangesRequest::cannot_calculate()),
    };
    let all = email::change_lists(&found, ids::folder);
    let end = skipped.saturating_add(changes.max_ids());
    let has_more = end < all.iter().map(Vec::len).sum::<usize>();
    let mut on_page = (0_usize..).map(|index| (skipped..end).contains(&index));
    let lists = all.map(|list| list.into_iter().filter(|_| on_page.next() == Some(true)).collect());
    let new_state = match has_more {
        true => format!("p{}_{end}_{state}", version.encode()),
        false => mail.folders_state(version),
    };
    let only_counts = found.only_counts && !found.updated.is_empty();
    let mut response = changes.response(&new_state, has_more, lists);
    response["updatedProperties"] = json!(only_counts.then_some(COUNT_PROPERTIES));
    Ok(response)
}

pub(super) async fn query(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let window = QueryRequest::parse(&arguments)?.window;
    let mail = MailAccount::from_call(call).await?;
    let (order, found) = (mail.folder_order().await?, mail.emails.folders().await?);
    let ids = query_ids(&records(&mail, &found.value, &order), &arguments)?;
    let state = mail.folders_state(FoldersVersion::new(found.folders_state, &order));
    let mut response = window.paginate(&state, &ids)?;
    response["canCalculateChanges"] = json!(true);
    Ok(response)
}

/// Returns the complete result of the query in `arguments`.
pub(super) fn query_ids(records: &[Value], arguments: &Object) -> Result<Vec<String>, MethodError> {
    let QueryRequest { filter, sort, .. } = QueryRequest::parse(arguments)?;
    if let Some(other) =
        sort.iter().find(|one| !matches!(one.property.as_str(), "name" | "sortOrder"))
    {
        return Err(MethodError::new("unsupportedSort", &other.property));
    }
    let filter = Value::Object(filter.unwrap_or_default());
    let is_set = |name: &str| arguments.get(name) == Some(&Value::Bool(true));
    let by_id: HashMap<_, _> =
        records.iter().map(|record| (record["id"].as_str(), record)).collect();
    // Each path holds a matching folder and, with `sortAsTree`, its ancestors, starting at the
    // root.
    let mut paths = Vec::new();
    for record in records {
        let lineage = std::iter::successors(Some(record), |one| {
            by_id.get(&one["parentId"].as_str()).copied()
        });
        let mut path: Vec<_> = lineage.collect();
        let mut is_found = true;
        for one in path.iter().take(if is_set("filterAsTree") { usize::MAX } else { 1 }) {
            is_found &= matches(one, &filter, &mut 0)?;
        }
        path.truncate(if is_set("sortAsTree") { usize::MAX } else { 1 });
        path.reverse();
        paths.extend(is_found.then_some(path));
    }
    paths.sort_by(|one, other| {
        let differing = one.iter().zip(other).find(|(one, other)| one["id"] != other["id"]);
        differing.map_or(one.len().cmp(&other.len()), |(one, other)| compare(one, other, &sort))
    });
    Ok(paths.iter().filter_map(|path| path.last()?["id"].as_str()).map(str::to_owned).collect())
}

fn compare(one: &Value, other: &Value, sort: &[Comparator]) -> Ordering {
    let key = |record: &Value, name: &str| {
        (record[name].as_u64(), record[name].as_str().map(str::to_lowercase))
    };
    let by = |name: &str| key(one, name).cmp(&key(other, name));
    let requested = sort.iter().map(|key| {
        if key.is_ascending() { by(&key.property) } else { by(&key.property).reverse() }
    });
    requested
        .chain(["sortOrder", "name", "id"].into_iter().map(by))
        .find(|order| order.is_ne())
        .unwrap_or(Ordering::Equal)
}

fn matches(record: &Value, filter: &Value, count: &mut usize) -> Result<bool, MethodError> {
    let invalid = || MethodError::invalid_arguments("invalid filter");
    *count += 1;
    if *count > MAX_CONDITIONS {
        return Err(MethodError::new("unsupportedFilter", "too many conditions"));
    }
    if let Some(operator) = filter.get("operator") {
        let all = filter["conditions"].as_array().ok_or_else(invalid)?.iter();
        let all = all.map(|one| matches(record, one, count)).collect::<Result<Vec<_>, _>>()?;
        return match operator.as_str() {
            Some("AND") => Ok(!all.contains(&false)),
            Some("OR") => Ok(all.contains(&true)),
            Some("NOT") => Ok(!all.contains(&true)),
            _ => Err(invalid()),
        };
    }
    let mut is_match = true;
    for (name, value) in filter.as_object().ok_or_else(invalid)? {
        is_match &= match (name.as_str(), value) {
            ("parentId" | "role", Value::String(_) | Value::Null)
            | ("isSubscribed", Value::Bool(_)) => record[name] == *value,
            ("hasAnyRole", Value::Bool(has)) => record["role"].is_null() != *has,
            ("name", Value::String(part)) if part.len() <= 1000 => record["name"]
                .as_str()
                .unwrap_or_default()
                .to_lowercase()
                .contains(&part.to_lowercase()),
            ("parentId" | "role" | "isSubscribed" | "hasAnyRole" | "name", _) => {
                return Err(invalid());
            }
            _ => {
                return Err(MethodError::new(
                    "unsupportedFilter",
                    format!("unknown filter condition {name}"),
                ));
            }
        };
    }
    Ok(is_match)
}
