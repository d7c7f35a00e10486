//! Lists, recovers and erases recoverable items and reads the mailbox audit log, for the owner, a
//! manager of the mailbox or an administrator.

use std::time::Duration;

use axum::http::StatusCode;
use futures_util::{StreamExt, stream};
use posthouse_accounts::account;
use posthouse_api_types::{
    ErasurePreview, ItemSelectionInput, MailboxAuditList, RecoverableFolderList,
    RecoverableItemList, RecoverableItemView, RecoveryResultView,
};
use posthouse_auth::Service;
use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, AccountKind, Change};
use posthouse_groupware::{Calendar, Card};
use posthouse_http::Peer;
use posthouse_mailbox::MailboxView;
use posthouse_mime::utc;
use posthouse_retention::removal;
use posthouse_store::{
    AuditLogQuery, FolderUse, MailboxId, RecoverableChange, RecoverableFilter, RecoverableItem,
    RecoverableItemId, RecoverableItemsError, RecoverableScope, Refusal,
};
use uuid::Uuid;

use super::privacy;
use super::types::{
    MailboxAuditParams, RecoverableItemQuery, audit_entry_view, folder_view, original_folder_view,
    result_view,
};
use crate::{
    Caller, HttpContext, Problem,
    api::{accounts, managed_mailboxes, retained_mailboxes},
    validate,
};

/// How long one request spends recovering or erasing items. The response says whether more remain.
const REQUEST_TIME_BUDGET: Duration = Duration::from_secs(5);
/// The number of objects whose titles are read concurrently.
const MAX_CONCURRENT_READS: usize = 8;
/// The size of the largest object that is read to get its title.
const MAX_TITLE_READ_BYTES: u32 = 1 << 20;

impl From<RecoverableItemsError> for Problem {
    fn from(error: RecoverableItemsError) -> Self {
        match error {
            RecoverableItemsError::Refused(Refusal::BadName) => {
                Self::invalid("to", "the folder name is invalid").remedy(
                    "Separate folder levels with a single /, and do not leave a level empty.",
                )
            }
            RecoverableItemsError::Refused(refusal) => refusal.into(),
            RecoverableItemsError::Store(error) => error.into(),
        }
    }
}

/// Authorised access to the recoverable items of one mailbox.
pub(super) struct RecoverableItems<'a> {
    context: &'a HttpContext,
    mailbox: MailboxId,
    /// The calling administrator and the name of the mailbox, or `None` if the caller is a user.
    administrator: Option<(&'a Caller, String)>,
    /// The caller's view, if the caller manages the mailbox as a delegate or member.
    manager: Option<MailboxView>,
}

impl<'a> RecoverableItems<'a> {
    /// Opens the caller's own recoverable items. They expose mail, so the caller must also be
    /// allowed to use webmail.
    pub(super) fn for_owner(
        context: &'a HttpContext,
        caller: &Caller,
        peer: &Peer,
    ) -> Result<Self, Problem> {
        let account = caller.account.as_ref();
        let id = account.ok_or_else(|| Problem::forbidden("the command line has no mailbox"))?.id;
        if caller.uses_app_password {
            return Err(Problem::forbidden(
                "an app password cannot be used to access recoverable \
                items or the mailbox audit log",
            )
            .remedy("Sign in with the account password."));
        }
        if !context.auth.is_allowed(id, &peer.origin_for(Service::Jmap)) {
            let reason = "an access rule does not allow you to read mail from this network";
            return Err(Problem::forbidden(reason));
        }
        Ok(Self { context, mailbox: MailboxId(id.0), administrator: None, manager: None })
    }

    /// Opens the recoverable items of another mailbox to which the caller has full access.
    pub(super) fn for_manager(
        context: &'a HttpContext,
        caller: &Caller,
        peer: &Peer,
        id: Uuid,
    ) -> Result<Self, Problem> {
        let view = managed_mailboxes::open(context, caller, peer, id)?;
        let own = Self::for_owner(context, caller, peer)?;
        Ok(Self { mailbox: view.mailbox(), manager: Some(view), ..own })
    }

    fn hides_private(&self) -> bool {
        self.manager.as_ref().is_some_and(|view| !view.sees_private())
    }

