//! Read methods for folders: `Mailbox/get`, `/changes` and `/query` (RFC 8621 §2).

use std::{cmp::Ordering, collections::HashMap};

use posthouse_directory::Access;
use posthouse_store::{EmailFolder, Folder, FolderUse};
use serde_json::{Value, json};

use super::{Mail, email, ids, sharing};
use crate::{
    codec::{Changes, Comparator, MethodError, Object, Query},
    serve::{Answer, Call},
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
const COUNTS: [&str; 4] = ["totalEmails", "unreadEmails", "totalThreads", "unreadThreads"];
const OTHERS: [&str; 8] =
    ["id", "name", "parentId", "role", "sortOrder", "myRights", "isSubscribed", "shareWith"];
/// The maximum number of operators and conditions in a filter.
const MAX_CONDITIONS: usize = 200;

/// Returns the names of a folder's ancestors, nearest first.
pub(super) fn above(name: &str) -> impl Iterator<Item = &str> {
    name.rmatch_indices('/').map(|(at, _)| &name[..at])
}

/// Returns a Mailbox record for each folder that the viewer can see.
pub(super) fn records(mail: &Mail, all: &[EmailFolder]) -> Vec<Value> {
    let seen = all.iter().filter_map(|one| Some((one, mail.access(&one.folder)?)));
    let by_name: HashMap<_, _> =
        seen.clone().map(|(one, _)| (one.folder.name.as_str(), one.folder.id)).collect();
    let mut roles = ROLES.to_vec();
    let mut record = |(EmailFolder { folder, counts }, access): (&EmailFolder, Access)| {
        let place = ROLES.iter().position(|(purpose, _)| *purpose == folder.purpose);
        // IMAP allows two folders with the same special use, but JMAP assigns each role only once.
        let role = roles
            .iter()
            .position(|(purpose, _)| *purpose == folder.purpose)
            .map(|at| roles.remove(at).1);
        let mut rights = sharing::rights(access);
        if folder.purpose == FolderUse::Inbox {
            (rights["mayRename"], rights["mayDelete"]) = (json!(false), json!(false));
        }
        let shared = (access == Access::Own).then(|| sharing::shared_with(mail, folder.id));
        json!({
            "id": ids::folder(folder.id),
            "name": own_name(folder),
            "parentId": above(&folder.name).find_map(|name| by_name.get(name)).map(|id| ids::folder(*id)),
            "role": role,
            "sortOrder": place.filter(|_| role.is_some()).map_or(10, |place| place + 1),
            "totalEmails": counts.emails, "unreadEmails": counts.unread,
            "totalThreads": counts.threads, "unreadThreads": counts.unread_threads,
            "myRights": rights,
            "isSubscribed": mail.account.opened.as_ref().map_or(folder.subscribed, |opened| opened.is_subscribed(folder.id.0)),
            "shareWith": shared.filter(|all| !all.is_empty()),
        })
    };
    seen.map(&mut record).collect()
}

fn own_name(folder: &Folder) -> &str {
    if folder.name == "INBOX" {
        "Inbox"
    } else {
        folder.name.rsplit('/').next().unwrap_or_default()
    }
}

pub(super) async fn get(call: &mut Call, all: Object) -> Answer {
    let get = email::read_get(call, &all)?;
    get.check(&[&COUNTS[..], &OTHERS].concat())?;
    let mail = Mail::of(call).await?;
    let found = mail.emails.folders().await?;
    Ok(get.answer(&mail.folders_state(found.folders_state), records(&mail, &found.value)))
}

pub(super) async fn changes(call: &mut Call, all: Object) -> Answer {
    let (changes, mail) = (Changes::read(&all)?, Mail::of(call).await?);
    let since = mail.read_folders_state(&changes.since_state).ok_or_else(Changes::forgotten)?;
    let found = mail.emails.folder_changes(since).await?;
    let lists = email::lists(&found.value, ids::folder);
    if lists.iter().map(Vec::len).sum::<usize>() > changes.most() {
        return Err(Changes::forgotten());
    }
    let only_counts = found.value.only_counts && !found.value.updated.is_empty();
    let mut answer = changes.answer(&mail.folders_state(found.folders_state), false, lists);
    answer["updatedProperties"] = json!(only_counts.then_some(COUNTS));
    Ok(answer)
}

pub(super) async fn query(call: &mut Call, all: Object) -> Answer {
    let Query { filter, sort, window } = Query::read(&all)?;
    if let Some(other) =
        sort.iter().find(|one| !matches!(one.property.as_str(), "name" | "sortOrder"))
    {
        return Err(MethodError::new("unsupportedSort", &other.property));
    }
    let filter = Value::Object(filter.unwrap_or_default());
    let is_set = |name: &str| all.get(name) == Some(&Value::Bool(true));
    let mail = Mail::of(call).await?;
    let found = mail.emails.folders().await?;
    let records = records(&mail, &found.value);
    let by_id: HashMap<_, _> =
        records.iter().map(|record| (record["id"].as_str(), record)).collect();
    // Each path holds a matching folder and, with `sortAsTree`, its ancestors, starting at the
    // root.
    let mut paths = Vec::new();
    for record in &records {
        let up = std::iter::successors(Some(record), |one| {
            by_id.get(&one["parentId"].as_str()).copied()
        });
        let mut path: Vec<_> = up.collect();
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
    let ids: Vec<_> =
        paths.iter().filter_map(|path| path.last()?["id"].as_str()).map(str::to_owned).collect();
    window.cut(&mail.folders_state(found.folders_state), &ids)
}

fn compare(one: &Value, other: &Value, sort: &[Comparator]) -> Ordering {
    let key = |record: &Value, name: &str| {
        (record[name].as_u64(), record[name].as_str().map(str::to_lowercase))
    };
    let by = |name: &str| key(one, name).cmp(&key(other, name));
    let asked = sort.iter().map(|key| {
        if key.is_ascending() { by(&key.property) } else { by(&key.property).reverse() }
    });
    asked
        .chain(["sortOrder", "name", "id"].into_iter().map(by))
        .find(|order| order.is_ne())
        .unwrap_or(Ordering::Equal)
}

fn matches(record: &Value, filter: &Value, count: &mut usize) -> Result<bool, MethodError> {
    let invalid = || MethodError::invalid("this is no filter");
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
    let mut holds = true;
    for (name, value) in filter.as_object().ok_or_else(invalid)? {
        holds &= match (name.as_str(), value) {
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
                    format!("there is no condition {name}"),
                ));
            }
        };
    }
    Ok(holds)
}
