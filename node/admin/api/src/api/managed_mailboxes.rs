//! The settings of a shared or delegated mailbox, for users who have full access to it.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::user_rules::RuleEditor;
use posthouse_api_macros::operation;
use posthouse_auth::Service;
use posthouse_directory::AccountId;
use posthouse_filter::{
    api::UserRulesView,
    rules::{SenderList, UserRules},
};
use posthouse_http::Peer;
use posthouse_mailbox::MailboxView;
use serde::Serialize;
use utoipa::ToSchema;
use uuid::Uuid;

use super::mail_rules;
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

/// The folders into which rules can file mail.
#[derive(Serialize, ToSchema)]
pub(crate) struct RuleFolderList {
    items: Vec<RuleFolder>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct RuleFolder {
    /// The name, with `/` as the hierarchy separator.
    name: String,
}

/// Opens another mailbox that the caller manages. Administrative rights do not count here.
pub(super) fn open(
    context: &HttpContext,
    caller: &Caller,
    peer: &Peer,
    id: Uuid,
) -> Result<MailboxView, Problem> {
    let user = mail_rules::caller_account(caller)?.id;
    let mailbox = MailboxView::shared(&context.directory, user, AccountId(id));
    let mailbox = mailbox.ok_or_else(|| Problem::not_found("mailbox"))?;
    if !mailbox.may_manage_mailbox() {
        return Err(Problem::forbidden("you may not manage this mailbox").remedy(
            "You need full access to it, and an administrator must have turned on \
             mailbox.full_access_manages.",
        ));
    }
    if !context.auth.is_allowed(user, &peer.origin_for(Service::Jmap)) {
        let reason = "an access rule does not allow you to open mailboxes from this network";
        return Err(Problem::forbidden(reason));
    }
    Ok(mailbox)
}

/// Returns the mail rules and the out-of-office reply of a mailbox that the caller manages.
#[operation(GET "/session/mailboxes/{id}/rules", Authenticated, tag = "session")]
async fn managed_rules(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<UserRulesView>, Problem> {
    let mailbox = open(&context, &caller, &peer, id)?;
    mail_rules::rules_view(&context, &mailbox.owner).await
}

/// Sets the mail rules and the out-of-office reply of a mailbox that the caller manages. The rules
/// cannot forward mail to a new external address, and run only while their author has full access.
#[operation(PUT "/session/mailboxes/{id}/rules", Authenticated, without_quorum, tag = "session")]
async fn put_managed_rules(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    PathParams(id): PathParams<Uuid>,
    Input(rules): Input<UserRules>,
) -> Result<Json<UserRulesView>, Problem> {
    let mailbox = open(&context, &caller, &peer, id)?;
    let editor = (caller.actor, RuleEditor::Manager(mailbox.clone()));
    mail_rules::set_rules(&context, editor, &mailbox.owner, rules).await
}

/// Returns the allow and block lists of a mailbox that the caller manages.
#[operation(GET "/session/mailboxes/{id}/senders", Authenticated, tag = "session")]
async fn managed_senders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<SenderList>, Problem> {
    let mailbox = open(&context, &caller, &peer, id)?;
    mail_rules::user_senders(&context, &mailbox.owner).await
}

/// Sets the allow and block lists of a mailbox that the caller manages.
#[operation(PUT "/session/mailboxes/{id}/senders", Authenticated, without_quorum, tag = "session")]
async fn put_managed_senders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    PathParams(id): PathParams<Uuid>,
    Input(list): Input<SenderList>,
) -> Result<Json<SenderList>, Problem> {
    let mailbox = open(&context, &caller, &peer, id)?;
    mail_rules::set_user_senders(&context, caller.actor, &mailbox.owner, list).await
}

/// Lists the folders into which the rules of a mailbox that the caller manages can file mail.
#[operation(GET "/session/mailboxes/{id}/folders", Authenticated, tag = "session")]
async fn managed_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<RuleFolderList>, Problem> {
    let mailbox = open(&context, &caller, &peer, id)?;
    let folders = mailbox.all_folders(&context.stores).await?;
    let writable = folders.into_iter().filter(|folder| mailbox.may_write(folder));
    let items = writable.map(|folder| RuleFolder { name: folder.name }).collect();
    Ok(Json(RuleFolderList { items }))
}
