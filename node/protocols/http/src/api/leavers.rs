//! What becomes of the mail of those who left: for a domain, and for one user where that differs.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_directory::{Account, AccountId, Change, DomainId, LeaverMail, LeaverPolicy, Target};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{accounts, aliases, domains};
use crate::{Caller, Context, Input, Problem, problem::At, validate};

/// What becomes of the mail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LeaverChoice {
    /// What the domain says; for a domain: kept.
    #[default]
    Domain,
    /// It goes to the mailbox, as before.
    Keep,
    /// Somebody else gets it.
    Forward,
    /// Whoever sends it is told that it is not taken.
    Reject,
}

/// What becomes of the mail of a user who is disabled or has expired.
#[derive(Serialize, ToSchema)]
pub(crate) struct LeaverMailView {
    /// What was chosen here.
    mail: LeaverChoice,
    /// Who gets forwarded mail; empty without a forward.
    to: String,
    /// Whether the mailbox gets forwarded mail too.
    copy: bool,
    /// Whether the domain lets mail of leavers be forwarded to addresses that are not ours.
    outside: bool,
    /// What holds, in words.
    holds: String,
}

/// What is to become of the mail.
#[derive(Deserialize, ToSchema)]
pub(crate) struct LeaverMailInput {
    /// What.
    mail: LeaverChoice,
    /// Who gets forwarded mail: a name in the same domain, or a full address.
    #[serde(default)]
    to: String,
    /// Whether the mailbox gets forwarded mail too.
    #[serde(default)]
    copy: bool,
    /// For domains only: whether mail may be forwarded to addresses that are not ours; as before if missing.
    #[serde(default)]
    outside: Option<bool>,
}

fn words(mail: &LeaverMail) -> String {
    match mail {
        LeaverMail::Keep => "kept in the mailbox".to_owned(),
        LeaverMail::Forward { to, copy: false } => format!("forwarded to {to}"),
        LeaverMail::Forward { to, copy: true } => {
            format!("forwarded to {to}, with a copy in the mailbox")
        }
        LeaverMail::Reject => "refused".to_owned(),
    }
}

impl LeaverMailView {
    fn of(chosen: Option<&LeaverMail>, domain: &LeaverPolicy) -> Self {
        let (choice, to, copy) = match chosen {
            None => (LeaverChoice::Domain, String::new(), false),
            Some(LeaverMail::Keep) => (LeaverChoice::Keep, String::new(), false),
            Some(LeaverMail::Forward { to, copy }) => (LeaverChoice::Forward, to.clone(), *copy),
            Some(LeaverMail::Reject) => (LeaverChoice::Reject, String::new(), false),
        };
        let holds = words(chosen.unwrap_or(&domain.mail));
        Self { mail: choice, to, copy, outside: domain.outside, holds }
    }

    fn of_user(context: &Context, account: &Account) -> Json<Self> {
        let own = context.directory.leaver_mail(account.id);
        Json(Self::of(own.as_ref(), &context.directory.leaver_policy(account.domain)))
    }

    fn of_domain(context: &Context, domain: DomainId) -> Json<Self> {
        let policy = context.directory.leaver_policy(domain);
        Json(Self::of(Some(&policy.mail), &policy))
    }
}

impl LeaverMailInput {
    /// `None`: what the domain says.
    fn mail(
        &self,
        context: &Context,
        caller: &Caller,
        domain: DomainId,
        outside: bool,
        own: Option<AccountId>,
    ) -> Result<Option<LeaverMail>, Problem> {
        Ok(match self.mail {
            LeaverChoice::Domain => None,
            LeaverChoice::Keep => Some(LeaverMail::Keep),
            LeaverChoice::Reject => Some(LeaverMail::Reject),
            LeaverChoice::Forward => {
                let to = successor(context, domain, &self.to, outside, own)?;
                let before = match own {
                    Some(user) => context.directory.leaver_mail(user),
                    None => Some(context.directory.leaver_policy(domain).mail),
                };
                // programs write back what they have read
                let is_new =
                    !matches!(&before, Some(LeaverMail::Forward { to: had, .. }) if *had == to);
                // a name without a domain is one of this domain
                if is_new && to.contains('@') && aliases::is_closed_elsewhere(context, caller, &to)
                {
                    let text = "a list in another domain is not open to everybody";
                    return Err(Problem::forbidden(text));
                }
                Some(LeaverMail::Forward { to, copy: self.copy })
            }
        })
    }
}

