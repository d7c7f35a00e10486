//! The quarantine for administrators. Previews, releases and deletions are recorded in the audit
//! log before they are carried out.

mod recipients;
pub(super) mod views;

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::account;
use posthouse_api_macros::operation;
use posthouse_api_types::{DigestResult, HeldMessageList, HeldMessagePreview, ReleaseInput};
use posthouse_directory::{AccountId, Change, Rights};
use posthouse_mta::{Quarantine, Requester, message::log_id};
use posthouse_store::{HeldMessage, MailboxId};

use self::views::{QuarantineFilter, list, parse_id, preview};
use super::accounts;
use crate::{
    Caller, HttpContext, Input, Permission, Problem,
    problem::{Params, PathParams},
};

/// A domain administrator manages the held mail of the accounts that the administrator may modify.
fn may_manage(context: &HttpContext, caller: &Caller, mailbox: MailboxId) -> bool {
    caller.rights == Rights::Full
        || context.directory.account(AccountId(mailbox.0)).is_some_and(|owner| {
            let kind = account::kind_name(&owner.kind);
            accounts::find_modifiable(context, caller, kind, mailbox.0).is_ok()
        })
}

/// Copies for external addresses belong to no domain, so only full administrators see them.
fn may_see(caller: &Caller, held: &HeldMessage) -> bool {
    caller.rights == Rights::Full || Quarantine::is_visible_to_owner(held)
}

/// Finds a message that the caller may manage, and records the `action` in the audit log.
async fn find_audited(
    context: &HttpContext,
    caller: &Caller,
    id: &str,
    action: &str,
) -> Result<(Quarantine, HeldMessage, Requester), Problem> {
    let (mailbox, uid) = parse_id(id)?;
    if !may_manage(context, caller, mailbox) {
        return Err(views::not_found());
    }
    let quarantine = Quarantine::new(context.mta.clone());
    let held = Some(quarantine.get(mailbox, uid).await?).filter(|held| may_see(caller, held));
    let held = held.ok_or_else(views::not_found)?;
    let (message, to) = (log_id(held.record.release), quarantine.recipient(&held));
    let entry = Change::Audit(format!("quarantine: {action} of the message {message} for {to}"));
    context.directory.change(caller.actor.clone(), entry).await?;
    let name = caller.account.as_ref().map(|account| accounts::qualified_name(context, account));
    let name = name.unwrap_or_else(|| "an administrator on the command line".to_owned());
    Ok((quarantine, held, Requester::Administrator(name)))
}

/// Validates the value of `quarantine.summary_to`.
pub(super) fn check_summary_address(context: &HttpContext, address: &str) -> Result<(), Problem> {
    let address = address.trim();
    if address.is_empty() || !Quarantine::summary_readers(&context.directory, address).is_empty() {
        return Ok(());
    }
    let text = format!("{address:?} does not deliver to a mailbox on this server");
    Err(Problem::invalid("value", text))
}

/// Lists the mail in the quarantine.
#[operation(GET "/quarantine", ChangeAccounts, tag = "mail")]
async fn list_quarantine(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(filter): Params<QuarantineFilter>,
) -> Result<Json<HeldMessageList>, Problem> {
    let quarantine = Quarantine::new(context.mta.clone());
    let (mut mailboxes, is_complete) = quarantine.mailboxes().await;
    mailboxes.retain(|mailbox| may_manage(&context, &caller, *mailbox));
    let mut found = list(&quarantine, mailboxes, &filter, |held| may_see(&caller, held)).await?;
    found.incomplete |= !is_complete;
    Ok(Json(found))
}

/// Returns a held message as plain text. The access is recorded in the audit log.
#[operation(GET "/quarantine/{id}", ChangeAccounts, tag = "mail")]
async fn preview_held_message(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<String>,
) -> Result<Json<HeldMessagePreview>, Problem> {
    let (quarantine, held, by) = find_audited(&context, &caller, &id, "preview").await?;
    preview(&quarantine, &held, &by).await
}

/// Scans a held message again and delivers it. Returns 409 `infected` if the scanner finds a virus.
/// The request can safely be repeated.
#[operation(POST "/quarantine/{id}/release", ChangeAccounts, tag = "mail",
    responses((status = 204)))]
async fn release_held_message(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<String>,
    Input(ReleaseInput { skip_virus_scan }): Input<ReleaseInput>,
) -> Result<StatusCode, Problem> {
    if skip_virus_scan {
        caller.require(Permission::Full)?;
    }
    let action = if skip_virus_scan { "release without a virus scan" } else { "release" };
    let (quarantine, held, by) = find_audited(&context, &caller, &id, action).await?;
    quarantine.release(&held, &by, skip_virus_scan).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Permanently deletes a held message. Returns 409 `held` while a legal hold covers the mailbox.
#[operation(DELETE "/quarantine/{id}", ChangeAccounts, tag = "mail", responses((status = 204)))]
async fn delete_held_message(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<String>,
) -> Result<StatusCode, Problem> {
    let (quarantine, held, by) = find_audited(&context, &caller, &id, "deletion").await?;
    quarantine.delete(&held, &by).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Sends the digests now, to all mailboxes that have held mail which no digest has listed yet.
///
/// The summary for `quarantine.summary_to` is sent too, and counts as one digest.
#[operation(POST "/quarantine/digests", Full, tag = "mail")]
async fn send_quarantine_digests(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<DigestResult>, Problem> {
    let quarantine = Quarantine::new(context.mta.clone());
    let (mailboxes, is_complete) = quarantine.mailboxes().await;
    let (now, url) = (context.env.clock.now(), context.public_url());
    let (sent, failed) = quarantine.send_digests(&mailboxes, now, &url).await;
    let skipped = if is_complete { "" } else { ", and some stores did not respond" };
    let text = format!("quarantine: digests sent: {sent}, failed: {failed}{skipped}");
    context.directory.change(caller.actor, Change::Audit(text)).await?;
    Ok(Json(DigestResult { sent, failed, incomplete: !is_complete }))
}