    /// Opens the recoverable items of a user, a room or a retained mailbox. Fails if the owner has
    /// higher rights than the caller.
    pub(super) fn for_administrator(
        context: &'a HttpContext,
        caller: &'a Caller,
        id: Uuid,
    ) -> Result<Self, Problem> {
        let (directory, owner) = (&context.directory, AccountId(id));
        let owner_name = match (directory.account(owner), directory.retained_mailbox(owner)?) {
            (None, Some(_)) => retained_mailboxes::authorize_access(context, caller, id)?,
            (account, _) => {
                let room =
                    account.filter(|account| matches!(account.kind, AccountKind::Resource(_)));
                let kind = room.map_or("user", |room| account::kind_name(&room.kind));
                accounts::qualified_name(
                    context,
                    &*accounts::find_modifiable(context, caller, kind, id)?,
                )
            }
        };
        let administrator = Some((caller, owner_name));
        Ok(Self { context, mailbox: MailboxId(id), administrator, manager: None })
    }

    /// Records an administrator's action in the audit log before it is carried out, so that no
    /// access goes unrecorded.
    async fn audit(&self, what: &str) -> Result<(), Problem> {
        let Some((caller, owner_name)) = &self.administrator else { return Ok(()) };
        let line = Change::Audit(format!("mailbox of {owner_name}: {what}"));
        Ok(self.context.directory.change(caller.actor.clone(), line).await?)
    }

    fn retention_days(&self) -> u32 {
        self.context.stores.deleted_item_retention(self.mailbox).days
    }

    pub(super) async fn items(
        &self,
        query: RecoverableItemQuery,
    ) -> Result<RecoverableItemList, Problem> {
        let search = validate::line("search", &query.search)?;
        let after = query.after.as_deref().map(parse_cursor).transpose()?;
        let (folder, since) =
            (validate_folder_name("folder", query.folder)?, query.since.map(Timestamp));
        let filter =
            RecoverableFilter { items: None, folder, since, include_replaced: query.replaced };
        self.audit(&format!("viewed the recoverable items{}", describe_search(&search))).await?;
        let stores = &self.context.stores;
        let page = if self.hides_private() {
            privacy::visible_page(self.context, self.mailbox, (filter, search), after, query.limit)
                .await?
        } else {
            let scope = match self.administrator {
                Some(_) => RecoverableScope::Deleted,
                None => RecoverableScope::Ordinary,
            };
            let selection = (scope, filter, search);
            stores.recoverable_items_in(self.mailbox, selection, after, query.limit).await?
        };
        let days = self.retention_days();
        let items = stream::iter(page.items)
            .map(|item| self.view(item, days))
            .buffered(MAX_CONCURRENT_READS);
        let next = page.next.map(|(at, id)| format!("{}_{id}", at.0));
        Ok(RecoverableItemList { items: items.collect().await, next, days })
    }

    async fn view(&self, item: RecoverableItem, days: u32) -> RecoverableItemView {
        let title = self.title(&item).await;
        RecoverableItemView {
            id: item.id.to_string(),
            folder: original_folder_view(item.from),
            subject: title.unwrap_or(item.summary.subject),
            sender: item.summary.sender,
            message_id: item.summary.message_id,
            received: item.received.0,
            size: item.size,
            deleted: item.deleted.0,
            deleted_by: item.by,
            until: item.deleted.after(Duration::from_secs(u64::from(days) * 24 * 3600)).0,
            replaced: item.is_replaced,
        }
    }

    /// Parses an event or contact to get its title, because stores do not parse objects.
    async fn title(&self, item: &RecoverableItem) -> Option<String> {
        if item.from.purpose.is_mail() || item.size > MAX_TITLE_READ_BYTES {
            return None;
        }
        let bytes = self.context.stores.mailbox(self.mailbox).body(item.body).await.ok()?;
        let short = |title: &str| title.chars().take(validate::MAX_LINE_BYTES).collect();
        if item.from.purpose == FolderUse::Contacts {
            let card = Card::parse(&bytes).ok()?;
            return card.root().text("FN").as_deref().map(short);
        }
        let calendar = Calendar::parse(&bytes).ok()?;
        calendar.items().find_map(|item| item.text("SUMMARY")).as_deref().map(short)
    }

