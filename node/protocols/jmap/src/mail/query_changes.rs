//! `Mailbox/queryChanges` and `Email/queryChanges` (RFC 8620 §5.6, RFC 8621 §2.4 and §4.5).

use std::collections::{BTreeSet, HashSet};

use posthouse_mailbox::ancestors;
use posthouse_store::{ChangeSet, EmailQuery, Folder, FolderId, FolderUse, QueryStart};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{MailAccount, filter, ids, mailbox, query::has_role_filter};
use crate::{
    codec::{ChangesRequest, MethodError, Object, QueryRequest, parse_arguments},
    server::{MethodCall, MethodResult},
};

/// The arguments of `/queryChanges`, except for the filter and the sort order.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct QueryChangesRequest {
    since_query_state: String,
    max_changes: Option<usize>,
    up_to_id: Option<String>,
    calculate_total: Option<bool>,
    collapse_threads: Option<bool>,
}

impl QueryChangesRequest {
    fn wants_total(&self) -> bool {
        self.calculate_total.unwrap_or(false)
    }

    /// Builds the response. `added` holds ids with their indexes, in ascending order of index.
    fn response(
        &self,
        state: &str,
        removed: &[String],
        added: &[(String, u64)],
        total: u64,
    ) -> MethodResult {
        if self.max_changes.is_some_and(|max| removed.len() + added.len() > max) {
            return Err(MethodError::new("tooManyChanges", ""));
        }
        let added: Vec<Value> =
            added.iter().map(|(id, index)| json!({ "id": id, "index": index })).collect();
        let mut response = json!({
            "oldQueryState": self.since_query_state, "newQueryState": state,
            "removed": removed, "added": added,
        });
        if self.wants_total() {
            response["total"] = json!(total);
        }
        Ok(response)
    }
}

pub(super) async fn emails(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let request: QueryChangesRequest = parse_arguments(&arguments)?;
    let QueryRequest { filter, sort, .. } = QueryRequest::parse(&arguments)?;
    if has_role_filter(filter.as_ref()) {
        return Err(ChangesRequest::cannot_calculate());
    }
    let query = EmailQuery {
        filter: filter::parse(call, filter.as_ref())?,
        sort: filter::parse_sort(&sort)?,
        collapse: request.collapse_threads.unwrap_or(false),
        start: QueryStart::Position(0),
        limit: 0,
        total: request.wants_total(),
    };
    let up_to = request.up_to_id.as_deref().and_then(|id| ids::parse_email(call.resolve_id(id)));
    let mail = MailAccount::from_call(call).await?;
    // The state of an incomplete result has a suffix, so it cannot be parsed.
    let since = mail.parse_state(&request.since_query_state).filter(|at| at.within.is_none());
    let since = since.ok_or_else(ChangesRequest::cannot_calculate)?;
    let found = mail.emails.query_changes(query, since.modseq, up_to).await?;
    if !found.complete {
        return Err(ChangesRequest::cannot_calculate());
    }
    let changes = found.value;
    let removed: Vec<_> = changes.removed.into_iter().map(ids::email).collect();
    let added: Vec<_> = changes.added.into_iter().map(|(id, at)| (ids::email(id), at)).collect();
    request.response(&mail.state(found.state), &removed, &added, changes.total.unwrap_or(0))
}

/// `upToId` is ignored, because all filters and sort orders of folders use mutable properties.
pub(super) async fn mailboxes(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let request: QueryChangesRequest = parse_arguments(&arguments)?;
    let mail = MailAccount::from_call(call).await?;
    let since = mail.parse_folders_state(&request.since_query_state);
    let since = since.ok_or_else(ChangesRequest::cannot_calculate)?;
    let (order, found) = (mail.folder_order().await?, mail.emails.folders().await?);
    let result = mailbox::query_ids(&mailbox::records(&mail, &found.value, &order), &arguments)?;
    let (changes, version) = mailbox::changes_since(&mail, &order, since).await?;
    if version.folders != found.folders_state {
        return Err(ChangesRequest::cannot_calculate());
    }
    let all = found.value.iter().map(|one| &one.folder);
    let visible: Vec<_> = all.filter(|one| mail.account.folder_access(one).is_some()).collect();
    let affected = affected_folders(&visible, &changes);
    let existed = affected.iter().filter(|id| !changes.created.contains(id));
    let removed: Vec<_> = existed.copied().map(ids::folder).collect();
    let total = result.len() as u64;
    let mut added: Vec<(String, u64)> = result.into_iter().zip(0..).collect();
    added.retain(|(id, _)| ids::parse_folder(id).is_some_and(|id| affected.contains(&id)));
    request.response(&mail.folders_state(version), &removed, &added, total)
}

/// Returns the folders that may have entered a query result, left it or moved within it.
///
/// This includes some folders that have not changed themselves. A role passes to another folder
/// with the same special use, and `parentId` and the position in the tree depend on the ancestors.
fn affected_folders(visible: &[&Folder], changes: &ChangeSet<FolderId>) -> BTreeSet<FolderId> {
    if changes.only_counts && changes.created.is_empty() && changes.destroyed.is_empty() {
        return BTreeSet::new();
    }
    let mut affected = BTreeSet::<FolderId>::new();
    affected
        .extend(changes.created.iter().chain(&changes.updated).chain(&changes.destroyed).copied());
    let mut unchanged = HashSet::new();
    for folder in visible {
        let keeps_role = matches!(folder.purpose, FolderUse::None | FolderUse::Inbox);
        if keeps_role && !affected.contains(&folder.id) {
            unchanged.insert(folder.name.as_str());
        }
    }
    for folder in visible {
        let mut lineage = ancestors(&folder.name).chain([folder.name.as_str()]);
        if !lineage.all(|name| unchanged.contains(name)) {
            affected.insert(folder.id);
        }
    }
    affected
}
