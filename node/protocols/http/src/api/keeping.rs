//! Retention policies: how long recoverable items are kept and when mail expires, globally, per
//! domain and per user.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_directory::{Change, Keeping, KeepingFor};
use posthouse_retention::{
    Error,
    clean::{CleanOutPreview, CleanOutRun, Cleaner, KeepingRules},
};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::{accounts, domains, removal::shown};
use crate::{
    Caller, Context, Input, Problem,
    problem::{At, Params},
};

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        let text = error.to_string();
        match error {
            Error::Store(error) => error.into(),
            Error::Refused(refusal) => refusal.into(),
            Error::Directory(error) => error.into(),
            Error::Held(_) => Self::new(StatusCode::CONFLICT, "held", text)
                .remedy("Keep the mailbox until the hold is lifted."),
            Error::BeingGiven(_) => Self::new(StatusCode::CONFLICT, "being_given", text)
                .remedy("Wait until all messages are there."),
            Error::Invalid(field, _) => Self::invalid(field, text),
        }
    }
}

/// A retention policy.
#[derive(Serialize, ToSchema)]
pub(crate) struct KeepingView {
    /// The values set at this level.
    set: KeepingRules,
    /// The inherited values, which apply where nothing is set at this level.
    inherited: KeepingRules,
    /// With `dry_run`, the mail that would be deleted now.
    preview: Option<CleanOutPreview>,
}

/// Selects a dry run.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Trial {
    /// Saves nothing, and reports what the policy would delete now.
    #[serde(default)]
    dry_run: bool,
}

/// The level at which a policy is set: globally, for a domain or for a user.
struct Place {
    whom: KeepingFor,
    name: String,
    inherited: Keeping,
}

impl Place {
    fn all() -> Self {
        Self { whom: KeepingFor::All, name: "all domains".into(), inherited: Keeping::default() }
    }

    fn domain(context: &Context, caller: &Caller, id: Uuid) -> Result<Self, Problem> {
        let domain = domains::find(context, caller, id)?;
        let inherited = context.directory.keeping_set(KeepingFor::All);
        Ok(Self { whom: KeepingFor::Domain(domain.id), name: domain.name.clone(), inherited })
    }

    fn user(context: &Context, account: &posthouse_directory::Account) -> Self {
        let mut inherited = context.directory.keeping_in(account.domain);
        if account.is_public() {
            inherited = Keeping { bin: inherited.bin, ..Keeping::default() };
        }
        Self { whom: KeepingFor::User(account.id), name: shown(context, account), inherited }
    }

    fn view(self, set: Keeping, preview: Option<CleanOutPreview>) -> Json<KeepingView> {
        let inherited = Keeping { bin: Some(self.inherited.bin_days()), ..self.inherited };
        Json(KeepingView { set: set.into(), inherited: inherited.into(), preview })
    }

    fn get(self, context: &Context) -> Json<KeepingView> {
        let set = context.directory.keeping_set(self.whom);
        self.view(set, None)
    }

    async fn put(
        self,
        context: &Context,
        caller: Caller,
        trial: Trial,
        rules: KeepingRules,
    ) -> Result<Json<KeepingView>, Problem> {
        let wanted = rules.checked(matches!(self.whom, KeepingFor::User(_)))?;
        if trial.dry_run {
            let preview = cleaner(context).preview(self.whom, &wanted).await;
            return Ok(self.view(wanted, Some(preview)));
        }
        let text = format!("days that mail of {} stays: {}", self.name, words(&wanted));
        let changes = vec![wanted.set(self.whom), Change::Audit(text)];
        context.directory.change(caller.actor, Change::All(changes)).await?;
        Ok(self.view(wanted, None))
    }
}

fn cleaner(context: &Context) -> Cleaner<'_> {
    Cleaner { directory: &context.directory, stores: &context.stores, now: context.env.clock.now() }
}

/// Describes a policy for the audit log.
fn words(rules: &Keeping) -> String {
    let Keeping { bin, junk, trash, sent, all, folders } = rules;
    let special =
        [("bin", bin), ("Junk", junk), ("Trash", trash), ("Sent", sent), ("all folders", all)];
    let special = special.into_iter().filter_map(|(name, days)| Some((name, (*days)?)));
    let each = special.chain(folders.iter().map(|(name, days)| (name.as_str(), *days)));
    let each: Vec<String> = each
        .map(
            |(name, days)| if days == 0 { format!("{name} off") } else { format!("{name} {days}") },
        )
        .collect();
    if each.is_empty() { "nothing is set".into() } else { each.join(", ") }
}