    pub(super) async fn folders(&self) -> Result<RecoverableFolderList, Problem> {
        // The totals of a folder include its private items.
        let folders = match self.hides_private() {
            true => Vec::new(),
            false => self.context.stores.recoverable_folders(self.mailbox).await?,
        };
        Ok(RecoverableFolderList {
            items: folders.into_iter().map(folder_view).collect(),
            days: self.retention_days(),
        })
    }

    pub(super) async fn audit_log(
        &self,
        query: MailboxAuditParams,
    ) -> Result<MailboxAuditList, Problem> {
        let text = validate::line("search", &query.search)?;
        self.audit(&format!("viewed the mailbox audit log{}", describe_search(&text))).await?;
        let (since, after, limit) = (query.since.map(Timestamp), query.after, query.limit);
        let request = AuditLogQuery { text, since, after, limit };
        let mut page = self.context.stores.audit_log(self.mailbox, request).await?;
        if self.administrator.is_none() {
            // The records name the senders and subjects of the removed messages.
            page.records.retain(|record| !removal::is_actor(&record.by.name));
        }
        Ok(MailboxAuditList {
            items: page.records.into_iter().map(audit_entry_view).collect(),
            next: page.next,
        })
    }

    pub(super) async fn recover(
        &self,
        mut selection: ItemSelectionInput,
    ) -> Result<RecoveryResultView, Problem> {
        let (to, mut filter) =
            (validate_folder_name("to", selection.to.take())?, parse_selection(selection)?);
        if let (Some(view), Some(to)) = (&self.manager, &to)
            && !view.may_recover_into(to)
        {
            return Err(Problem::invalid("to", "the folder is read-only"));
        }
        // A selection by folder or time undoes a deletion, so it fills Trash again.
        let is_to_origins = to.is_none() && filter.items.is_some();
        if self.hides_private() {
            filter.items = Some(privacy::visible_ids(self.context, self.mailbox, &filter).await?);
        }
        self.check_not_removed(&filter).await?;
        self.audit(&format!(
            "requested the recovery of recoverable items: {}",
            describe_selection(&filter)
        ))
        .await?;
        let (calendar, owner) = (&self.context.calendar, AccountId(self.mailbox.0));
        let before = calendar.before_recovery(owner).await?;
        let stores = &self.context.stores;
        let result = if is_to_origins {
            stores.recover_to_origins(self.mailbox, filter, REQUEST_TIME_BUDGET).await?
        } else {
            let change = RecoverableChange::Recover { filter, to };
            stores.recover_or_purge(self.mailbox, change, REQUEST_TIME_BUDGET).await?
        };
        calendar.invite_again(owner, before).await.map_err(|error| {
            let text = format!("{} items were recovered, but a meeting among them was not sent again: {error}", result.items);
            Problem::new(StatusCode::CONFLICT, "not_invited", text).remedy(
                "Create the meetings again that attendees or rooms still see as cancelled. Repeat the recovery for items that remain.",
            )
        })?;
        if result.is_over_quota {
            let text = format!(
                "the mailbox is full: {} items were recovered, and the rest remain in \
                 recoverable items",
                result.items
            );
            return Err(Problem::new(StatusCode::CONFLICT, "mailbox_full", text)
                .remedy("Free up space or ask for a larger quota, then try again."));
        }
        Ok(result_view(result))
    }

    /// Tells an administrator, who sees removed copies, why the store would skip them.
    async fn check_not_removed(&self, filter: &RecoverableFilter) -> Result<(), Problem> {
        if self.administrator.is_none() || filter.items.is_none() {
            return Ok(());
        }
        let (stores, scope) = (&self.context.stores, RecoverableScope::Restricted);
        if stores.all_recoverable_items(self.mailbox, scope, filter).await?.is_empty() {
            return Ok(());
        }
        let text = "a selected item has been removed from all mailboxes";
        Err(Problem::new(StatusCode::CONFLICT, "removed", text)
            .remedy("Undo the message removal to put it back."))
    }

