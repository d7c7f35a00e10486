//! `Email/query` (RFC 8621 §4.4).

use posthouse_mailbox::FolderOrder;
use posthouse_store::{CallError, EmailQuery, QueryStart, Refusal};
use serde_json::{Value, json};

use super::{MailAccount, filter, ids, mailbox};
use crate::{
    codec::{MethodError, Object, QueryRequest},
    server::{MethodCall, MethodResult},
};

/// The maximum number of times that a query is sent to the store while the store reports it as
/// unfinished.
const MAX_QUERY_ROUNDS: usize = 6;

/// Rewrites a filter such as `{"inMailboxRole": "inbox"}` to `inMailbox`. The web UI queries the
/// inbox before it knows the inbox's id.
async fn resolve_role_filter(mail: &MailAccount, filter: &mut Object) -> Result<(), MethodError> {
    let Some(role) = filter.get("inMailboxRole").filter(|_| filter.len() == 1).cloned() else {
        return Ok(());
    };
    let all = mail.emails.folders().await?.value;
    let folders = mailbox::records(mail, &all, &FolderOrder::default());
    let found = folders.iter().find(|folder| role.is_string() && folder["role"] == role);
    let id = found.map_or_else(|| json!(""), |folder| folder["id"].clone());
    filter.clear();
    filter.insert("inMailbox".to_owned(), id);
    Ok(())
}

/// Returns whether a filter selects its folder by role. The changes to such a query cannot be
/// calculated, because another folder may have had the role in the earlier state.
pub(super) fn has_role_filter(filter: Option<&Object>) -> bool {
    filter.is_some_and(|filter| filter.contains_key("inMailboxRole"))
}

pub(super) async fn query(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let QueryRequest { mut filter, sort, window } = QueryRequest::parse(&arguments)?;
    let mail = MailAccount::from_call(call).await?;
    let is_by_role = has_role_filter(filter.as_ref());
    if let Some(filter) = &mut filter {
        resolve_role_filter(&mail, filter).await?;
    }
    let no_anchor = || MethodError::new("anchorNotFound", "");
    let start = match &window.anchor {
        Some(id) => QueryStart::Anchor(
            ids::parse_email(call.resolve_id(id)).ok_or_else(no_anchor)?,
            window.anchor_offset.unwrap_or(0),
        ),
        None => QueryStart::Position(window.position.unwrap_or(0)),
    };
    let collapse = arguments
        .get("collapseThreads")
        .filter(|value| !value.is_null())
        .map_or(Some(false), Value::as_bool);
    let query = EmailQuery {
        filter: filter::parse(call, filter.as_ref())?,
        sort: filter::parse_sort(&sort)?,
        collapse: collapse.ok_or_else(|| {
            MethodError::invalid_arguments("collapseThreads must be true or false")
        })?,
        start,
        limit: window.max_ids() as u32,
        total: window.wants_total(),
    };
    let mut round = 0;
    let found = loop {
        round += 1;
        match mail.emails.query(query.clone()).await {
            Err(CallError::Refused(refusal))
                if refusal.is_unfinished() && round < MAX_QUERY_ROUNDS => {}
            Err(CallError::Refused(Refusal::NotFound)) => return Err(no_anchor()),
            found => break found?,
        }
    };
    let emails: Vec<_> = found.value.ids.iter().map(|(id, _)| ids::email(*id)).collect();
    // While mail is being indexed, the results grow although no email changes. Partial results
    // therefore get a different query state from complete ones.
    let state = mail.state(found.state) + if found.complete { "" } else { "-part" };
    let mut response =
        window.response(&state, found.value.position, &emails, found.value.total.unwrap_or(0));
    response["canCalculateChanges"] =
        json!(found.complete && !is_by_role && mail.emails.supports_query_changes(&query));
    if !found.complete {
        response["isIncomplete"] = json!(true);
    }
    Ok(response)
}
