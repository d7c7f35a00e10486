//! The archive for administrators: rules, holds, who may search, and whether it is unchanged. None of this shows mail.

mod rules;
mod search;

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_archive::{
    Archive, ArchiveError, Hold, Right, Seal, Sealing, Verified, time_in_words,
};
use posthouse_directory::{AccountId, Actor, Kind};
use posthouse_store::MailboxId;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::{accounts, relay::keep};
use crate::{
    Caller, Context, Input, Problem,
    problem::{At, Params},
    validate,
};
pub(crate) use rules::*;
pub(crate) use search::*;

fn archive(context: &Context) -> Archive {
    let (directory, stores) = (context.directory.clone(), context.stores.clone());
    Archive { directory, stores, env: context.env.clone() }
}

impl From<ArchiveError> for Problem {
    fn from(error: ArchiveError) -> Self {
        match error {
            ArchiveError::NotFound => Self::not_found("thing in the archive"),
            ArchiveError::Invalid(text) => {
                Self::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", text)
            }
            ArchiveError::Damaged(text) => Self::new(StatusCode::CONFLICT, "archive_changed", text)
                .remedy("Have an administrator check the archive."),
            ArchiveError::Unavailable(text) => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
                    .remedy("Try again when all stores answer.")
            }
        }
    }
}

/// The mail that one store has accepted in one month.
#[derive(Serialize, ToSchema)]
pub(crate) struct ArchiveVolume {
    /// Its id, as the audit log has it.
    id: String,
    /// Such as `2026-12`.
    month: String,
    /// Where it is; none if it was sealed and no store has it.
    store: Option<u64>,
    /// Messages in it.
    messages: u32,
    /// Sum of their sizes. Bytes that a mailbox of the same store has too are stored once.
    bytes: u64,
    /// Messages that retention has erased.
    erased: u64,
    /// Its last seal.
    seal: Option<Seal>,
    /// What was found wrong when it was to be sealed.
    problem: String,
}

/// Lists the volumes of the archive, the newest first.
#[utoipa::path(get, path = "/archive/volumes", tag = "archive", responses((status = 200, body = [ArchiveVolume])))]
pub(crate) async fn list_volumes(
    State(context): State<Arc<Context>>,
) -> Result<Json<Vec<ArchiveVolume>>, Problem> {
    let sealed = Sealing::all(&context.directory);
    let there = context.stores.volumes().await.map_err(ArchiveError::from)?;
    let mut ids: Vec<_> =
        sealed.iter().map(|one| one.0).chain(there.iter().map(|one| one.id)).collect();
    ids.sort_unstable();
    ids.dedup();
    let view = |id: MailboxId| {
        let volume = there.iter().find(|volume| volume.id == id);
        let Sealing { seal, erased, problem, .. } = Sealing::of(&context.directory, id);
        ArchiveVolume {
            id: id.0.simple().to_string(),
            month: id.month().to_string(),
            store: volume.map(|volume| volume.store.0),
            messages: volume.map_or(0, |volume| volume.messages),
            bytes: volume.map_or(0, |volume| volume.bytes),
            erased,
            seal,
            problem: if volume.is_some() { problem } else { "no store has it".into() },
        }
    };
    Ok(Json(ids.into_iter().rev().map(view).collect()))
}

/// Which part of a check.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CheckPart {
    /// `next` of the part before; left out: the first part.
    after: Option<u32>,
    /// A seal that was kept elsewhere and must still hold: the number of its record, a colon, its hash.
    seal: Option<String>,
}

/// Checks a part of a volume: its chain and seals first, then its messages.
#[utoipa::path(get, path = "/archive/volumes/{id}/check", tag = "archive", params(("id" = String, Path), CheckPart),
    responses((status = 200, body = Verified)))]
pub(crate) async fn check_volume(
    State(context): State<Arc<Context>>,
    At(id): At<Uuid>,
    Params(part): Params<CheckPart>,
) -> Result<Json<Verified>, Problem> {
    let parse = |text: &str| {
        let (number, hash) = text.split_once(':')?;
        Some(Seal { number: number.parse().ok()?, hash: hash.to_ascii_lowercase() })
    };
    let wrong = || Problem::invalid("seal", "a seal is the number of a record, a colon and a hash");
    let kept = part.seal.map(|text| parse(&text).ok_or_else(wrong)).transpose()?;
    let after = part.after.unwrap_or(0);
    Ok(Json(archive(&context).verify(MailboxId(id), after, kept.as_slice()).await?))
}

