//! Restricts with which protocols, and until when, a single user can sign in.

use std::{collections::BTreeMap, ops::Range};

use posthouse_api_types::InvalidField;
use posthouse_auth::{Authenticator, Service};
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Change, Rights,
};

use crate::{AccountError, AdminContext, account};

/// The years 1973 to 9999. A time that is given in seconds by mistake lies before them, and would
/// lock the user out at once.
const VALID_EXPIRY: Range<u64> = 100_000_000_000..253_402_300_800_000;

/// Returns whether the user may sign in, by the keyword of each service.
pub fn protocols(auth: &Authenticator, user: AccountId) -> BTreeMap<String, bool> {
    let disabled = auth.disabled_services(user);
    Service::ALL.iter().map(|one| (one.keyword().to_owned(), !disabled.contains(*one))).collect()
}

/// Returns the time of the user's last sign-in, by the keyword of each service that has one.
pub fn last_sign_ins(auth: &Authenticator, user: AccountId) -> BTreeMap<String, u64> {
    let last = |one: &Service| Some((one.keyword().to_owned(), auth.last_login_to(user, *one)?.0));
    Service::ALL.iter().filter_map(last).collect()
}

pub(crate) fn parse_service(keyword: &str) -> Result<Service, AccountError> {
    Service::from_keyword(keyword).ok_or_else(|| {
        let known: Vec<_> = Service::ALL.iter().map(|one| one.keyword()).collect();
        InvalidField::new("protocols", format!("there is no protocol {keyword:?}"))
            .remedy(format!("Use one of {}.", known.join(", ")))
            .into()
    })
}

/// Returns the changes that turn protocols on or off and write audit entries. The list is empty if
/// nothing changes.
pub(crate) fn protocol_changes(
    context: &AdminContext,
    user: &Account,
    wanted: &BTreeMap<String, bool>,
) -> Result<Vec<Change>, AccountError> {
    let disabled = context.auth.disabled_services(user.id);
    let mut switched = Vec::new();
    let mut changes = Vec::new();
    for (keyword, &is_enabled) in wanted {
        let service = parse_service(keyword)?;
        if disabled.contains(service) != is_enabled {
            continue;
        }
        if service == Service::Http && !is_enabled {
            check_administrator_remains(context, user.id, "protocols")?;
        }
        switched.push((service, is_enabled));
        let name = account::qualified_name(&context.directory, user);
        let state = if is_enabled { "on" } else { "off" };
        changes.push(Change::Audit(format!("turned {state} {} for {name}", service.title())));
    }
    if !changes.is_empty() {
        changes.splice(..0, crate::rules::switch_protocols(context, user.id, &switched)?);
    }
    Ok(changes)
}

/// Sets the expiry time of a user. `None` leaves it unchanged, and 0 removes it.
pub(crate) fn set_expiry(
    context: &AdminContext,
    account: &mut Account,
    wanted: Option<u64>,
) -> Result<(), AccountError> {
    let Some(wanted) = wanted else { return Ok(()) };
    let expires = (wanted > 0).then_some(Timestamp(wanted));
    if account.user().is_none_or(|user| user.expires == expires) {
        return Ok(());
    }
    if account.origin != AccountOrigin::Local {
        return Err(account::mapped_error("the expiry date"));
    }
    if expires.is_some() {
        if account.is_shared_mailbox() || account.is_public() {
            return Err(AccountError::invalid("expires", "nobody signs in to this mailbox"));
        }
        if !VALID_EXPIRY.contains(&wanted) {
            let text = "the expiry must be a time in milliseconds since the Unix epoch, or 0";
            return Err(AccountError::invalid("expires", text));
        }
        check_administrator_remains(context, account.id, "expires")?;
    }
    if let AccountKind::User(user) = &mut account.kind {
        user.expires = expires;
    }
    Ok(())
}

/// Fails if restricting `user` would leave no full administrator with lasting access to the console.
fn check_administrator_remains(
    context: &AdminContext,
    user: AccountId,
    field: &str,
) -> Result<(), AccountError> {
    let directory = &context.directory;
    let is_another = |other: Account| {
        other.id != user
            && other.state == AccountState::Enabled
            && directory.rights(other.id) == Rights::Full
            && other.user().is_some_and(|other| other.expires.is_none())
            && !context.auth.disabled_services(other.id).contains(Service::Http)
    };
    if directory.rights(user) != Rights::Full || directory.users().any(is_another) {
        return Ok(());
    }
    Err(InvalidField::new(field, "no full administrator would be left who can sign in")
        .remedy("First make another user, who has no expiry date, a full administrator.")
        .into())
}
