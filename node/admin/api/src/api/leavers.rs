//! Endpoints for the leaver policy: the action for leavers' mail, and the steps after a departure.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::leavers;
use posthouse_api_macros::operation;
use posthouse_api_types::{
    DomainLeaverPolicy, LeaverChoice, LeaverConfirmation, LeaverExemptionInput, LeaverMailInput,
    LeaverMailView, LeaverPage, LeaverView,
};
use posthouse_directory::{Account, DomainId, LeaverExemption, LeaverMail, LeaverPolicy};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{external_forwards, user_scripts};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{accounts, domains};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

/// The part of the list of leavers to return.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct LeaverListParams {
    /// Matches leavers whose name or address contains this text.
    #[serde(default)]
    search: String,
    /// The number of leavers to skip.
    #[serde(default)]
    offset: usize,
}

/// Returns the request that makes this choice.
pub(super) fn mail_input(chosen: Option<&LeaverMail>) -> LeaverMailInput {
    let (mail, to, copy) = match chosen {
        None => (LeaverChoice::Domain, String::new(), false),
        Some(LeaverMail::Keep) => (LeaverChoice::Keep, String::new(), false),
        Some(LeaverMail::Forward { to, copy }) => (LeaverChoice::Forward, to.clone(), *copy),
        Some(LeaverMail::Reject) => (LeaverChoice::Reject, String::new(), false),
    };
    LeaverMailInput { mail, to, copy, outside: None }
}

fn policy_view(chosen: Option<&LeaverMail>, domain: &LeaverPolicy) -> LeaverMailView {
    let LeaverMailInput { mail, to, copy, .. } = mail_input(chosen);
    let holds = leavers::describe(chosen.unwrap_or(&domain.mail));
    LeaverMailView {
        mail,
        to,
        copy,
        outside: domain.outside,
        holds,
        rule_forwards: Vec::new(),
        rules_unchecked: false,
    }
}

async fn user_policy_view(
    context: &HttpContext,
    account: &Account,
) -> Result<Json<LeaverMailView>, Problem> {
    let own = context.directory.leaver_mail(account.id)?;
    let mut policy = context.directory.leaver_policy(account.domain)?;
    if context.directory.contains::<LeaverExemption>(account.id) {
        policy.mail = LeaverMail::Keep;
    }
    let mut view = policy_view(own.as_ref(), &policy);
    let is_kept = *own.as_ref().unwrap_or(&policy.mail) == LeaverMail::Keep;
    if !is_kept && context.directory.is_leaver_paused(account.id) {
        view.holds += ", once the departure is confirmed and the directory is connected";
    }
    // Offboarding must not depend on the mailbox, which may be in a site that is cut off.
    let stores = context.impatient_stores();
    let documents = MailboxDocuments::new(&context.directory, &stores, account.id);
    Ok(Json(match user_scripts(documents).await {
        Ok(scripts) => LeaverMailView {
            rule_forwards: external_forwards(&context.directory, &scripts),
            ..view
        },
        Err(_) => LeaverMailView { rules_unchecked: true, ..view },
    }))
}

fn domain_policy_view(
    context: &HttpContext,
    domain: DomainId,
) -> Result<Json<LeaverMailView>, Problem> {
    let policy = context.directory.leaver_policy(domain)?;
    Ok(Json(policy_view(Some(&policy.mail), &policy)))
}

/// Returns how a user's mail is handled once the user is disabled or has expired.
#[operation(GET "/users/{id}/leaver-mail", SeeAccounts, tag = "users")]
async fn get_user_leaver_mail(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<LeaverMailView>, Problem> {
    let account = accounts::find(&context, &caller, "user", id)?;
    user_policy_view(&context, &account).await
}

/// Sets how a user's mail is handled once the user is disabled or has expired. It can be set in
/// advance.
#[operation(PUT "/users/{id}/leaver-mail", ChangeAccounts, tag = "users")]
async fn set_user_leaver_mail(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<LeaverMailInput>,
) -> Result<Json<LeaverMailView>, Problem> {
    let account = leavers::set_for_user(&context.admin(&caller), id, &input).await?;
    user_policy_view(&context, &account).await
}

/// Returns how mail is handled for a domain's disabled or expired users.
#[operation(GET "/domains/{id}/leaver-mail", SeeAccounts, tag = "domains")]
async fn get_domain_leaver_mail(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<LeaverMailView>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    domain_policy_view(&context, domain.id)
}

/// Sets how mail is handled for a domain's disabled or expired users who have no setting of their
/// own.
#[operation(PUT "/domains/{id}/leaver-mail", Full, tag = "domains")]
async fn set_domain_leaver_mail(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<LeaverMailInput>,
) -> Result<Json<LeaverMailView>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    leavers::set_for_domain(&context.admin(&caller), &domain, &input).await?;
    domain_policy_view(&context, domain.id)
}

/// Returns the steps that follow when the directory disables or removes a user of a domain.
#[operation(GET "/domains/{id}/leaver-policy", SeeAccounts, tag = "domains")]
async fn get_leaver_policy(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<DomainLeaverPolicy>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    Ok(Json(leavers::domain_policy(&context.directory, domain.id)?))
}

/// Sets the steps for a domain's leavers. For users who have already left, a new or earlier step
/// waits for confirmation.
#[operation(PUT "/domains/{id}/leaver-policy", Full, tag = "domains")]
async fn set_leaver_policy(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<DomainLeaverPolicy>,
) -> Result<Json<DomainLeaverPolicy>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    leavers::set_policy(&context.admin(&caller), &domain, &input).await?;
    Ok(Json(leavers::domain_policy(&context.directory, domain.id)?))
}

/// Returns the present leavers whose timelines a policy would change. Nothing is saved.
#[operation(POST "/domains/{id}/leaver-policy/preview", Full, tag = "domains")]
async fn preview_leaver_policy(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<DomainLeaverPolicy>,
) -> Result<Json<LeaverPage>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    Ok(Json(leavers::preview_policy(&context.admin(&caller), domain.id, &input)?))
}

/// Lists the users whom the directory has disabled or removed, with their timelines.
#[operation(GET "/leavers", SeeAccounts, tag = "users")]
async fn list_leavers(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(params): Params<LeaverListParams>,
) -> Result<Json<LeaverPage>, Problem> {
    Ok(Json(leavers::list(&context.admin(&caller), &params.search, params.offset)))
}

/// Confirms the departures that wait for it, and returns their new timelines.
#[operation(POST "/leavers/confirm", Full, tag = "users")]
async fn confirm_leavers(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<LeaverConfirmation>,
) -> Result<Json<LeaverPage>, Problem> {
    Ok(Json(leavers::confirm(&context.admin(&caller), &input).await?))
}

/// Returns a user's timeline under the leaver policy. For a user who has not left, it shows what
/// would happen.
#[operation(GET "/users/{id}/departure", SeeAccounts, tag = "users")]
async fn get_departure(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<LeaverView>, Problem> {
    Ok(Json(leavers::timeline(&context.admin(&caller), id)?))
}

/// Exempts a user from the leaver policy, or ends the exemption.
#[operation(PUT "/users/{id}/leaver-exemption", ChangeAccounts, tag = "users")]
async fn set_leaver_exemption(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<LeaverExemptionInput>,
) -> Result<Json<LeaverView>, Problem> {
    let admin = context.admin(&caller);
    leavers::set_exempt(&admin, id, input.exempt).await?;
    Ok(Json(leavers::timeline(&admin, id)?))
}
