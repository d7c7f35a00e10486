//! Exports a mailbox or a whole domain as files.

use std::sync::Arc;

use axum::{
    body::Body,
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use parking_lot::Mutex;
use posthouse_accounts::{account, users};
use posthouse_api_macros::operation;
use posthouse_directory::{Account, AccountId, Change, DomainId};
use posthouse_migration::export::{ExportFormat, ExportPacking, MailboxExport};
use posthouse_store::MailboxId;
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{accounts, retained_mailboxes};
use crate::{
    Caller, HttpContext, Problem,
    problem::{Params, PathParams},
};

/// The maximum number of concurrent exports per user on this node. Each export buffers some
/// messages until the client reads them.
const MAX_EXPORTS_PER_USER: usize = 3;
static RUNNING_EXPORTS: Mutex<Vec<Option<AccountId>>> = Mutex::new(Vec::new());

/// The format of an export.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ExportParams {
    /// The mail format. The default is mbox.
    #[param(inline)]
    format: Option<ExportFormat>,
    /// The archive format. The default is ZIP.
    #[param(inline)]
    packing: Option<ExportPacking>,
}

/// The role in which the caller exports. An owner's export must not reveal a legal hold.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Exporter {
    Owner,
    Administrator,
}

/// An entry in [`RUNNING_EXPORTS`], which is removed on drop.
struct ExportSlot(Option<AccountId>);

impl ExportSlot {
    fn acquire(caller: &Caller) -> Result<Self, Problem> {
        let (who, mut running) =
            (caller.account.as_ref().map(|account| account.id), RUNNING_EXPORTS.lock());
        if who.is_some()
            && running.iter().filter(|other| **other == who).count() >= MAX_EXPORTS_PER_USER
        {
            let text = format!("you already have {MAX_EXPORTS_PER_USER} exports running");
            return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, "busy", text)
                .remedy("Wait until one of them has finished."));
        }
        running.push(who);
        Ok(Self(who))
    }
}

impl Drop for ExportSlot {
    fn drop(&mut self) {
        let mut running = RUNNING_EXPORTS.lock();
        if let Some(at) = running.iter().position(|other| *other == self.0) {
            running.swap_remove(at);
        }
    }
}

/// Streams an export of `mailboxes`. `what` describes it in the audit log, and `name` is used for
/// the file name.
async fn export(
    context: &HttpContext,
    caller: &Caller,
    role: Exporter,
    params: ExportParams,
    (what, name): (&str, &str),
    mailboxes: Vec<(MailboxId, String)>,
) -> Result<Response, Problem> {
    let slot = ExportSlot::acquire(caller)?;
    let (format, packing) = (params.format.unwrap_or_default(), params.packing.unwrap_or_default());
    let now = i64::try_from(context.env.clock.now().0 / 1000).unwrap_or(0);
    let stores = context.stores.clone();
    let includes_held_items = role == Exporter::Administrator;
    let export = MailboxExport { stores, mailboxes, format, packing, includes_held_items, now };
    if export.is_too_large().await? {
        let text = format!(
            "a Maildir export in a ZIP file is limited to {} messages",
            MailboxExport::MAX_FILES
        );
        return Err(Problem::invalid("format", text)
            .remedy("Choose the mbox format, or use `posthouse export`."));
    }
    // Write the audit entry first, so that no export goes unrecorded.
    context
        .directory
        .change(caller.actor.clone(), Change::Audit(format!("exported {what} {name}")))
        .await?;
    let chunks =
        futures_util::stream::unfold((export.start(), slot), |(mut bytes, slot)| async move {
            Some((bytes.recv().await?, (bytes, slot)))
        });
    let name = name.replace(|c: char| !c.is_ascii_alphanumeric() && !"@.-".contains(c), "_");
    let kind =
        if packing == ExportPacking::Zip { "application/zip" } else { "application/octet-stream" };
    let headers = [
        (header::CONTENT_TYPE, kind.to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}.zip\"")),
        // Disable HTTP compression: the export is either compressed already or downloaded on this
        // machine.
        (header::CONTENT_ENCODING, "identity".to_owned()),
    ];
    Ok((headers, Body::from_stream(chunks)).into_response())
}

