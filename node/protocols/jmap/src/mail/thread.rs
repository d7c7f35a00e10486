//! `Thread/get` and `Thread/changes` (RFC 8621 §3).

use serde_json::json;

use super::{
    MailAccount,
    email::{change_lists, list_all_ids, parse_get},
    ids,
};
use crate::{
    codec::{ChangesRequest, Object},
    server::{MethodCall, MethodResult},
};

pub(super) async fn get(call: &mut MethodCall, all: Object) -> MethodResult {
    let get = parse_get(call, &all)?;
    get.check_properties(&["id", "emailIds"])?;
    let mail = MailAccount::from_call(call).await?;
    let wanted = match &get.ids {
        Some(all) => all.iter().filter_map(|id| ids::parse_thread(id)).collect(),
        None => list_all_ids(&mail, true).await?.into_iter().map(|(_, id)| id).collect(),
    };
    let found = mail.emails.threads(wanted).await?;
    let records = found.value.into_iter().map(|thread| {
        let emails: Vec<_> = thread.emails.into_iter().map(ids::email).collect();
        json!({ "id": ids::thread(thread.id), "emailIds": emails })
    });
    Ok(get.response(&mail.state(found.state), records))
}

pub(super) async fn changes(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let (changes, mail) = (ChangesRequest::parse(&arguments)?, MailAccount::from_call(call).await?);
    let since =
        mail.parse_state(&changes.since_state).ok_or_else(ChangesRequest::cannot_calculate)?;
    let changed = mail.emails.thread_changes(since, changes.max_ids() as u32).await?.value;
    Ok(changes.response(
        &mail.state(changed.upto),
        changed.more,
        change_lists(&changed, ids::thread),
    ))
}