    /// Counts the items that [`Self::erase`] would purge.
    pub(super) async fn count_erasable(
        &self,
        selection: ItemSelectionInput,
    ) -> Result<ErasurePreview, Problem> {
        let filter = RecoverableFilter { include_replaced: true, ..parse_selection(selection)? };
        if self.context.stores.deleted_item_retention(self.mailbox).on_hold {
            return Err(on_hold());
        }
        let count =
            self.context.stores.count_recoverable_items(self.mailbox, &filter, None).await?;
        Ok(ErasurePreview { recoverable_items: count, ..ErasurePreview::default() })
    }

    pub(super) async fn erase(
        &self,
        selection: ItemSelectionInput,
    ) -> Result<RecoveryResultView, Problem> {
        if selection.to.is_some() {
            return Err(Problem::invalid(
                "to",
                "a target folder cannot be specified when purging items",
            ));
        }
        let filter = RecoverableFilter { include_replaced: true, ..parse_selection(selection)? };
        self.audit(&format!(
            "requested the purge of recoverable items: {}",
            describe_selection(&filter)
        ))
        .await?;
        let change = RecoverableChange::Purge(filter);
        let result =
            self.context.stores.recover_or_purge(self.mailbox, change, REQUEST_TIME_BUDGET).await?;
        if result.is_on_hold {
            return Err(on_hold());
        }
        Ok(result_view(result))
    }
}

fn on_hold() -> Problem {
    let text = "the mailbox is on legal hold: items cannot be purged";
    Problem::new(StatusCode::CONFLICT, "held", text)
        .remedy("The legal hold must be released first.")
}

fn describe_search(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!(", searching for {text:?}") }
}

/// Validates a folder name without trimming it, because leading and trailing spaces are
/// significant.
fn validate_folder_name(field: &str, name: Option<String>) -> Result<Option<String>, Problem> {
    let is_valid = |name: &String| name.len() <= 2000 && !name.contains(char::is_control);
    match name.as_ref().is_none_or(is_valid) {
        true => Ok(name),
        false => Err(Problem::invalid(
            field,
            "the folder name is too long or contains control characters",
        )),
    }
}

fn parse_cursor(text: &str) -> Result<(Timestamp, RecoverableItemId), Problem> {
    let read = |(at, id): (&str, &str)| Some((Timestamp(at.parse().ok()?), id.parse().ok()?));
    let cursor = text.split_once('_').and_then(read);
    cursor.ok_or_else(|| {
        Problem::invalid(
            "after",
            "the cursor is invalid: use the `next` value of the previous page",
        )
    })
}

fn parse_selection(
    ItemSelectionInput { items, folder, since, all, .. }: ItemSelectionInput,
) -> Result<RecoverableFilter, Problem> {
    if !all && items.is_none() && folder.is_none() && since.is_none() {
        return Err(Problem::invalid("items", "no items are selected")
            .remedy("Specify items, a folder or a time, or select all items."));
    }
    if items.as_ref().is_some_and(|items| items.len() > RecoverableFilter::MAX_ITEMS) {
        return Err(Problem::invalid(
            "items",
            format!(
                "at most {} items can be selected in one request",
                RecoverableFilter::MAX_ITEMS
            ),
        )
        .remedy("Select them by folder or by deletion time instead."));
    }
    let ids = items.map(|items| items.iter().map(|id| id.parse()).collect()).transpose();
    let items = ids.map_err(|_| {
        Problem::invalid("items", "a recoverable item ID must have the form 12-345")
    })?;
    let (folder, since) = (validate_folder_name("folder", folder)?, since.map(Timestamp));
    Ok(RecoverableFilter { items, folder, since, include_replaced: false })
}

fn describe_selection(filter: &RecoverableFilter) -> String {
    let mut description =
        filter.items.as_ref().map_or("all".into(), |ids| format!("{} selected", ids.len()));
    description.extend(filter.folder.as_ref().map(|folder| format!(" from {folder:?}")));
    let since = filter.since.and_then(|since| utc::format(since.seconds(), "%FT%TZ"));
    description.extend(since.map(|since| format!(" deleted since {since}")));
    description
}
