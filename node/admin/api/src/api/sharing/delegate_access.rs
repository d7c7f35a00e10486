//! The caller's delegates, each together with the access to the default folders.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{AccessLevel, ColleagueView};
use posthouse_directory::{AccountId, MeetingDelivery};
use posthouse_mailbox::{DelegateAccess, DelegateChange};
use posthouse_store::FolderUse;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{
    delegates::{delegates, find_delegate},
    mailbox_access::MailboxAccess,
};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

/// Who receives invitations and other meeting messages.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MeetingRecipients {
    /// The delegate and the owner.
    Both,
    /// The delegate. The owner's copy is filed in Trash if the delegate can edit the calendar and no
    /// other delegate has `both`.
    DelegateOnly,
    /// The owner.
    OwnerOnly,
}

/// What a delegate may do, besides sending on the owner's behalf.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DelegatePermissions {
    /// The access to the default calendar; null for none.
    calendar: Option<AccessLevel>,
    /// The access to the Inbox; null for none.
    inbox: Option<AccessLevel>,
    /// The access to the default address book; null for none.
    contacts: Option<AccessLevel>,
    /// The access to the default task list; null for none.
    tasks: Option<AccessLevel>,
    /// Whether the delegate can see private items in the shared folders.
    private_items: bool,
    /// Who receives meeting messages.
    meeting_messages: MeetingRecipients,
}

/// A delegate with all permissions.
#[derive(Serialize, ToSchema)]
pub(crate) struct DelegateAccessView {
    /// The user or group.
    who: ColleagueView,
    /// The permissions, including those from a share of all folders.
    permissions: DelegatePermissions,
}

/// A delegate to add or change.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DelegateAccessInput {
    /// The address, name or ID of a user or group.
    who: String,
    /// The permissions, which replace the current ones.
    permissions: DelegatePermissions,
    /// Whether to refuse the request if the user or group is already a delegate.
    only_new: Option<bool>,
}

impl DelegatePermissions {
    fn into_change(self) -> Result<DelegateChange, Problem> {
        if [self.inbox, self.contacts, self.tasks].contains(&Some(AccessLevel::Busy)) {
            return Err(Problem::invalid("permissions", "only a calendar has free/busy times"));
        }
        let folders = [
            (FolderUse::Calendar, self.calendar),
            (FolderUse::Inbox, self.inbox),
            (FolderUse::Contacts, self.contacts),
            (FolderUse::Tasks, self.tasks),
        ];
        Ok(DelegateChange {
            folders: folders.map(|(folder, level)| (folder, level.map(Into::into))).into(),
            sees_private: Some(self.private_items),
            meeting_delivery: Some(match self.meeting_messages {
                MeetingRecipients::Both => MeetingDelivery::Both,
                MeetingRecipients::DelegateOnly => MeetingDelivery::DelegateOnly,
                MeetingRecipients::OwnerOnly => MeetingDelivery::OwnerOnly,
            }),
        })
    }
}

/// Lists the caller's delegates with their permissions.
#[operation(GET "/session/delegate-access", Authenticated, tag = "session")]
async fn list_delegate_access(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<Vec<DelegateAccessView>>, Problem> {
    let owner = MailboxAccess::for_owner(&caller)?.owner.id;
    let access = DelegateAccess::load(&context.directory, &context.stores, owner).await?;
    let view = |who: ColleagueView| {
        let delegate = AccountId(who.id);
        let level = |folder| access.access(delegate, folder).map(Into::into);
        let options = context.directory.delegate_options(owner, delegate).unwrap_or_default();
        let permissions = DelegatePermissions {
            calendar: level(FolderUse::Calendar),
            inbox: level(FolderUse::Inbox),
            contacts: level(FolderUse::Contacts),
            tasks: level(FolderUse::Tasks),
            private_items: options.private_items,
            meeting_messages: match options.meeting_delivery {
                MeetingDelivery::Both => MeetingRecipients::Both,
                MeetingDelivery::DelegateOnly => MeetingRecipients::DelegateOnly,
                MeetingDelivery::OwnerOnly => MeetingRecipients::OwnerOnly,
            },
        };
        DelegateAccessView { who, permissions }
    };
    Ok(Json(delegates(&context, None, owner).into_iter().map(view).collect()))
}

/// Adds or changes one of the caller's delegates, together with the shares of the default folders.
#[operation(PUT "/session/delegate-access", Authenticated, tag = "session",
    responses((status = 204, description = "Saved")))]
async fn set_delegate_access(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<DelegateAccessInput>,
) -> Result<StatusCode, Problem> {
    let home = MailboxAccess::for_owner(&caller)?;
    // An existing delegate may be hidden from the address book.
    let all = context.directory.delegates_of(home.owner.id);
    let existing = all.iter().copied().find(|id| id.0.to_string() == input.who);
    let delegate = existing.map_or_else(|| find_delegate(&context, &home, &input.who), Ok)?;
    if input.only_new == Some(true) && all.contains(&delegate) {
        let problem = Problem::invalid("who", "the user or group is already a delegate");
        return Err(problem.remedy("Select the name in the list to change the permissions."));
    }
    let access = DelegateAccess::load(&context.directory, &context.stores, home.owner.id).await?;
    access.grant(delegate, &input.permissions.into_change()?)?.apply(home.actor, None).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Removes one of the caller's delegates, together with the shares of the default folders.
#[operation(DELETE "/session/delegate-access/{who}", Authenticated, tag = "session",
    responses((status = 204, description = "Removed")))]
async fn remove_delegate_access(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(who): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let home = MailboxAccess::for_owner(&caller)?;
    let access = DelegateAccess::load(&context.directory, &context.stores, home.owner.id).await?;
    access.revoke(AccountId(who))?.apply(home.actor, None).await?;
    Ok(StatusCode::NO_CONTENT)
}
