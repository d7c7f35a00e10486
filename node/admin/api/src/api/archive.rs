//! Archive administration: rules, holds, search rights and integrity checks. None of these
//! endpoints exposes mail.

mod rules;
mod search;

use rules::{domain_id, domain_name};
pub(crate) use search::authorize_search;

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::ErasurePreview;
use posthouse_archive::{
    Archive, ArchiveError, ArchivePolicy, Hold, Seal, SealState, SearchRight, VerificationReport,
    api::{ArchiveVolume, HoldInput, HoldView, SearcherInput, SearcherView},
    format_time,
};
use posthouse_directory::{AccountId, AccountKind, name};
use posthouse_retention::expiry::ExpiryRunner;
use posthouse_store::MailboxId;
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{accounts, relay::apply_audited};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
    validate,
};

fn archive(context: &HttpContext) -> Archive {
    let (directory, stores) = (context.directory.clone(), context.stores.clone());
    Archive { directory, stores, env: context.env.clone() }
}

impl From<ArchiveError> for Problem {
    fn from(error: ArchiveError) -> Self {
        match error {
            ArchiveError::Unreadable(error) => error.into(),
            ArchiveError::NotFound => Self::not_found("item in the archive"),
            ArchiveError::Invalid(text) => {
                Self::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", text)
            }
            ArchiveError::Damaged(text) => Self::new(StatusCode::CONFLICT, "archive_changed", text)
                .remedy("Ask an administrator to verify the archive."),
            ArchiveError::Unavailable(text) => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
                    .remedy("Try again when all stores are available.")
            }
        }
    }
}

/// Lists the archive volumes, newest first.
#[operation(GET "/archive/volumes", Read, tag = "archive")]
async fn list_volumes(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<Vec<ArchiveVolume>>, Problem> {
    let sealed = SealState::volumes(&context.directory);
    let stored = context.stores.volumes().await.map_err(ArchiveError::from)?;
    let mut ids: Vec<_> = sealed.into_iter().chain(stored.iter().map(|one| one.id)).collect();
    ids.sort_unstable();
    ids.dedup();
    let view = |id: MailboxId| {
        let volume = stored.iter().find(|volume| volume.id == id);
        let SealState { seal, erased, problem, .. } = SealState::load(&context.directory, id)
            .unwrap_or_else(|error| SealState {
                problem: error.to_string(),
                ..SealState::default()
            });
        ArchiveVolume {
            id: id.0.simple().to_string(),
            month: id.month().to_string(),
            store: volume.map(|volume| volume.store.0),
            messages: volume.map_or(0, |volume| volume.messages),
            bytes: volume.map_or(0, |volume| volume.bytes),
            erased,
            seal,
            problem: if volume.is_some() {
                problem
            } else {
                "no store contains this volume".into()
            },
        }
    };
    Ok(Json(ids.into_iter().rev().map(view).collect()))
}

/// The part of a volume to verify.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct VerifyParams {
    /// The `next` value of the previous response. Omit it for the first part.
    after: Option<u32>,
    /// A seal that you stored elsewhere, in the form `number:hash`. The volume must still match it,
    /// which detects tampering since the seal was made.
    seal: Option<String>,
}

/// Verifies part of a volume: first its hash chain and seals, then its messages.
#[operation(GET "/archive/volumes/{id}/check", Read, tag = "archive",
    params(("id" = String, Path), VerifyParams))]
async fn check_volume(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
    Params(part): Params<VerifyParams>,
) -> Result<Json<VerificationReport>, Problem> {
    let parse = |text: &str| {
        let (number, hash) = text.split_once(':')?;
        Some(Seal { number: number.parse().ok()?, hash: hash.to_ascii_lowercase() })
    };
    let wrong =
        || Problem::invalid("seal", "a seal must consist of a record number, a colon and a hash");
    let trusted_seal = part.seal.map(|text| parse(&text).ok_or_else(wrong)).transpose()?;
    let after = part.after.unwrap_or(0);
    Ok(Json(archive(&context).verify(MailboxId(id), after, trusted_seal.as_slice()).await?))
}

