//! Handling of mail for leavers (disabled or expired users): a policy per domain, with overrides
//! per user.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{LeaverChoice, LeaverMailInput, LeaverMailView};
use posthouse_directory::{
    Account, AccountId, Change, DeliveryTarget, DomainId, LeaverMail, LeaverPolicy,
};
use posthouse_filter::rules::external_forwards;
use uuid::Uuid;

use super::{accounts, aliases, domains};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

fn describe(mail: &LeaverMail) -> String {
    match mail {
        LeaverMail::Keep => "delivered to the mailbox".to_owned(),
        LeaverMail::Forward { to, copy: false } => format!("forwarded to {to}"),
        LeaverMail::Forward { to, copy: true } => {
            format!("forwarded to {to}, with a copy in the mailbox")
        }
        LeaverMail::Reject => "refused".to_owned(),
    }
}

fn policy_view(chosen: Option<&LeaverMail>, domain: &LeaverPolicy) -> LeaverMailView {
    let (choice, to, copy) = match chosen {
        None => (LeaverChoice::Domain, String::new(), false),
        Some(LeaverMail::Keep) => (LeaverChoice::Keep, String::new(), false),
        Some(LeaverMail::Forward { to, copy }) => (LeaverChoice::Forward, to.clone(), *copy),
        Some(LeaverMail::Reject) => (LeaverChoice::Reject, String::new(), false),
    };
    let holds = describe(chosen.unwrap_or(&domain.mail));
    LeaverMailView {
        mail: choice,
        to,
        copy,
        outside: domain.outside,
        holds,
        rule_forwards: Vec::new(),
    }
}

fn user_policy_view(
    context: &HttpContext,
    account: &Account,
) -> Result<Json<LeaverMailView>, Problem> {
    let own = context.directory.leaver_mail(account.id)?;
    let view = policy_view(own.as_ref(), &context.directory.leaver_policy(account.domain)?);
    let rule_forwards = external_forwards(&context.directory, account.id);
    Ok(Json(LeaverMailView { rule_forwards, ..view }))
}

fn domain_policy_view(
    context: &HttpContext,
    domain: DomainId,
) -> Result<Json<LeaverMailView>, Problem> {
    let policy = context.directory.leaver_policy(domain)?;
    Ok(Json(policy_view(Some(&policy.mail), &policy)))
}

/// Validates the input. Returns `None` if the domain's policy applies.
fn validate_policy(
    input: &LeaverMailInput,
    context: &HttpContext,
    caller: &Caller,
    domain: DomainId,
    outside: bool,
    own: Option<AccountId>,
) -> Result<Option<LeaverMail>, Problem> {
    Ok(match input.mail {
        LeaverChoice::Domain => None,
        LeaverChoice::Keep => Some(LeaverMail::Keep),
        LeaverChoice::Reject => Some(LeaverMail::Reject),
        LeaverChoice::Forward => {
            let to = validate_forward_target(context, domain, &input.to, outside, own)?;
            let before = match own {
                Some(user) => context.directory.leaver_mail(user).ok().flatten(),
                None => context.directory.leaver_policy(domain).ok().map(|policy| policy.mail),
            };
            // Check the forwarding target only if it has changed, because clients send the stored
            // value back unchanged.
            let is_new = !matches!(&before, Some(LeaverMail::Forward { to: previous, .. }) if *previous == to);
            // A target without `@` is in this domain, so it cannot be another domain's restricted
            // list.
            if is_new
                && to.contains('@')
                && aliases::is_restricted_list_in_other_domain(context, caller, &to)
            {
                let text =
                    "a distribution group in another domain does not accept mail from all senders";
                return Err(Problem::forbidden(text));
            }
            Some(LeaverMail::Forward { to, copy: input.copy })
        }
    })
}

/// Checks that the forwarding target is allowed and can receive mail.
fn validate_forward_target(
    context: &HttpContext,
    domain: DomainId,
    to: &str,
    outside: bool,
    own: Option<AccountId>,
) -> Result<String, Problem> {
    let to = validate::line("to", to)?;
    let bad = |text: &str| Problem::invalid("to", text);
    let domains = context.directory.domains();
    let name = domains.iter().find(|known| known.id == domain).map(|known| known.name.as_str());
    let address = match to.contains('@') {
        true => to.clone(),
        false => format!("{to}@{}", name.unwrap_or_default()),
    };
    let found = context.directory.resolve(&address);
    match (found.local_domain, found.targets.as_slice()) {
        _ if to.is_empty() => Err(bad("a forwarding address is required")),
        (_, []) => Err(bad("this address has no recipients")),
        (false, _) if !outside => Err(bad("this address is not in a local domain")
            .remedy("First allow external forwarding for departed users in the domain.")),
        (true, [DeliveryTarget::Mailbox(only)]) if Some(*only) == own => {
            Err(bad("this address belongs to the departing user's own mailbox"))
        }
        _ => Ok(to),
    }
}

/// Returns how a user's mail is handled once the user is disabled or has expired.
#[operation(GET "/users/{id}/leaver-mail", SeeAccounts, tag = "users")]
async fn get_user_leaver_mail(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<LeaverMailView>, Problem> {
    let account = accounts::find(&context, &caller, "user", id)?;
    user_policy_view(&context, &account)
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
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    if input.outside.is_some() {
        return Err(Problem::invalid("outside", "this option can be set only for a whole domain"));
    }
    let policy = context.directory.leaver_policy(account.domain)?;
    let mail = validate_policy(
        &input,
        &context,
        &caller,
        account.domain,
        policy.outside,
        Some(account.id),
    )?;
    let name = context.directory.address_of(&account).unwrap_or_else(|| account.name.clone());
    let holds = mail.as_ref().map_or_else(|| "the domain's default".to_owned(), describe);
    let text = format!("set the offboarding mail policy of {name}: {holds}");
    let changes = vec![LeaverMail::set(account.id, mail.as_ref()), Change::Audit(text)];
    context.directory.change(caller.actor, Change::All(changes)).await?;
    user_policy_view(&context, &account)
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
    let before = context.directory.leaver_policy(domain.id).unwrap_or_default();
    let outside = input.outside.unwrap_or(before.outside);
    let mail =
        validate_policy(&input, &context, &caller, domain.id, outside, None)?.unwrap_or_default();
    let text = format!(
        "set the offboarding mail policy of {}: {}; mail {} be forwarded to external domains",
        domain.name,
        describe(&mail),
        if outside { "may" } else { "must not" }
    );
    let policy = LeaverPolicy { mail, outside };
    let changes = vec![LeaverPolicy::set(domain.id, Some(&policy)), Change::Audit(text)];
    context.directory.change(caller.actor, Change::All(changes)).await?;
    domain_policy_view(&context, domain.id)
}
