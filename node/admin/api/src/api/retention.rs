//! Retention policies: how long recoverable items are kept and when mail expires, globally, per
//! domain and per user.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::removal::address_or_name;
use posthouse_api_macros::operation;
use posthouse_directory::{Change, RetentionPolicy, RetentionScope};
use posthouse_retention::{
    RetentionError,
    expiry::{ExpiryPreview, ExpiryRun, ExpiryRunner, RetentionRules, RetentionView},
};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{accounts, domains};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

impl From<RetentionError> for Problem {
    fn from(error: RetentionError) -> Self {
        let text = error.to_string();
        match error {
            RetentionError::Unreadable(error) => error.into(),
            RetentionError::Store(error) => error.into(),
            RetentionError::Refused(refusal) => refusal.into(),
            RetentionError::Directory(error) => error.into(),
            RetentionError::OnHold(_) => Self::new(StatusCode::CONFLICT, "held", text)
                .remedy("Keep the mailbox until the legal hold is released."),
            RetentionError::TransferInProgress(_) => {
                Self::new(StatusCode::CONFLICT, "being_given", text)
                    .remedy("Wait until the transfer is complete.")
            }
            RetentionError::Invalid(field, _) => Self::invalid(field, text),
        }
    }
}

/// Selects a dry run.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct DryRunParams {
    /// Saves nothing, and reports what the policy would delete now.
    #[serde(default)]
    dry_run: bool,
}

/// The level at which a policy is set: globally, for a domain or for a user.
struct RetentionTarget {
    scope: RetentionScope,
    name: String,
    inherited: RetentionPolicy,
}

impl RetentionTarget {
    fn all() -> Self {
        Self {
            scope: RetentionScope::All,
            name: "all domains".into(),
            inherited: RetentionPolicy::default(),
        }
    }

    fn domain(context: &HttpContext, caller: &Caller, id: Uuid) -> Result<Self, Problem> {
        let domain = domains::find(context, caller, id)?;
        let inherited = context.directory.configured_retention(RetentionScope::All)?;
        Ok(Self { scope: RetentionScope::Domain(domain.id), name: domain.name.clone(), inherited })
    }

    fn user(
        context: &HttpContext,
        account: &posthouse_directory::Account,
    ) -> Result<Self, Problem> {
        let of_domain = |domain| context.directory.domain_retention(domain);
        let now = context.env.clock.now();
        let mut inherited = context.directory.inherited_retention(account, now, of_domain)?;
        if account.is_public() {
            inherited = RetentionPolicy {
                recoverable_items: inherited.recoverable_items,
                ..RetentionPolicy::default()
            };
        }
        Ok(Self {
            scope: RetentionScope::User(account.id),
            name: address_or_name(&context.directory, account),
            inherited,
        })
    }

    fn view(self, set: RetentionPolicy, preview: Option<ExpiryPreview>) -> Json<RetentionView> {
        let inherited = RetentionPolicy {
            recoverable_items: Some(self.inherited.recovery_days()),
            ..self.inherited
        };
        Json(RetentionView { set: set.into(), inherited: inherited.into(), preview })
    }

    fn get(self, context: &HttpContext) -> Result<Json<RetentionView>, Problem> {
        let set = context.directory.configured_retention(self.scope)?;
        Ok(self.view(set, None))
    }

    async fn put(
        self,
        context: &HttpContext,
        caller: Caller,
        params: DryRunParams,
        rules: RetentionRules,
    ) -> Result<Json<RetentionView>, Problem> {
        let policy = rules.validate(matches!(self.scope, RetentionScope::User(_)))?;
        if params.dry_run {
            let preview = cleaner(context).preview(self.scope, &policy).await;
            return Ok(self.view(policy, Some(preview)));
        }
        let text =
            format!("set the retention policy of {} (in days): {}", self.name, describe(&policy));
        let changes = vec![policy.set(self.scope), Change::Audit(text)];
        context.directory.change(caller.actor, Change::All(changes)).await?;
        Ok(self.view(policy, None))
    }
}

