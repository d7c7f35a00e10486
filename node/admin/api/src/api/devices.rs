//! Serves the configuration profile that sets up an Apple device in one step.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{HeaderMap, header},
    response::{IntoResponse, Response},
};
use posthouse_api_macros::operation;
use posthouse_certificates::admin::internal_ca;
use posthouse_directory::{Account, key};
use posthouse_http::profile::{
    AppleProfile, CONTENT_TYPE, KerberosProfile, Ports, SignError, sign,
};
use posthouse_mime::utc;

use super::domain_join::open_membership;
use crate::{Caller, HttpContext, Problem};

/// Returns a configuration profile for iPhone, iPad and Mac that sets up the caller's mail,
/// calendars, contacts and address book. The profile contains no password.
#[operation(GET "/session/apple-profile", Authenticated, tag = "session",
    responses((status = 200, content_type = "application/x-apple-aspen-config", body = Vec<u8>)))]
async fn apple_profile(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    signed_profile(&context, &caller, &headers, |profile| profile.plist())
}

/// Returns a configuration profile for iPhone and iPad that sets up the caller's mailbox as an
/// Exchange ActiveSync account. It contains no password, and replaces the profile with IMAP if that
/// is installed. The status is 404 while ActiveSync is disabled.
#[operation(GET "/session/apple-profile/activesync", Authenticated, tag = "session",
    responses((status = 200, content_type = "application/x-apple-aspen-config", body = Vec<u8>)))]
async fn apple_activesync_profile(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    if !context.directory.flag(key::ACTIVESYNC_ENABLED) {
        return Err(Problem::not_found("ActiveSync profile")
            .remedy("Ask your administrator to enable ActiveSync."));
    }
    signed_profile(&context, &caller, &headers, |profile| profile.activesync_plist())
}

/// Returns a configuration profile for a Mac that sets up the caller's mailbox as an Exchange Web
/// Services account. It contains no password, and replaces the profile with IMAP if that is
/// installed. The status is 404 while EWS is disabled.
#[operation(GET "/session/apple-profile/ews", Authenticated, tag = "session",
    responses((status = 200, content_type = "application/x-apple-aspen-config", body = Vec<u8>)))]
async fn apple_ews_profile(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    if context.client_settings().ews_url.is_none() {
        return Err(Problem::not_found("EWS profile")
            .remedy("Ask your administrator to enable Exchange Web Services."));
    }
    signed_profile(&context, &caller, &headers, |profile| profile.ews_plist())
}

/// Returns an unsigned configuration profile for a device management server, with which Macs, iPhones
/// and iPads use Kerberos for this cluster's web services. It has the realm of the first joined Active
/// Directory domain. The status is 404 if none is joined.
#[operation(GET "/keytab/apple-profile", Read, tag = "kerberos",
    responses((status = 200, content_type = "application/x-apple-aspen-config", body = Vec<u8>)))]
async fn apple_kerberos_profile(
    State(context): State<Arc<HttpContext>>,
) -> Result<Response, Problem> {
    let joined = open_membership(&context).machine_accounts().into_iter().map(|it| it.machine);
    let machine = joined.min_by_key(|machine| machine.joined).ok_or_else(|| {
        Problem::not_found("machine account").remedy("Join an Active Directory domain first.")
    })?;
    let headers = [
        (header::CONTENT_TYPE, CONTENT_TYPE),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"posthouse-kerberos.mobileconfig\""),
    ];
    let plist = KerberosProfile { realm: &machine.realm(), hosts: &machine.hosts }.plist();
    Ok((headers, plist).into_response())
}

/// Returns the caller's account and its primary address.
pub(super) fn own_mailbox<'a>(
    context: &HttpContext,
    caller: &'a Caller,
) -> Result<(&'a Account, String), Problem> {
    let account = caller.account.as_deref();
    let account = account.ok_or_else(|| Problem::forbidden("the command line has no mailbox"))?;
    let address = context.directory.address_of(account).ok_or_else(|| {
        Problem::invalid("mail", "you have no mail address")
            .remedy("Ask your administrator for one.")
    })?;
    Ok((account, address))
}

fn signed_profile(
    context: &HttpContext,
    caller: &Caller,
    headers: &HeaderMap,
    render: fn(&AppleProfile<'_>) -> String,
) -> Result<Response, Problem> {
    let host = context.directory.host_for_clients(certified_host(context, headers));
    let (dav_host, https) = context.public_origin().unwrap_or_else(|| (host.clone(), 443));
    let (account, address) = own_mailbox(context, caller)?;
    let domain = context.directory.domains().into_iter().find(|one| one.id == account.domain);
    let domain = domain.map(|domain| domain.name.clone()).unwrap_or_default();
    let name = &account.display_name;
    let profile = AppleProfile {
        host: &host,
        dav_host: &dav_host,
        organization: "",
        domain: &domain,
        name: if name.is_empty() { &account.name } else { name },
        address: &address,
        login: &address,
        ldap: true,
        dav: "/dav/",
        ports: Ports::new(context.directory.client_ports(), https),
        ca: internal_ca(&context.certificates()),
    };
    let plist = render(&profile).into_bytes();
    let at = utc::date_time(context.env.clock.now().seconds()).unwrap_or(utc::EPOCH);
    let signed = context.tls.keys().iter().map(|key| sign(&plist, key, at)).find(|signed| {
        // If devices do not support this key type, try signing with the next certificate.
        !matches!(signed, Err(SignError::UnsupportedKeyType))
    });
    let file = match signed {
        Some(Ok(signed)) => signed,
        Some(Err(error)) => {
            tracing::warn!(target: "error", %error, "cannot sign the device configuration \
                profile; sending it unsigned");
            plist
        }
        None => plist,
    };
    let headers = [
        (header::CONTENT_TYPE, CONTENT_TYPE),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"posthouse.mobileconfig\""),
    ];
    Ok((headers, file).into_response())
}

/// Returns the host name of the request if the certificate covers it, and otherwise this node's own
/// name. Without a client host name, this keeps a profile working after this node is removed.
pub(super) fn certified_host<'a>(context: &'a HttpContext, headers: &'a HeaderMap) -> &'a str {
    let requested_host =
        headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let requested_host = requested_host.split(':').next().unwrap_or_default();
    let is_certified = context
        .tls
        .certificate_info()
        .is_some_and(|presented| presented.matches_host(requested_host));
    if is_certified { requested_host } else { &context.host }
}
