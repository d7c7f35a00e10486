//! The leaver policy. This file sets the action for the mail of disabled or expired users, per domain
//! and per user. The submodules run the steps that follow when a directory disables or removes one.

mod decisions;
mod departures;
mod job;
mod policy;
mod record;
mod removal;
mod steps;
#[cfg(test)]
mod tests;
mod timeline;

use std::sync::Arc;

use posthouse_api_types::{InvalidField, LeaverChoice, LeaverMailInput, validate};
use posthouse_directory::{
    Account, AccountId, Change, DeliveryTarget, Domain, DomainId, LeaverMail, LeaverPolicy,
};
use uuid::Uuid;

pub use self::{
    decisions::{confirm, set_exempt},
    job::{run, run_once},
    policy::{domain_policy, preview_policy, set_policy},
    timeline::{count_unconfirmed, list, timeline},
};
use crate::{AccountError, AdminContext, account, aliases};

/// Sets a user's own policy, and returns the user.
pub async fn set_for_user(
    context: &AdminContext,
    id: Uuid,
    input: &LeaverMailInput,
) -> Result<Arc<Account>, AccountError> {
    let account = account::find_modifiable(context, "user", id)?;
    if input.outside.is_some() {
        return Err(AccountError::invalid(
            "outside",
            "this option can be set only for a whole domain",
        ));
    }
    let policy = context.directory.leaver_policy(account.domain)?;
    let mail = validate_policy(input, context, account.domain, policy.outside, Some(account.id))?;
    let name = context.directory.address_of(&account).unwrap_or_else(|| account.name.clone());
    let holds = mail.as_ref().map_or_else(|| "the domain's default".to_owned(), describe);
    let text = format!("set the offboarding mail policy of {name}: {holds}");
    let changes = vec![LeaverMail::set(account.id, mail.as_ref()), Change::Audit(text)];
    context.directory.change(context.caller.actor.clone(), Change::All(changes)).await?;
    Ok(account)
}

/// Sets the policy for those of a domain's users who have none of their own.
pub async fn set_for_domain(
    context: &AdminContext,
    domain: &Domain,
    input: &LeaverMailInput,
) -> Result<(), AccountError> {
    let before = context.directory.leaver_policy(domain.id).unwrap_or_default();
    let outside = input.outside.unwrap_or(before.outside);
    let mail = validate_policy(input, context, domain.id, outside, None)?.unwrap_or_default();
    let text = format!(
        "set the offboarding mail policy of {}: {}; mail {} be forwarded to external domains",
        domain.name,
        describe(&mail),
        if outside { "may" } else { "must not" }
    );
    let policy = LeaverPolicy { mail, outside };
    let changes = vec![LeaverPolicy::set(domain.id, Some(&policy)), Change::Audit(text)];
    context.directory.change(context.caller.actor.clone(), Change::All(changes)).await?;
    Ok(())
}

pub fn describe(mail: &LeaverMail) -> String {
    match mail {
        LeaverMail::Keep => "delivered to the mailbox".to_owned(),
        LeaverMail::Forward { to, copy: false } => format!("forwarded to {to}"),
        LeaverMail::Forward { to, copy: true } => {
            format!("forwarded to {to}, with a copy in the mailbox")
        }
        LeaverMail::Reject => "refused".to_owned(),
    }
}

/// Validates the input. Returns `None` if the domain's policy applies.
fn validate_policy(
    input: &LeaverMailInput,
    context: &AdminContext,
    domain: DomainId,
    outside: bool,
    own: Option<AccountId>,
) -> Result<Option<LeaverMail>, AccountError> {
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
            if is_new {
                account::check_target_syntax("to", &to)?;
            }
            // A target without `@` is in this domain, so it cannot be another domain's restricted
            // list.
            if is_new
                && to.contains('@')
                && aliases::is_restricted_list_in_other_domain(context, &to)
            {
                let text =
                    "a distribution group in another domain does not accept mail from all senders";
                return Err(AccountError::forbidden(text));
            }
            Some(LeaverMail::Forward { to, copy: input.copy })
        }
    })
}

/// Checks that the forwarding target is allowed and can receive mail.
fn validate_forward_target(
    context: &AdminContext,
    domain: DomainId,
    to: &str,
    outside: bool,
    own: Option<AccountId>,
) -> Result<String, AccountError> {
    let to = validate::line("to", to)?;
    let bad = |text: &str| AccountError::invalid("to", text);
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
        (false, _) if !outside => {
            Err(InvalidField::new("to", "this address is not in a local domain")
                .remedy("First allow external forwarding for departed users in the domain.")
                .into())
        }
        (true, [DeliveryTarget::Mailbox(only)]) if Some(*only) == own => {
            Err(bad("this address belongs to the departing user's own mailbox"))
        }
        _ => Ok(to),
    }
}