fn cleaner(context: &HttpContext) -> ExpiryRunner<'_> {
    ExpiryRunner {
        directory: &context.directory,
        stores: &context.stores,
        now: context.env.clock.now(),
    }
}

/// Describes a policy for the audit log.
fn describe(rules: &RetentionPolicy) -> String {
    let RetentionPolicy { recoverable_items, junk, trash, sent, all, folders } = rules;
    let special = [
        ("bin", recoverable_items),
        ("Junk", junk),
        ("Trash", trash),
        ("Sent", sent),
        ("all folders", all),
    ];
    let special = special.into_iter().filter_map(|(name, days)| Some((name, (*days)?)));
    let each = special.chain(folders.iter().map(|(name, days)| (name.as_str(), *days)));
    let each: Vec<String> = each
        .map(
            |(name, days)| if days == 0 { format!("{name} off") } else { format!("{name} {days}") },
        )
        .collect();
    if each.is_empty() { "no retention periods".into() } else { each.join(", ") }
}

/// Returns the default retention policy for all domains.
#[operation(GET "/retention", SeeAccounts, tag = "retention")]
async fn get_retention(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<RetentionView>, Problem> {
    RetentionTarget::all().get(&context)
}

/// Sets the default retention policy for all domains.
#[operation(PUT "/retention", Full, tag = "retention")]
async fn put_retention(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(params): Params<DryRunParams>,
    Input(rules): Input<RetentionRules>,
) -> Result<Json<RetentionView>, Problem> {
    RetentionTarget::all().put(&context, caller, params, rules).await
}

/// Returns the retention policy of a domain.
#[operation(GET "/domains/{id}/retention", SeeAccounts, tag = "retention")]
async fn get_domain_retention(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<RetentionView>, Problem> {
    RetentionTarget::domain(&context, &caller, id)?.get(&context)
}

/// Sets the retention policy of a domain.
#[operation(PUT "/domains/{id}/retention", Full, tag = "retention")]
async fn put_domain_retention(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(params): Params<DryRunParams>,
    Input(rules): Input<RetentionRules>,
) -> Result<Json<RetentionView>, Problem> {
    RetentionTarget::domain(&context, &caller, id)?.put(&context, caller, params, rules).await
}

/// Returns the retention policy of a user.
#[operation(GET "/users/{id}/retention", SeeAccounts, tag = "retention")]
async fn get_user_retention(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<RetentionView>, Problem> {
    let account = accounts::find(&context, &caller, "user", id)?;
    RetentionTarget::user(&context, &account)?.get(&context)
}

/// Sets the retention policy of a user. Each value overrides that of the domain.
#[operation(PUT "/users/{id}/retention", ChangeAccounts, tag = "retention")]
async fn put_user_retention(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(params): Params<DryRunParams>,
    Input(rules): Input<RetentionRules>,
) -> Result<Json<RetentionView>, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    RetentionTarget::user(&context, &account)?.put(&context, caller, params, rules).await
}

/// Returns the caller's effective retention policy.
#[operation(GET "/session/retention", Authenticated, tag = "retention")]
async fn own_retention(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<RetentionRules>, Problem> {
    let account = caller.account.ok_or_else(|| Problem::not_found("user"))?;
    let rules = context.directory.retention(account.id)?;
    let recoverable_items = Some(rules.recovery_days());
    Ok(Json(RetentionPolicy { recoverable_items, ..rules }.into()))
}

/// Returns the result of the last retention run.
#[operation(GET "/retention/runs", Read, tag = "retention")]
async fn last_retention_run(State(context): State<Arc<HttpContext>>) -> Json<ExpiryRun> {
    Json(cleaner(&context).last_run())
}

/// Starts a retention run within seconds, regardless of when the last one ran.
#[operation(POST "/retention/runs", Full, tag = "retention")]
async fn start_retention_run(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<ExpiryRun>, Problem> {
    super::clock::check_not_paused(&context)?;
    Ok(Json(cleaner(&context).request_run(caller.actor).await?))
}
