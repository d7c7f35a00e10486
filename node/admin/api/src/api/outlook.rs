//! Serves the files and the Internet free/busy URL that set up classic Outlook with IMAP.

use std::{
    io::{self, Cursor, Write},
    sync::Arc,
};

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, header},
    response::{IntoResponse, Response},
};
use posthouse_api_macros::operation;
use posthouse_api_types::{ClientSetupView, DEFAULT_OUTLOOK_PROFILE_PATH, FreeBusyView};
use posthouse_directory::{Actor, Change, Domain, DomainId, key};
use posthouse_http::{
    free_busy::FreeBusyKey,
    outlook::{OutlookProfile, registry_file},
};
use serde::Deserialize;
use serde_json::json;
use utoipa::IntoParams;
use zip::{ZipWriter, write::SimpleFileOptions};

use super::devices::{certified_host, own_mailbox};
use crate::{Caller, HttpContext, Problem, problem::Params, validate};

/// The logon script. It is the same for every server, and reads its settings from a JSON file.
const LOGON_SCRIPT: &str = include_str!("outlook/posthouse-outlook.ps1");

/// The domain whose users are set up.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct DomainParams {
    /// The name of the domain. The default is the primary domain.
    domain: Option<String>,
}

/// The location of the profile file.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct RegistryParams {
    /// The local or UNC path at which Outlook finds the profile file. The default is
    /// `C:\Program Files\Posthouse\posthouse-outlook.prf`.
    profile_path: Option<String>,
}

/// How Outlook signs in.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct SignInParams {
    /// Whether Outlook signs in to IMAP and SMTP with NTLM, which must be enabled in
    /// `auth.ntlm.networks`. The default is false.
    ntlm: Option<bool>,
}

fn find_domain(context: &HttpContext, name: Option<&str>) -> Result<Arc<Domain>, Problem> {
    let found = match name {
        Some(name) => context.directory.domain_by_name(name),
        None => context.directory.domains().into_iter().find(|domain| domain.primary),
    };
    found.ok_or_else(|| Problem::not_found("domain"))
}

/// Returns the free/busy URL, or `None` while publishing is off. The first request generates the
/// key, so that the setting alone turns publishing on.
async fn free_busy_url(context: &HttpContext, domain: DomainId) -> Result<Option<String>, Problem> {
    if !context.directory.flag(key::FREE_BUSY_PUBLISH) {
        return Ok(None);
    }
    FreeBusyKey::ensure(&context.auth, Actor::System("free/busy".to_owned())).await?;
    let key = FreeBusyKey::load(&context.auth);
    Ok(key.map(|key| key.url(&context.directory, &context.public_url(), domain)))
}

fn profile_file(
    context: &HttpContext,
    headers: &HeaderMap,
    name: &str,
    address: &str,
    ntlm: bool,
) -> Result<Vec<u8>, Problem> {
    if ntlm && context.directory.text(key::NTLM_NETWORKS).trim().is_empty() {
        return Err(Problem::invalid(
            "ntlm",
            "NTLM is disabled, because auth.ntlm.networks is empty",
        ));
    }
    let host = &context.directory.host_for_clients(certified_host(context, headers));
    let primary_domain = &find_domain(context, None)?.name;
    let ports = context.directory.client_ports();
    Ok(OutlookProfile { host, ports, primary_domain, name, address, ntlm }.file())
}

fn domain_profile_file(
    context: &HttpContext,
    headers: &HeaderMap,
    domain: &Domain,
    sign_in: &SignInParams,
) -> Result<Vec<u8>, Problem> {
    let address = format!("%USERNAME%@{}", domain.name);
    profile_file(context, headers, "%USERNAME%", &address, sign_in.ntlm.unwrap_or(false))
}

/// Returns a ZIP archive of the files, each given by its extension and its content.
fn pack(files: &[(&str, &[u8])]) -> io::Result<Vec<u8>> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (extension, content) in files {
        zip.start_file(format!("posthouse-outlook.{extension}"), SimpleFileOptions::default())?;
        zip.write_all(content)?;
    }
    Ok(zip.finish()?.into_inner())
}

fn download(extension: &str, file: Vec<u8>) -> Response {
    let disposition = format!("attachment; filename=\"posthouse-outlook.{extension}\"");
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (header::CONTENT_DISPOSITION, disposition),
    ];
    (headers, file).into_response()
}

/// Returns the Internet free/busy URL for Outlook. The URL contains a secret.
#[operation(GET "/outlook/free-busy", Full, tag = "settings", params(DomainParams))]
async fn get_free_busy_url(
    State(context): State<Arc<HttpContext>>,
    Params(params): Params<DomainParams>,
) -> Result<Json<FreeBusyView>, Problem> {
    let domain = find_domain(&context, params.domain.as_deref())?;
    Ok(Json(FreeBusyView { url: free_busy_url(&context, domain.id).await? }))
}