/// Who is to get the mail, if that is somebody who may and can.
fn successor(
    context: &Context,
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
        _ if to.is_empty() => Err(bad("somebody must get the mail")),
        (_, []) => Err(bad("nobody gets mail by this address")),
        (false, _) if !outside => Err(bad("this address is not in a domain of ours")
            .remedy("Let the domain forward mail of leavers to other domains first.")),
        (true, [Target::Mailbox(only)]) if Some(*only) == own => {
            Err(bad("this is the mailbox of the one who leaves"))
        }
        _ => Ok(to),
    }
}

/// What becomes of a user's mail when the user is disabled or has expired.
#[utoipa::path(get, path = "/users/{id}/leaver-mail", tag = "users", params(("id" = Uuid, Path)),
    responses((status = 200, body = LeaverMailView)))]
pub(crate) async fn get_user_leaver_mail(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<LeaverMailView>, Problem> {
    let account = accounts::find(&context, &caller, "user", id)?;
    Ok(LeaverMailView::of_user(&context, &account))
}

/// Says what becomes of a user's mail when the user is disabled or has expired. It may be said before that happens.
#[utoipa::path(put, path = "/users/{id}/leaver-mail", tag = "users", params(("id" = Uuid, Path)),
    request_body = LeaverMailInput, responses((status = 200, body = LeaverMailView)))]
pub(crate) async fn set_user_leaver_mail(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<LeaverMailInput>,
) -> Result<Json<LeaverMailView>, Problem> {
    let account = accounts::find_to_change(&context, &caller, "user", id)?;
    if input.outside.is_some() {
        return Err(Problem::invalid("outside", "this is said for a whole domain"));
    }
    let policy = context.directory.leaver_policy(account.domain);
    let mail = input.mail(&context, &caller, account.domain, policy.outside, Some(account.id))?;
    let name = context.directory.address_of(&account).unwrap_or_else(|| account.name.clone());
    let holds = mail.as_ref().map_or_else(|| "what the domain says".to_owned(), words);
    let text = format!("mail for {name}, once the user has left: {holds}");
    let changes = vec![LeaverMail::set(account.id, mail.as_ref()), Change::Audit(text)];
    context.directory.change(caller.actor, Change::All(changes)).await?;
    Ok(LeaverMailView::of_user(&context, &account))
}

/// What becomes of the mail of a domain's users who are disabled or have expired.
#[utoipa::path(get, path = "/domains/{id}/leaver-mail", tag = "domains", params(("id" = Uuid, Path)),
    responses((status = 200, body = LeaverMailView)))]
pub(crate) async fn get_domain_leaver_mail(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<LeaverMailView>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    Ok(LeaverMailView::of_domain(&context, domain.id))
}

/// Says what becomes of the mail of a domain's users who are disabled or have expired, unless it is said for one of them.
#[utoipa::path(put, path = "/domains/{id}/leaver-mail", tag = "domains", params(("id" = Uuid, Path)),
    request_body = LeaverMailInput, responses((status = 200, body = LeaverMailView)))]
pub(crate) async fn set_domain_leaver_mail(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<LeaverMailInput>,
) -> Result<Json<LeaverMailView>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    let before = context.directory.leaver_policy(domain.id);
    let outside = input.outside.unwrap_or(before.outside);
    let mail = input.mail(&context, &caller, domain.id, outside, None)?.unwrap_or_default();
    let text = format!(
        "mail for those who left {}: {}; {} be forwarded to other domains",
        domain.name,
        words(&mail),
        if outside { "may" } else { "must not" }
    );
    let policy = LeaverPolicy { mail, outside };
    let changes = vec![LeaverPolicy::set(domain.id, Some(&policy)), Change::Audit(text)];
    context.directory.change(caller.actor, Change::All(changes)).await?;
    Ok(LeaverMailView::of_domain(&context, domain.id))
}