/// Returns the default retention policy for all domains.
#[utoipa::path(get, path = "/keeping", tag = "keeping", responses((status = 200, body = KeepingView)))]
pub(crate) async fn get_keeping(State(context): State<Arc<Context>>) -> Json<KeepingView> {
    Place::all().get(&context)
}

/// Sets the default retention policy for all domains.
#[utoipa::path(put, path = "/keeping", tag = "keeping", params(Trial), request_body = KeepingRules,
    responses((status = 200, body = KeepingView)))]
pub(crate) async fn put_keeping(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Params(trial): Params<Trial>,
    Input(rules): Input<KeepingRules>,
) -> Result<Json<KeepingView>, Problem> {
    Place::all().put(&context, caller, trial, rules).await
}

/// Returns the retention policy of a domain.
#[utoipa::path(get, path = "/domains/{id}/keeping", tag = "keeping", params(("id" = Uuid, Path)),
    responses((status = 200, body = KeepingView)))]
pub(crate) async fn get_domain_keeping(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<KeepingView>, Problem> {
    Ok(Place::domain(&context, &caller, id)?.get(&context))
}

/// Sets the retention policy of a domain.
#[utoipa::path(put, path = "/domains/{id}/keeping", tag = "keeping", params(("id" = Uuid, Path), Trial),
    request_body = KeepingRules, responses((status = 200, body = KeepingView)))]
pub(crate) async fn put_domain_keeping(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Params(trial): Params<Trial>,
    Input(rules): Input<KeepingRules>,
) -> Result<Json<KeepingView>, Problem> {
    Place::domain(&context, &caller, id)?.put(&context, caller, trial, rules).await
}

/// Returns the retention policy of a user.
#[utoipa::path(get, path = "/users/{id}/keeping", tag = "keeping", params(("id" = Uuid, Path)),
    responses((status = 200, body = KeepingView)))]
pub(crate) async fn get_user_keeping(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<KeepingView>, Problem> {
    let account = accounts::find(&context, &caller, "user", id)?;
    Ok(Place::user(&context, &account).get(&context))
}

/// Sets the retention policy of a user. Each value overrides that of the domain.
#[utoipa::path(put, path = "/users/{id}/keeping", tag = "keeping", params(("id" = Uuid, Path), Trial),
    request_body = KeepingRules, responses((status = 200, body = KeepingView)))]
pub(crate) async fn put_user_keeping(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Params(trial): Params<Trial>,
    Input(rules): Input<KeepingRules>,
) -> Result<Json<KeepingView>, Problem> {
    let account = accounts::find_to_change(&context, &caller, "user", id)?;
    Place::user(&context, &account).put(&context, caller, trial, rules).await
}

/// Returns the caller's effective retention policy.
#[utoipa::path(get, path = "/session/keeping", tag = "keeping", responses((status = 200, body = KeepingRules)))]
pub(crate) async fn own_keeping(
    State(context): State<Arc<Context>>,
    caller: Caller,
) -> Result<Json<KeepingRules>, Problem> {
    let account = caller.account.ok_or_else(|| Problem::not_found("user"))?;
    let rules = context.directory.keeping(account.id);
    // Recoverable items are unavailable while any node runs an older version.
    let bin = if context.stores.level() < Keeping::LEVEL { 0 } else { rules.bin_days() };
    Ok(Json(Keeping { bin: Some(bin), ..rules }.into()))
}

/// Returns the result of the last retention run.
#[utoipa::path(get, path = "/clean-out", tag = "keeping", responses((status = 200, body = CleanOutRun)))]
pub(crate) async fn last_clean_out(State(context): State<Arc<Context>>) -> Json<CleanOutRun> {
    Json(cleaner(&context).last())
}

/// Starts a retention run within seconds, regardless of when the last one ran.
#[utoipa::path(post, path = "/clean-out", tag = "keeping", responses((status = 200, body = CleanOutRun)))]
pub(crate) async fn begin_clean_out(
    State(context): State<Arc<Context>>,
    caller: Caller,
) -> Result<Json<CleanOutRun>, Problem> {
    Ok(Json(cleaner(&context).ask(caller.actor).await?))
}