/// Mail that must not be erased.
#[derive(Serialize, ToSchema)]
pub(crate) struct HoldView {
    /// Its id.
    id: Uuid,
    /// Whose mail; none: everybody's.
    address: Option<String>,
    /// Whether a mailbox is held too.
    mailbox: bool,
    /// Mail from this time on, in milliseconds since the Unix epoch.
    since: Option<u64>,
    /// Mail before this time.
    before: Option<u64>,
    /// Why.
    reason: String,
    /// Who has placed it.
    by: String,
    /// When.
    at: u64,
}

/// A hold to be placed.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct HoldInput {
    /// An address here or outside, or `*` for everybody. That of a user or a kept mailbox holds all of the person's mail.
    address: String,
    /// Mail from this time on, in milliseconds since the Unix epoch.
    since: Option<u64>,
    /// Mail before this time.
    before: Option<u64>,
    /// Why.
    reason: String,
}

fn hold_view((id, hold): (Uuid, Hold)) -> HoldView {
    let Hold { account, address, since, before, reason, by, at } = hold;
    let mailbox = account.is_some() || address.is_none();
    HoldView { id, address, mailbox, since, before, reason, by, at }
}

fn hold_in_words(hold: &Hold) -> String {
    let time = |word, at: Option<u64>| at.map(|at| format!(" {word} {}", time_in_words(at)));
    let times = [time("since", hold.since), time("before", hold.before)].into_iter().flatten();
    let whose = hold.address.as_deref().unwrap_or("everybody");
    format!("the mail of {whose}{} ({:?})", times.collect::<String>(), hold.reason)
}

/// An address in lower case.
fn address(text: &str) -> Result<String, Problem> {
    let address = validate::line("address", text)?.to_lowercase();
    match address.rsplit_once('@') {
        Some((name, host)) if !name.is_empty() && !host.is_empty() => Ok(address),
        _ => Err(Problem::invalid("address", "write a whole address, such as anna@example.com")),
    }
}

/// Lists the holds.
#[utoipa::path(get, path = "/archive/holds", tag = "archive", responses((status = 200, body = [HoldView])))]
pub(crate) async fn list_holds(State(context): State<Arc<Context>>) -> Json<Vec<HoldView>> {
    Json(posthouse_archive::holds(&context.directory).into_iter().map(hold_view).collect())
}

/// Places a hold: retention, clean-out and the bin erase nothing of what it covers.
#[utoipa::path(post, path = "/archive/holds", tag = "archive", request_body = HoldInput,
    responses((status = 201, body = HoldView)))]
pub(crate) async fn place_hold(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(input): Input<HoldInput>,
) -> Result<(StatusCode, Json<HoldView>), Problem> {
    let HoldInput { address: whose, since, before, reason } = input;
    let address = (whose.trim() != "*").then(|| address(&whose)).transpose()?;
    let reason = validate::line("reason", &reason)?;
    if reason.is_empty() {
        return Err(Problem::invalid("reason", "say why: whoever lifts it will want to know"));
    }
    if since.zip(before).is_some_and(|(since, before)| before <= since) {
        return Err(Problem::invalid("before", "its end is before its beginning"));
    }
    let directory = &context.directory;
    let people = address.iter().flat_map(|address| directory.with_address(address));
    let mut people = people.filter(|one| matches!(one.kind, Kind::User(_) | Kind::Resource(_)));
    let account = people.next().map(|one| one.id).or_else(|| {
        let is_it = |own: &String| Some(own.to_lowercase()) == address;
        let mut kept = directory.kept_mailboxes().into_iter();
        kept.find(|(_, kept)| kept.addresses.iter().any(is_it)).map(|(id, _)| id)
    });
    let by = match (&caller.account, &caller.actor) {
        (Some(account), _) => accounts::qualified(&context, account),
        (None, Actor::System(what)) => what.clone(),
        (None, Actor::Account(id)) => id.0.to_string(),
    };
    let (id, at) = (Uuid::now_v7(), context.env.clock.now().0);
    let hold = Hold { account: account.map(|id| id.0), address, since, before, reason, by, at };
    let text = format!("a hold is on {}", hold_in_words(&hold));
    keep(&context, caller, Hold::set(id, Some(&hold)), text).await?;
    Ok((StatusCode::CREATED, Json(hold_view((id, hold)))))
}