/// Replaces the secret in the Internet free/busy URL. The previous URLs of all domains stop working
/// immediately.
#[operation(POST "/outlook/free-busy/secret", Full, tag = "settings", params(DomainParams))]
async fn regenerate_free_busy_secret(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(params): Params<DomainParams>,
) -> Result<Json<FreeBusyView>, Problem> {
    let domain = find_domain(&context, params.domain.as_deref())?;
    FreeBusyKey::generate(&context.auth, caller.actor.clone()).await?;
    let audit = Change::Audit("regenerated the secret of the free/busy URL".to_owned());
    context.directory.change(caller.actor, audit).await?;
    Ok(Json(FreeBusyView { url: free_busy_url(&context, domain.id).await? }))
}

/// Returns a registry file for Group Policy. It makes classic Outlook import the profile file at its
/// first start, and sets the Internet free/busy URL if publishing is on.
#[operation(GET "/outlook/registry-file", Full, tag = "settings",
    params(DomainParams, RegistryParams),
    responses((status = 200, content_type = "application/octet-stream", body = Vec<u8>)))]
async fn outlook_registry_file(
    State(context): State<Arc<HttpContext>>,
    Params(params): Params<DomainParams>,
    Params(location): Params<RegistryParams>,
) -> Result<Response, Problem> {
    let domain = find_domain(&context, params.domain.as_deref())?;
    let path = validate::line("profile_path", &location.profile_path.unwrap_or_default())?;
    let path = if path.is_empty() { DEFAULT_OUTLOOK_PROFILE_PATH } else { &path };
    let url = free_busy_url(&context, domain.id).await?;
    Ok(download("reg", registry_file(path, url.as_deref())))
}

/// Returns an Outlook profile file for all users of a domain, with an IMAP account and the LDAP
/// address book. The address of each user is `%USERNAME%@domain`.
#[operation(GET "/outlook/profile-file", Read, tag = "settings",
    params(DomainParams, SignInParams),
    responses((status = 200, content_type = "application/octet-stream", body = Vec<u8>)))]
async fn outlook_profile_file(
    State(context): State<Arc<HttpContext>>,
    Params(params): Params<DomainParams>,
    Params(sign_in): Params<SignInParams>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let domain = find_domain(&context, params.domain.as_deref())?;
    Ok(download("prf", domain_profile_file(&context, &headers, &domain, &sign_in)?))
}

/// Returns a ZIP archive for Group Policy, with a PowerShell logon script, its settings and the
/// profile file. The script sets up mail, the address book and free/busy times in classic Outlook,
/// and calendars, contacts and tasks in the add-in CalDav Synchronizer.
#[operation(GET "/outlook/package", Full, tag = "settings", params(DomainParams, SignInParams),
    responses((status = 200, content_type = "application/octet-stream", body = Vec<u8>)))]
async fn outlook_package(
    State(context): State<Arc<HttpContext>>,
    Params(params): Params<DomainParams>,
    Params(sign_in): Params<SignInParams>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let domain = find_domain(&context, params.domain.as_deref())?;
    let profile = domain_profile_file(&context, &headers, &domain, &sign_in)?;
    let free_busy_url = free_busy_url(&context, domain.id).await?;
    let settings = json!({ "server": context.public_url(), "free_busy_url": free_busy_url });
    let settings = format!("{settings:#}\n");
    let script = LOGON_SCRIPT.replace('\n', "\r\n");
    let files = [("ps1", script.as_bytes()), ("json", settings.as_bytes()), ("prf", &profile[..])];
    let archive = pack(&files).map_err(|error| Problem::internal(&error.to_string()))?;
    Ok(download("zip", archive))
}

/// Returns an Outlook profile file with the caller's name and address. It contains no password.
#[operation(GET "/session/outlook-profile", Authenticated, tag = "session",
    responses((status = 200, content_type = "application/octet-stream", body = Vec<u8>)))]
async fn own_outlook_profile_file(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let (account, address) = own_mailbox(&context, &caller)?;
    let name = if account.display_name.is_empty() { &account.name } else { &account.display_name };
    Ok(download("prf", profile_file(&context, &headers, name, &address, false)?))
}

/// Returns the URLs that the caller enters in a phone or in Outlook.
#[operation(GET "/session/client-setup", Authenticated, tag = "session")]
async fn client_setup(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<ClientSetupView>, Problem> {
    let (account, _) = own_mailbox(&context, &caller)?;
    let settings = context.client_settings();
    Ok(Json(ClientSetupView {
        activesync_url: settings.activesync_url,
        ews_url: settings.ews_url,
        free_busy_url: free_busy_url(&context, account.domain).await?,
        uses_internal_ca: posthouse_certificates::admin::internal_ca(&context.certificates())
            .is_some(),
    }))
}
