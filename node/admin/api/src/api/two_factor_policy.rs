//! Reads and changes the policy that requires two-factor authentication.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{TwoFactorDeadline, TwoFactorPolicyInput, TwoFactorPolicyView};
use posthouse_auth::{SecondStep, TwoFactorPolicy, TwoFactorScope};
use posthouse_directory::{Account, AccountId, AccountState, Change};

use super::{accounts, relay::apply_audited};
use crate::{Caller, HttpContext, Input, Problem};

const MAX_GRACE_DAYS: u32 = 365;
const MAX_GROUPS: usize = 100;
const MAX_LISTED_USERS: usize = 500;

/// Returns the end of a user's grace period, if the user still has to set up a second factor.
pub(super) fn enrolment_deadline(context: &HttpContext, account: AccountId) -> Option<u64> {
    let auth = &context.auth;
    let deadline = auth.two_factor_deadline(account)?;
    let is_left_to_provider = auth.oidc_subject(account).is_some()
        && auth.oidc_provider().is_some_and(|provider| provider.enabled && provider.enforces_mfa);
    (auth.second_step(account) == SecondStep::Enrolment && !is_left_to_provider)
        .then_some(deadline.0)
}

fn view(context: &HttpContext) -> TwoFactorPolicyView {
    let policy = context.auth.two_factor_policy();
    let mut view =
        TwoFactorPolicyView { allow_kerberos: policy.allow_kerberos, ..Default::default() };
    for requirement in policy.requirements {
        let enforced_from = requirement.enforced_from.0;
        match requirement.scope {
            TwoFactorScope::Everyone => view.everyone = Some(enforced_from),
            TwoFactorScope::Administrators => view.administrators = Some(enforced_from),
            TwoFactorScope::Group(id) => {
                let group = context.directory.account(AccountId(id));
                let name = group.map(|group| group.name.clone()).unwrap_or_default();
                view.groups.push(TwoFactorDeadline { id, name, enforced_from });
            }
        }
    }
    let unenrolled = |user: Account| {
        let enforced_from = enrolment_deadline(context, user.id)?;
        let name = context.directory.address_of(&user).unwrap_or(user.name);
        Some(TwoFactorDeadline { id: user.id.0, name, enforced_from })
    };
    let users = context.directory.users().filter(|user| user.state == AccountState::Enabled);
    view.unenrolled = users.filter_map(unenrolled).collect();
    view.unenrolled_total = view.unenrolled.len();
    view.unenrolled.truncate(MAX_LISTED_USERS);
    view
}

/// Returns the two-factor policy, and the users who have yet to set up a second factor.
#[operation(GET "/two-factor-policy", Read, tag = "credentials")]
async fn two_factor_policy(State(context): State<Arc<HttpContext>>) -> Json<TwoFactorPolicyView> {
    Json(view(&context))
}

/// Replaces the two-factor policy. When a grace period ends, so do the sessions that were started
/// with one factor.
#[operation(PUT "/two-factor-policy", Full, tag = "credentials")]
async fn set_two_factor_policy(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(mut input): Input<TwoFactorPolicyInput>,
) -> Result<Json<TwoFactorPolicyView>, Problem> {
    if input.grace_days > MAX_GRACE_DAYS {
        let message = format!("the grace period must not exceed {MAX_GRACE_DAYS} days");
        return Err(Problem::invalid("grace_days", message));
    }
    input.groups.sort();
    input.groups.dedup();
    if input.groups.len() > MAX_GROUPS {
        return Err(Problem::invalid("groups", format!("specify at most {MAX_GROUPS} groups")));
    }
    let mut scopes = Vec::new();
    scopes.extend(input.everyone.then(|| (TwoFactorScope::Everyone, "all users".to_owned())));
    scopes.extend(
        input.administrators.then(|| (TwoFactorScope::Administrators, "administrators".to_owned())),
    );
    for id in input.groups {
        let group =
            accounts::find(&context, &caller, "group", id).map_err(|it| it.field("groups"))?;
        scopes.push((TwoFactorScope::Group(id), format!("the group {}", group.name)));
    }
    let (scopes, names): (Vec<_>, Vec<_>) = scopes.into_iter().unzip();
    let grace = Duration::from_secs(u64::from(input.grace_days) * 24 * 3600);
    let policy = TwoFactorPolicy {
        allow_kerberos: input.allow_kerberos,
        ..context
            .auth
            .two_factor_policy()
            .with_scopes(&scopes, context.env.clock.now().after(grace))
    };
    let who = if names.is_empty() { "nobody".to_owned() } else { names.join(", ") };
    let text = format!("required two-factor authentication of {who}");
    let change = Change::put_unless_default(TwoFactorPolicy::KEY, &policy);
    apply_audited(&context, caller, change, text).await?;
    Ok(Json(view(&context)))
}