/// Checks that the caller may read the account's mailbox and returns its name.
fn authorize_export(
    context: &HttpContext,
    caller: &Caller,
    account: &Account,
) -> Result<String, Problem> {
    if !caller.can_see(account.domain) || context.directory.store_of(account.id).is_none() {
        return Err(Problem::not_found("mailbox"));
    }
    account::check_can_modify(&context.admin(caller), account)?;
    Ok(accounts::qualified_name(context, account))
}

/// Exports the caller's mail, calendars and contacts as a ZIP file. The export is recorded in the
/// audit log.
#[operation(GET "/session/export", Authenticated, tag = "session",
    responses((status = 200, content_type = "application/zip", body = Vec<u8>)))]
async fn export_own_mailbox(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(params): Params<ExportParams>,
) -> Result<Response, Problem> {
    let account = caller
        .account
        .as_ref()
        .ok_or_else(|| Problem::forbidden("the command line has no mailbox"))?;
    if caller.uses_app_password {
        return Err(Problem::forbidden("an app password cannot be used to export a mailbox"));
    }
    let name = accounts::qualified_name(&context, account);
    export(
        &context,
        &caller,
        Exporter::Owner,
        params,
        ("the mailbox", &name),
        vec![(MailboxId(account.id.0), name.clone())],
    )
    .await
}

/// Exports the mailbox of a user, a room or the public folders, or a retained mailbox, as a ZIP
/// file. A mailbox on legal hold is exported with its recoverable items. The export is recorded in
/// the audit log.
#[operation(GET "/mailboxes/{id}/export", ChangeAccounts, tag = "users",
    responses((status = 200, content_type = "application/zip", body = Vec<u8>)))]
async fn export_mailbox(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(params): Params<ExportParams>,
) -> Result<Response, Problem> {
    let name = match context.directory.account(AccountId(id)) {
        Some(account) => authorize_export(&context, &caller, &account),
        None => retained_mailboxes::authorize_access(&context, &caller, id),
    };
    // Return the same error for every mailbox that is not visible to the caller.
    let name = name.map_err(|problem| {
        if problem.status == StatusCode::NOT_FOUND.as_u16() {
            Problem::not_found("mailbox")
        } else {
            problem
        }
    })?;
    export(
        &context,
        &caller,
        Exporter::Administrator,
        params,
        ("the mailbox", &name),
        vec![(MailboxId(id), name.clone())],
    )
    .await
}

/// Exports all mailboxes of a domain, including retained ones, as a ZIP file. The request is
/// rejected if any of them belongs to an administrator with higher rights than the caller. The
/// export is recorded in the audit log.
#[operation(GET "/domains/{id}/export", ChangeAccounts, tag = "domains",
    responses((status = 200, content_type = "application/zip", body = Vec<u8>)))]
async fn export_domain(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(params): Params<ExportParams>,
) -> Result<Response, Problem> {
    let (directory, domain): (_, DomainId) =
        (&context.directory, users::domain_of(&context.admin(&caller), Some(id))?);
    let rooms = directory
        .rooms()
        .into_iter()
        .filter_map(|id| directory.account(id).map(Arc::unwrap_or_clone));
    let mut mailboxes = Vec::new();
    for account in directory.users().chain(rooms) {
        if account.domain == domain && directory.store_of(account.id).is_some() {
            mailboxes
                .push((MailboxId(account.id.0), authorize_export(&context, &caller, &account)?));
        }
    }
    mailboxes.sort_by(|a, b| a.1.cmp(&b.1));
    for (id, _) in
        directory.retained_mailboxes().into_iter().filter(|(_, kept)| kept.domain == Some(domain))
    {
        mailboxes.push((
            MailboxId(id.0),
            retained_mailboxes::authorize_access(&context, &caller, id.0)?,
        ));
    }
    let name = accounts::domain_name(&context, domain);
    export(
        &context,
        &caller,
        Exporter::Administrator,
        params,
        ("all mailboxes of", &name),
        mailboxes,
    )
    .await
}
