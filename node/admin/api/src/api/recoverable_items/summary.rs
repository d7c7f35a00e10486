//! Shows recoverable items without their content. There is no search, because its results would
//! reveal subjects and senders.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::permissions;
use posthouse_api_macros::operation;
use posthouse_api_types::{RecoverableItemSummary, RecoverableItemsSummary};
use posthouse_store::{MailboxId, RecoverableFilter, RecoverableItem};
use uuid::Uuid;

use super::types::{folder_view, original_folder_view};
use crate::{Caller, HttpContext, Problem, problem::PathParams};

const LATEST_ITEMS: u32 = 100;

/// Returns the folders, times and sizes of a user's recoverable items, without subjects or senders.
#[operation(GET "/users/{id}/recoverable-items/summary", SeeAccounts, tag = "users")]
async fn user_recoverable_summary(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<RecoverableItemsSummary>, Problem> {
    let user = permissions::find_for_summary(&context.admin(&caller), id)?.id;
    let (stores, mailbox) = (&context.stores, MailboxId(user.0));
    let all = RecoverableFilter { items: None, folder: None, since: None, include_replaced: false };
    let page = stores.recoverable_items(mailbox, (all, String::new()), None, LATEST_ITEMS).await?;
    let folders = stores.recoverable_folders(mailbox).await?;
    Ok(Json(RecoverableItemsSummary {
        folders: folders.into_iter().map(folder_view).collect(),
        latest: page.items.into_iter().map(summarise).collect(),
        days: stores.deleted_item_retention(mailbox).days,
    }))
}

fn summarise(item: RecoverableItem) -> RecoverableItemSummary {
    RecoverableItemSummary {
        id: item.id.to_string(),
        folder: original_folder_view(item.from),
        received: item.received.0,
        size: item.size,
        deleted: item.deleted.0,
        deleted_by: item.by,
    }
}