fn hold_view((id, hold): (Uuid, Hold)) -> HoldView {
    let Hold { account, address, since, before, reason, by, at } = hold;
    let mailbox = account.is_some() || address.is_none();
    HoldView { id, address, mailbox, since, before, reason, by, at }
}

fn describe_hold(hold: &Hold) -> String {
    let time = |word, at: Option<u64>| at.map(|at| format!(" {word} {}", format_time(at)));
    let times = [time("since", hold.since), time("before", hold.before)].into_iter().flatten();
    let owner_name = hold.address.as_deref().unwrap_or("everybody");
    format!("the mail of {owner_name}{} ({:?})", times.collect::<String>(), hold.reason)
}

/// Validates an address and returns it as envelopes have it, in lower case.
fn address(text: &str) -> Result<String, Problem> {
    let address = name::canonical(&validate::line("address", text)?);
    match address.rsplit_once('@') {
        Some((name, host)) if !name.is_empty() && !host.is_empty() => Ok(address),
        _ => Err(Problem::invalid("address", "enter a complete address, such as anna@example.com")),
    }
}

/// Lists the holds.
#[operation(GET "/archive/holds", Read, tag = "archive")]
async fn list_holds(State(context): State<Arc<HttpContext>>) -> Json<Vec<HoldView>> {
    Json(posthouse_archive::holds(&context.directory).into_iter().map(hold_view).collect())
}

/// Places a hold on mail. Nothing that it covers is erased from the archive or the mailbox, which
/// also keeps what is replaced, discarded or sent.
#[operation(POST "/archive/holds", Full, tag = "archive",
    responses((status = 201, body = HoldView)))]
async fn place_hold(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<HoldInput>,
) -> Result<(StatusCode, Json<HoldView>), Problem> {
    let HoldInput { address: entered_address, since, before, reason } = input;
    let address = (entered_address.trim() != "*").then(|| address(&entered_address)).transpose()?;
    let reason = validate::line("reason", &reason)?;
    if reason.is_empty() {
        return Err(Problem::invalid("reason", "a reason for the legal hold is required"));
    }
    if since.zip(before).is_some_and(|(since, before)| before <= since) {
        return Err(Problem::invalid("before", "the end of the period must be after its start"));
    }
    let directory = &context.directory;
    let people = address.iter().flat_map(|address| directory.accounts_by_address(address));
    let mut people =
        people.filter(|one| matches!(one.kind, AccountKind::User(_) | AccountKind::Resource(_)));
    let account = people.next().map(|one| one.id).or_else(|| {
        let is_match = |own: &String| address.as_ref().is_some_and(|one| name::is_same(one, own));
        let mut kept = directory.retained_mailboxes().into_iter();
        kept.find(|(_, kept)| kept.addresses.iter().any(is_match)).map(|(id, _)| id)
    });
    let by = caller.actor.describe(|id| match &caller.account {
        Some(account) => accounts::qualified_name(&context, account),
        None => id.0.to_string(),
    });
    let (id, at) = (Uuid::now_v7(), context.env.clock.now().0);
    let hold = Hold { account: account.map(|id| id.0), address, since, before, reason, by, at };
    let text = format!("placed a legal hold on {}", describe_hold(&hold));
    apply_audited(&context, caller, Hold::set(id, Some(&hold)), text).await?;
    Ok((StatusCode::CREATED, Json(hold_view((id, hold)))))
}