/// Lifts a hold. What has had its time is erased within hours.
#[utoipa::path(delete, path = "/archive/holds/{id}", tag = "archive", params(("id" = Uuid, Path)),
    responses((status = 204, description = "Lifted")))]
pub(crate) async fn lift_hold(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<StatusCode, Problem> {
    let mut all = posthouse_archive::holds(&context.directory).into_iter();
    let (_, hold) =
        all.find(|(known, _)| *known == id).ok_or_else(|| Problem::not_found("hold"))?;
    let text = format!("the hold is lifted from {}", hold_in_words(&hold));
    keep(&context, caller, Hold::set(id, None), text).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Somebody who may search the archive.
#[derive(Serialize, ToSchema)]
pub(crate) struct SearcherView {
    /// The user.
    id: Uuid,
    /// Name and domain.
    user: String,
    /// Only mail of these domains; empty: of all.
    domains: Vec<String>,
}

/// Who gets the right to search.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SearcherInput {
    /// Login name or address.
    user: String,
    /// Only mail of these domains, by name; empty: of all.
    #[serde(default)]
    domains: Vec<String>,
}

fn searcher_view(context: &Context, id: AccountId, right: Right) -> Option<SearcherView> {
    let user = accounts::qualified(context, &*context.directory.account(id)?);
    let domains = right.domains.into_iter().flatten().map(|id| domain_name(context, id));
    Some(SearcherView { id: id.0, user, domains: domains.collect() })
}

fn user_named(context: &Context, field: &str, name: &str) -> Result<AccountId, Problem> {
    let (directory, name) = (&context.directory, name.trim());
    let mut found = directory.login(name).into_iter().chain(directory.with_address(name));
    let user = found.find(|account| account.user().is_some()).map(|account| account.id);
    user.ok_or_else(|| Problem::invalid(field, "there is no such user"))
}

/// Lists who may search the archive.
#[utoipa::path(get, path = "/archive/searchers", tag = "archive", responses((status = 200, body = [SearcherView])))]
pub(crate) async fn list_searchers(State(context): State<Arc<Context>>) -> Json<Vec<SearcherView>> {
    let all = Right::all(&context.directory).into_iter();
    Json(all.filter_map(|(id, right)| searcher_view(&context, id, right)).collect())
}

/// Lets a user search, read and export the archive.
#[utoipa::path(post, path = "/archive/searchers", tag = "archive", request_body = SearcherInput,
    responses((status = 200, body = SearcherView)))]
pub(crate) async fn grant_search(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(input): Input<SearcherInput>,
) -> Result<Json<SearcherView>, Problem> {
    let id = user_named(&context, "user", &input.user)?;
    let names = validate::lines("domains", &input.domains)?;
    let domains = names.iter().map(|name| domain_id(&context, "domains", name));
    let domains = domains.collect::<Result<Vec<_>, _>>()?;
    let right = Right { domains: Some(domains).filter(|domains| !domains.is_empty()) };
    let view =
        searcher_view(&context, id, right.clone()).ok_or_else(|| Problem::not_found("user"))?;
    let of = if names.is_empty() { "all domains".to_owned() } else { view.domains.join(", ") };
    let text = format!("{} may search the archive of {of}", view.user);
    keep(&context, caller, Right::set(id, Some(&right)), text).await?;
    Ok(Json(view))
}

/// Takes the right to search back.
#[utoipa::path(delete, path = "/archive/searchers/{id}", tag = "archive", params(("id" = Uuid, Path)),
    responses((status = 204, description = "Taken back")))]
pub(crate) async fn revoke_search(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<StatusCode, Problem> {
    if Right::of(&context.directory, AccountId(id)).is_none() {
        return Err(Problem::not_found("user with the right to search"));
    }
    context.directory.change(caller.actor, Right::set(AccountId(id), None)).await?;
    Ok(StatusCode::NO_CONTENT)
}
