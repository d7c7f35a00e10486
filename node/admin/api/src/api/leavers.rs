//! Endpoints for the mail policies of leavers (disabled or expired users).

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::leavers;
use posthouse_api_macros::operation;
use posthouse_api_types::{LeaverChoice, LeaverMailInput, LeaverMailView};
use posthouse_directory::{Account, DomainId, LeaverMail, LeaverPolicy};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{external_forwards, user_scripts};
use uuid::Uuid;

use super::{accounts, domains};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

fn policy_view(chosen: Option<&LeaverMail>, domain: &LeaverPolicy) -> LeaverMailView {
    let (choice, to, copy) = match chosen {
        None => (LeaverChoice::Domain, String::new(), false),
        Some(LeaverMail::Keep) => (LeaverChoice::Keep, String::new(), false),
        Some(LeaverMail::Forward { to, copy }) => (LeaverChoice::Forward, to.clone(), *copy),
        Some(LeaverMail::Reject) => (LeaverChoice::Reject, String::new(), false),
    };
    let holds = leavers::describe(chosen.unwrap_or(&domain.mail));
    LeaverMailView {
        mail: choice,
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
    let view = policy_view(own.as_ref(), &context.directory.leaver_policy(account.domain)?);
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
