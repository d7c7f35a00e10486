//! The second factor without which administrators cannot use their rights.
//!
//! A private address is no substitute, because a NAT gateway, a proxy or a container engine gives
//! one to clients on the Internet. An administrator who lacks the factor is still signed in as an
//! ordinary user, and can set one up. From a public address, that is possible only while nobody else
//! could help, because a thief of the password would otherwise need only two more requests.

use axum::http::{HeaderMap, StatusCode};
use posthouse_api_types::ClusterOperation;
use posthouse_auth::{Identity, Mechanism};
use posthouse_directory::{Account, AccountId, key};
use posthouse_filter::addresses::is_public;
use posthouse_http::{Peer, headers::is_proxied};

use crate::{Caller, HttpContext, Operation, Problem, admin_networks, api::passkeys};

/// The operations that show and end an outage. None may return mail, accounts or secrets, or change
/// the release, because an earlier one may not ask for the second factor.
const REPAIRS: &[(&str, &str)] = &[
    ("GET", "/status"),
    ("GET", "/alerts"),
    ("GET", "/cluster"),
    ("POST", "/cluster/orders"),
    ("GET", "/updates"),
    ("GET", "/disks"),
    ("POST", "/disks/move"),
];

/// Returns whether a login is strong enough for administration over this connection.
pub(crate) fn is_satisfied(
    context: &HttpContext,
    identity: &Identity,
    peer: &Peer,
    headers: &HeaderMap,
) -> bool {
    // Without the KDC proxy, only a client that reaches a domain controller has a ticket.
    let has_inside_ticket =
        identity.mechanism == Mechanism::Negotiate && !context.directory.flag(key::KDC_PROXY);
    identity.is_multi_factor() || has_inside_ticket || is_trusted_client(context, peer, headers)
}

/// Returns whether an outage keeps an administrator from setting up a second factor. Whoever sends
/// mail can fill a disk, so this permits only [`REPAIRS`].
pub(crate) fn cannot_enrol(context: &HttpContext, account: AccountId) -> bool {
    context.cluster.writable().is_err() && !has_passkey(context, account)
}

pub(crate) fn is_repair(operation: &Operation) -> bool {
    REPAIRS.contains(&(operation.method, operation.path))
}

/// Fails if a caller without the second factor gives an order that is no repair. A recovery removes
/// nodes for good, and is possible without a factor on the node itself.
pub(crate) fn check_order(caller: &Caller, order: &ClusterOperation) -> Result<(), Problem> {
    match order {
        ClusterOperation::Promote { .. }
        | ClusterOperation::SkipEntry { .. }
        | ClusterOperation::Transfer { .. } => Ok(()),
        _ => caller.check_rights_apply(),
    }
}

/// Returns whether the client is on the loopback interface or in a network that `admin.networks`
/// names. The address of an undeclared proxy is not the client's.
fn is_trusted_client(context: &HttpContext, peer: &Peer, headers: &HeaderMap) -> bool {
    let is_hidden = is_proxied(headers) && !peer.is_forwarded();
    let is_loopback = peer.is_local() && peer.address().is_loopback();
    !is_hidden && (is_loopback || admin_networks::names(&context.directory, peer.address()))
}

/// Returns whether an account has a passkey that works with the present host name.
fn has_passkey(context: &HttpContext, account: AccountId) -> bool {
    let host = passkeys::host(context);
    context.auth.passkeys(account).iter().any(|(_, passkey)| passkey.host == host)
}

fn problem(remedy: &str) -> Problem {
    let message = "administration requires two-factor authentication";
    Problem::new(StatusCode::FORBIDDEN, "second_factor_required", message).remedy(remedy)
}

/// Returns the error for an administrative request that lacks the second factor.
pub(crate) fn denied() -> Problem {
    problem(
        "Set up an authenticator app under Your account, or sign in with a passkey. Scripts need an \
         API token, or an address that the setting admin.networks lists.",
    )
}

/// Fails if the password alone would give an administrator the factor that unlocks the rights: in
/// place of a passkey, or from a public address.
pub(crate) fn check_can_change_factors(
    context: &HttpContext,
    caller: &Caller,
) -> Result<(), Problem> {
    let account = caller.account.as_ref().filter(|_| caller.needs_second_factor);
    let Some(account) = account else { return Ok(()) };
    if has_passkey(context, account.id) {
        return Err(problem(
            "Sign in with your passkey. If you have lost it, ask another administrator to remove it.",
        ));
    }
    if caller.address.is_some_and(is_public) && can_anybody_administer(context) {
        return Err(problem(
            "Set up your second factor from a private address, such as over IPv4 in the office or a \
             VPN. Otherwise, have your address added to the setting admin.networks, or your role \
             removed until you have set it up.",
        ));
    }
    Ok(())
}

/// Returns whether a full administrator has a second factor, or signs in from where one can be set
/// up. If none does, as on a new server at a hosting provider, a refusal would lock them all out.
fn can_anybody_administer(context: &HttpContext) -> bool {
    context.directory.administrators().into_iter().any(|id| {
        context.auth.totp(id).enabled
            || has_passkey(context, id)
            || !context.auth.known_addresses(id).into_iter().all(is_public)
    })
}

/// Announces a second factor that would unlock the caller's rights, because a thief of the password
/// could have set it up. The thief can delete the user's notice, but not one to an alert address.
pub(crate) async fn announce_factor(context: &HttpContext, caller: &Caller, account: &Account) {
    if let Some(address) = caller.address.filter(|_| caller.needs_second_factor) {
        // Tasks of their own send the notices even if the client disconnects. The response does not
        // wait for other mail servers.
        let [subject, text] = context.mta.first_second_factor_notice(account, &address.to_string());
        let alerts = context.alerts.clone();
        tokio::spawn(async move { alerts.send_to_addresses(&subject, &text).await });
        let (mta, account) = (context.mta.clone(), account.clone());
        let notify =
            async move { mta.notify_first_second_factor(&account, &address.to_string()).await };
        let _ = tokio::spawn(notify).await;
    }
}