/// Counts the expired messages and items that would be erased within hours without a hold.
#[operation(POST "/archive/holds/{id}/release/preview", Full, tag = "archive")]
async fn preview_hold_release(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<ErasurePreview>, Problem> {
    let (directory, now) = (&context.directory, context.env.clock.now());
    let mut others = posthouse_archive::holds(directory);
    let position = others.iter().position(|(known, _)| *known == id);
    let (_, hold) = others.remove(position.ok_or_else(|| Problem::not_found("legal hold"))?);
    let (archive, rules) = (archive(&context), ArchivePolicy::load(directory));
    let expired = archive.count_expired(&rules, &others, now).await;
    let runner = ExpiryRunner { directory, stores: &context.stores, now };
    let purged = runner.purged_by_release(&hold).await;
    Ok(Json(ErasurePreview {
        archived_messages: expired.messages,
        recoverable_items: purged.items,
        restore_points: 0,
        incomplete: expired.is_incomplete || purged.not_seen > 0,
    }))
}

/// Lifts a hold. Mail whose retention period has expired is erased within hours.
#[operation(DELETE "/archive/holds/{id}", Full, tag = "archive",
    responses((status = 204, description = "Released")))]
async fn lift_hold(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let mut all = posthouse_archive::holds(&context.directory).into_iter();
    let (_, hold) =
        all.find(|(known, _)| *known == id).ok_or_else(|| Problem::not_found("legal hold"))?;
    let text = format!("released the legal hold on {}", describe_hold(&hold));
    apply_audited(&context, caller, Hold::set(id, None), text).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn searcher_view(context: &HttpContext, id: AccountId, right: SearchRight) -> Option<SearcherView> {
    let user = accounts::qualified_name(context, &*context.directory.account(id)?);
    let domains = right.domains.into_iter().flatten().map(|id| domain_name(context, id));
    Some(SearcherView { id: id.0, user, domains: domains.collect() })
}

fn find_user(context: &HttpContext, field: &str, name: &str) -> Result<AccountId, Problem> {
    let (directory, name) = (&context.directory, name.trim());
    let mut found =
        directory.user_by_login(name).into_iter().chain(directory.accounts_by_address(name));
    let user = found.find(|account| account.user().is_some()).map(|account| account.id);
    user.ok_or_else(|| Problem::invalid(field, "there is no such user"))
}

/// Lists the users who may search the archive.
#[operation(GET "/archive/searchers", Read, tag = "archive")]
async fn list_searchers(State(context): State<Arc<HttpContext>>) -> Json<Vec<SearcherView>> {
    let all = SearchRight::all(&context.directory).into_iter();
    Json(all.filter_map(|(id, right)| searcher_view(&context, id, right)).collect())
}

/// Lets a user search, read and export the archive.
#[operation(POST "/archive/searchers", Full, tag = "archive")]
async fn grant_search(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<SearcherInput>,
) -> Result<Json<SearcherView>, Problem> {
    let id = find_user(&context, "user", &input.user)?;
    let names = validate::lines("domains", &input.domains)?;
    let domains = names.iter().map(|name| domain_id(&context, "domains", name));
    let domains = domains.collect::<Result<Vec<_>, _>>()?;
    let right = SearchRight { domains: Some(domains).filter(|domains| !domains.is_empty()) };
    let view =
        searcher_view(&context, id, right.clone()).ok_or_else(|| Problem::not_found("user"))?;
    let of = if names.is_empty() { "all domains".to_owned() } else { view.domains.join(", ") };
    let text = format!("granted {} permission to search the archive of {of}", view.user);
    apply_audited(&context, caller, SearchRight::set(id, Some(&right)), text).await?;
    Ok(Json(view))
}

/// Revokes a user's right to search the archive.
#[operation(DELETE "/archive/searchers/{id}", Full, tag = "archive",
    responses((status = 204, description = "Revoked")))]
async fn revoke_search(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    if SearchRight::for_account(&context.directory, AccountId(id)).is_none() {
        return Err(Problem::not_found("user with permission to search the archive"));
    }
    context.directory.change(caller.actor, SearchRight::set(AccountId(id), None)).await?;
    Ok(StatusCode::NO_CONTENT)
}
