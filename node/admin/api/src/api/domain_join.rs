//! Domain membership: joining in one step, key rotation, service principal names, leaving, and the
//! authentication doctor.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_auth::membership::{
    self, CheckStatus, DoctorFinding, MachineAccount, Membership, MembershipError, services,
};
use posthouse_directory::{DomainId, SourceId, SourceTls};
use posthouse_sources::join::{self, DirectoryCredentials, JoinError, JoinTarget};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;
use zeroize::Zeroizing;

use super::sources::TlsName;
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
    validate,
};

/// The maximum size of a list of PEM certificates.
const MAX_CA_BYTES: usize = 64 * 1024;

/// The connection settings of a directory.
#[derive(Clone, Deserialize, ToSchema)]
#[schema(as = DirectoryPlace)]
pub(crate) struct DirectoryLocation {
    /// DNS name of the domain, such as `ad.example.test`.
    domain: String,
    /// The domain controllers, as `host` or `host:port`. If the list is empty, they are discovered
    /// through SRV records.
    #[serde(default)]
    controllers: Vec<String>,
    /// The TLS mode.
    #[serde(default)]
    tls: TlsName,
    /// The certificates to trust (PEM): CA certificates, or exactly those that the controllers
    /// present. If empty, the system's CAs are used.
    #[serde(default)]
    ca: String,
}

impl DirectoryLocation {
    fn target(&self) -> Result<JoinTarget, Problem> {
        let domain = validate::line("domain", &self.domain)?;
        if domain.is_empty() {
            return Err(Problem::invalid(
                "domain",
                "the name of the directory's domain is missing",
            ));
        }
        Ok(JoinTarget {
            controllers: validate::lines("controllers", &self.controllers)?,
            tls: match self.tls {
                TlsName::Ldaps => SourceTls::Ldaps,
                TlsName::StartTls => SourceTls::StartTls,
            },
            ca: validate::bounded("ca", &self.ca, MAX_CA_BYTES, true)?,
            ..membership::target(&domain)
        })
    }
}

/// The result of probing a directory without signing in.
#[derive(Serialize, ToSchema)]
#[schema(as = DirectoryLook)]
pub(crate) struct DirectoryProbeView {
    /// Controllers, in the order in which they are tried.
    controllers: Vec<String>,
    /// The controller that was probed.
    controller: String,
    /// This node's clock minus the controller's, in seconds; missing while the certificate is not trusted.
    clock_difference: Option<i64>,
    /// Whether the controller's certificate is trusted. If not, nothing is sent to the controller.
    trusted: bool,
    /// The reason why the certificate is not trusted.
    distrust: String,
    /// The certificate that an administrator can accept after comparing its fingerprint.
    certificate: Option<ShownCertificate>,
    /// The domain's trust relationships, one per line. Each trusted domain needs a source of its
    /// own. The list is empty until the domain is configured as a source.
    trusts: Vec<String>,
}

/// A certificate that a controller presents.
#[derive(Serialize, ToSchema)]
pub(crate) struct ShownCertificate {
    /// The subject.
    subject: String,
    /// The issuer.
    issuer: String,
    /// SHA-256, in hexadecimal with colons.
    fingerprint: String,
    /// The expiry time, in milliseconds since the Unix epoch.
    not_after: i64,
    /// Whether it is a CA certificate.
    authority: bool,
    /// The certificate in PEM format, to be passed as `ca`.
    pem: String,
}

/// A request to join a domain.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Deserialize, ToSchema)]
pub(crate) struct JoinInput {
    #[serde(flatten)]
    place: DirectoryLocation,
    #[serde(flatten)]
    by: AdministratorInput,
    /// The mail domain into which accounts are mapped. The default is the primary domain.
    #[serde(default)]
    mail_domain: Option<Uuid>,
    /// NetBIOS name of the machine account.
    #[serde(default = "JoinInput::default_computer")]
    computer: String,
    /// The container, as a distinguished name or relative to the domain. If empty, the domain's
    /// default container is used.
    #[serde(default)]
    ou: String,
    /// Host names that clients use besides those of the nodes.
    #[serde(default)]
    names: Vec<String>,
    /// Whether an existing account with this name may be taken over. Its password is then reset.
    #[serde(default)]
    replace: bool,
}

impl JoinInput {
    fn default_computer() -> String {
        "POSTHOUSE".to_owned()
    }
}

/// A directory administrator's credentials. The password is used once and is not stored.
#[derive(Deserialize, ToSchema)]
pub(crate) struct AdministratorInput {
    /// `Administrator`, `user@domain` or `DOMAIN\user`.
    user: String,
    /// The administrator's password.
    #[schema(format = Password, value_type = String)]
    password: Zeroizing<String>,
}

impl AdministratorInput {
    pub(super) fn administrator(self) -> Result<DirectoryCredentials, Problem> {
        let user = validate::line("user", &self.user)?;
        if user.is_empty() {
            return Err(Problem::invalid("user", "the administrator's name is missing"));
        }
        if self.password.is_empty() {
            return Err(Problem::invalid("password", "the administrator's password is missing"));
        }
        Ok(DirectoryCredentials { user, password: self.password })
    }
}

/// A machine account.
#[derive(Serialize, ToSchema)]
pub(crate) struct MembershipView {
    /// The ID of the source that uses this account to read the directory.
    id: Uuid,
    /// DNS name of the domain.
    domain: String,
    /// Kerberos realm.
    realm: String,
    /// NetBIOS name of the domain.
    netbios: String,
    /// sAMAccountName.
    account: String,
    /// Distinguished name.
    dn: String,
    /// The host names for which Kerberos tickets are accepted.
    hosts: Vec<String>,
    /// The entries of `hosts` that are not nodes.
    names: Vec<String>,
    /// The service principal names that could not be registered because of insufficient rights.
    missing: Vec<String>,
    /// Version of the key.
    key_version: u32,
    /// When the account's password was set, in milliseconds since the Unix epoch.
    password_set: u64,
    /// The versions of previous keys that are still accepted.
    former_keys: Vec<u32>,
    /// When the domain was joined, in milliseconds since the Unix epoch.
    joined: u64,
}

impl MembershipView {
    fn from_member(MachineAccount { source, machine }: MachineAccount) -> Self {
        Self {
            id: source.0,
            realm: machine.realm(),
            key_version: machine.current.kvno,
            password_set: machine.current.made,
            former_keys: machine.previous.iter().map(|key| key.kvno).collect(),
            domain: machine.domain,
            netbios: machine.netbios,
            account: machine.account,
            dn: machine.dn,
            hosts: machine.hosts,
            names: machine.names,
            missing: machine.missing,
            joined: machine.joined,
        }
    }
}

/// The result of joining a domain.
#[derive(Serialize, ToSchema)]
pub(crate) struct JoinedView {
    #[serde(flatten)]
    membership: MembershipView,
    /// Whether the account was created rather than taken over.
    created: bool,
    /// The principal that signed in with a Kerberos ticket to verify the join.
    proven: String,
    /// The keytab entries, without their keys.
    keytab: Vec<String>,
    /// The domain's trust relationships, one per line. Each trusted domain needs a source of its
    /// own.
    trusts: Vec<String>,
    /// Warnings for the administrator.
    warnings: Vec<String>,
}

/// Options for changing the machine account's password.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct RotationParams {
    /// Rejects tickets for previous keys immediately, for example after a compromise. Clients then
    /// need new tickets.
    #[serde(default)]
    now: bool,
}

/// The result of changing the machine account's password.
#[derive(Serialize, ToSchema)]
pub(crate) struct RotatedView {
    /// The previous key version.
    before: u32,
    /// The new key version.
    after: u32,
    /// The time until which tickets for the previous key are accepted, in milliseconds since the
    /// Unix epoch.
    overlap_until: u64,
}

/// Options for leaving a domain.
#[derive(Deserialize, ToSchema)]
pub(crate) struct LeaveInput {
    /// The administrator who deletes the machine account. If omitted, the account stays in the
    /// directory.
    #[serde(default)]
    by: Option<AdministratorInput>,
    /// Disables the source but keeps it, and leaves its accounts unchanged. Otherwise the accounts
    /// are disabled and keep their mail.
    #[serde(default)]
    keep_source: bool,
}

/// A request to register service principal names.
#[derive(Deserialize, ToSchema)]
pub(crate) struct NamesInput {
    #[serde(flatten)]
    by: AdministratorInput,
    /// Host names that clients use besides those of the nodes. If omitted, they are unchanged.
    #[serde(default)]
    names: Option<Vec<String>>,
}

/// Steps that were not completed, and notes for the administrator.
#[derive(Serialize, ToSchema)]
pub(crate) struct NotesView {
    /// One sentence or name each.
    notes: Vec<String>,
}

/// The machine account for which to generate commands.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CommandsQuery {
    /// DNS name of the domain.
    domain: String,
    /// Name of the account.
    #[serde(default = "JoinInput::default_computer")]
    computer: String,
    /// Comma-separated host names that clients use besides those of the nodes.
    #[serde(default)]
    names: String,
}

/// Commands for a domain administrator, for use when this cluster may not create its own account.
#[derive(Serialize, ToSchema)]
pub(crate) struct CommandsView {
    /// Where to run the commands.
    title: &'static str,
    /// The commands, one per line.
    lines: Vec<String>,
}

/// The result of one check of the authentication set-up.
#[derive(Serialize, ToSchema)]
pub(crate) struct FindingView {
    /// The name of the check.
    check: &'static str,
    /// The directory that was checked; empty for the node itself.
    directory: String,
    /// `ok`, `warning` or `failed`.
    verdict: &'static str,
    /// The finding.
    detail: String,
    /// The suggested remedy; empty if the check passed.
    remedy: String,
}

impl FindingView {
    fn from_finding(finding: DoctorFinding) -> Self {
        Self {
            check: finding.check,
            directory: finding.directory,
            verdict: match finding.verdict {
                CheckStatus::Ok => "ok",
                CheckStatus::Warning => "warning",
                CheckStatus::Failed => "failed",
            },
            detail: finding.detail,
            remedy: finding.remedy,
        }
    }
}

pub(super) fn open_membership(context: &HttpContext) -> Membership {
    Membership::new(context.auth.clone(), context.directory.clone())
}

pub(super) fn problem(error: MembershipError) -> Problem {
    let (status, code, field) = classify_error(&error);
    let problem = Problem::new(status, code, error.to_string()).remedy(error.remedy());
    match field {
        Some(field) => problem.field(field),
        None => problem,
    }
}

fn classify_error(error: &MembershipError) -> (StatusCode, &'static str, Option<&'static str>) {
    match error {
        MembershipError::Directory(cause) => classify_join_error(cause),
        MembershipError::TestLoginFailed(_) => (StatusCode::BAD_GATEWAY, "not_proven", None),
        MembershipError::WriteFailed(_) => (StatusCode::SERVICE_UNAVAILABLE, "not_written", None),
        MembershipError::NotJoined(_) => (StatusCode::NOT_FOUND, "not_found", None),
        MembershipError::NoPassword => (StatusCode::CONFLICT, "no_password", None),
        MembershipError::NoDomain => {
            (StatusCode::UNPROCESSABLE_ENTITY, "no_domain", Some("mail_domain"))
        }
        MembershipError::TooManyHosts(_) => {
            (StatusCode::UNPROCESSABLE_ENTITY, "invalid", Some("names"))
        }
        MembershipError::Busy => (StatusCode::CONFLICT, "busy", None),
        MembershipError::BadKeytab(_) => (StatusCode::UNPROCESSABLE_ENTITY, "bad_keytab", None),
        MembershipError::TakeoverIncomplete { error, .. } => classify_error(error),
    }
}

fn classify_join_error(error: &JoinError) -> (StatusCode, &'static str, Option<&'static str>) {
    const UNPROCESSABLE: StatusCode = StatusCode::UNPROCESSABLE_ENTITY;
    let (status, code) = match error {
        JoinError::Source(_) => (StatusCode::BAD_GATEWAY, "not_reached"),
        JoinError::WrongPassword(_) => (UNPROCESSABLE, "wrong_password"),
        JoinError::AccountRefused { .. } => (UNPROCESSABLE, "account_refused"),
        JoinError::ClockSkew { .. } => (StatusCode::CONFLICT, "clock"),
        JoinError::BadName(_) => (UNPROCESSABLE, "bad_name"),
        JoinError::NoSuchContainer(_) => (UNPROCESSABLE, "no_container"),
        JoinError::AccountExists { .. } => (StatusCode::CONFLICT, "account_exists"),
        JoinError::NotComputer { .. } => (UNPROCESSABLE, "no_computer"),
        JoinError::DuplicateSpns(_) => (StatusCode::CONFLICT, "duplicate_names"),
        JoinError::AccessDenied { .. } | JoinError::QuotaExceeded(_) => {
            (StatusCode::CONFLICT, "no_right")
        }
        JoinError::AccountNotFound(_) => (StatusCode::CONFLICT, "account_gone"),
        JoinError::KeysExist(_) => (StatusCode::CONFLICT, "keys_exist"),
        JoinError::NoSpns(_) => (StatusCode::CONFLICT, "no_names"),
        JoinError::NoKeys(_) => (StatusCode::BAD_GATEWAY, "no_keys"),
        JoinError::Refused { .. } => (StatusCode::BAD_GATEWAY, "refused"),
    };
    (status, code, error.field())
}

/// Lists the machine accounts of this cluster.
#[utoipa::path(get, path = "/directories", tag = "directories",
    responses((status = 200, body = Vec<MembershipView>)))]
pub(crate) async fn list_directories(
    State(context): State<Arc<HttpContext>>,
) -> Json<Vec<MembershipView>> {
    Json(
        open_membership(&context)
            .machine_accounts()
            .into_iter()
            .map(MembershipView::from_member)
            .collect(),
    )
}

/// Discovers a directory and checks its controllers, clock and certificate. No password is sent.
#[utoipa::path(post, path = "/directories/look", operation_id = "look_at_directory", tag = "directories", request_body = DirectoryLocation,
    responses((status = 200, body = DirectoryProbeView)))]
pub(crate) async fn probe_directory(
    State(context): State<Arc<HttpContext>>,
    Input(location): Input<DirectoryLocation>,
) -> Result<Json<DirectoryProbeView>, Problem> {
    let now = context.env.clock.now();
    let target = location.target()?;
    let probe = join::probe_domain(&target, now).await.map_err(|e| problem(e.into()))?;
    let trusts = open_membership(&context).trusts(&target.domain).await;
    Ok(Json(DirectoryProbeView {
        controllers: probe.controllers,
        controller: probe.controller,
        clock_difference: probe.skew,
        trusted: probe.trusted,
        distrust: probe.certificate_error,
        certificate: probe.certificate.map(|shown| ShownCertificate {
            subject: shown.subject,
            issuer: shown.issuer,
            fingerprint: shown.fingerprint,
            not_after: shown.not_after.saturating_mul(1_000),
            authority: shown.is_ca,
            pem: shown.pem,
        }),
        trusts,
    }))
}

/// Joins a directory. This creates the machine account, its service principal names and its keys,
/// tests a sign-in, and adds a source that uses the account.
#[utoipa::path(post, path = "/directories", tag = "directories", request_body = JoinInput,
    responses((status = 201, body = JoinedView)))]
pub(crate) async fn join_directory(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<JoinInput>,
) -> Result<(StatusCode, Json<JoinedView>), Problem> {
    let request = membership::JoinRequest {
        target: input.place.target()?,
        administrator: input.by.administrator()?,
        mail_domain: input.mail_domain.map(DomainId),
        computer: validate::line("computer", &input.computer)?,
        ou: validate::line("ou", &input.ou)?,
        names: hosts("names", &input.names)?,
        replace: input.replace,
    };
    let report = open_membership(&context).join(caller.actor, request).await.map_err(problem)?;
    let member = MachineAccount { source: report.source, machine: report.machine };
    Ok((
        StatusCode::CREATED,
        Json(JoinedView {
            membership: MembershipView::from_member(member),
            created: report.created,
            proven: report.test_principal,
            keytab: report.keytab,
            trusts: report.trusts,
            warnings: report.warnings,
        }),
    ))
}

/// Changes the machine account's password. Tickets for the previous key are accepted for a limited
/// time.
#[utoipa::path(post, path = "/directories/{id}/rotate", tag = "directories", params(("id" = Uuid, Path), RotationParams),
    responses((status = 200, body = RotatedView)))]
pub(crate) async fn rotate_directory_key(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(params): Params<RotationParams>,
) -> Result<Json<RotatedView>, Problem> {
    let rotated = open_membership(&context).rotate(caller.actor, SourceId(id), params.now).await;
    let report = rotated.map_err(problem)?;
    Ok(Json(RotatedView {
        before: report.before,
        after: report.after,
        overlap_until: report.overlap_until,
    }))
}

/// Registers the service principal names of all hosts with an administrator's credentials, and
/// returns those that are still missing.
#[utoipa::path(post, path = "/directories/{id}/names", tag = "directories", params(("id" = Uuid, Path)),
    request_body = NamesInput, responses((status = 200, body = NotesView)))]
pub(crate) async fn set_directory_names(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<NamesInput>,
) -> Result<Json<NotesView>, Problem> {
    let names = input.names.as_deref().map(|names| hosts("names", names)).transpose()?;
    let administrator = input.by.administrator()?;
    let membership = open_membership(&context);
    let set = membership.set_names(caller.actor, SourceId(id), &administrator, names).await;
    Ok(Json(NotesView { notes: set.map_err(problem)? }))
}

/// Leaves a directory.
#[utoipa::path(post, path = "/directories/{id}/leave", tag = "directories", params(("id" = Uuid, Path)),
    request_body = LeaveInput, responses((status = 200, body = NotesView)))]
pub(crate) async fn leave_directory(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<LeaveInput>,
) -> Result<Json<NotesView>, Problem> {
    let by = input.by.map(AdministratorInput::administrator).transpose()?;
    let left =
        open_membership(&context).leave(caller.actor, SourceId(id), by, input.keep_source).await;
    Ok(Json(NotesView { notes: left.map_err(problem)? }))
}

/// Returns commands for a domain administrator, for use when this cluster may not create its own
/// account.
#[utoipa::path(get, path = "/directories/commands", tag = "directories", params(CommandsQuery),
    responses((status = 200, body = Vec<CommandsView>)))]
pub(crate) async fn directory_commands(
    State(context): State<Arc<HttpContext>>,
    Params(query): Params<CommandsQuery>,
) -> Result<Json<Vec<CommandsView>>, Problem> {
    let domain = host("domain", &query.domain)?;
    let account = join::computer_account_name(&query.computer).map_err(|e| problem(e.into()))?;
    let names: Vec<String> = query.names.split(',').map(str::to_owned).collect();
    let hosts = open_membership(&context).hosts(&hosts("names", &names)?);
    let commands = join::keytab_commands(&domain, &account, &hosts, &services());
    let view = |join::KeytabCommands { title, lines }| CommandsView { title, lines };
    Ok(Json(commands.into_iter().map(view).collect()))
}

/// Checks everything on which signing in depends: controllers, clock, certificates, keys, names,
/// passwords and directory syncs.
#[utoipa::path(get, path = "/doctor", tag = "directories",
    responses((status = 200, body = Vec<FindingView>)))]
pub(crate) async fn doctor(State(context): State<Arc<HttpContext>>) -> Json<Vec<FindingView>> {
    let findings = open_membership(&context).doctor().await;
    Json(findings.into_iter().map(FindingView::from_finding).collect())
}

/// Validates host names, which become part of commands and principals.
pub(super) fn hosts(field: &str, names: &[String]) -> Result<Vec<String>, Problem> {
    validate::lines(field, names)?.iter().map(|name| host(field, name)).collect()
}

fn host(field: &str, name: &str) -> Result<String, Problem> {
    let name = validate::line(field, name)?.trim_end_matches('.').to_lowercase();
    let label = |label: &str| {
        let good = |c: char| c.is_ascii_alphanumeric() || c == '-';
        !label.is_empty() && label.len() <= 63 && label.chars().all(good)
    };
    if name.len() <= 253 && name.contains('.') && name.split('.').all(label) {
        Ok(name)
    } else {
        Err(Problem::invalid(field, format!("{name:?} is not a full host name")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_host_names_are_rejected() {
        for (name, good) in [
            ("mail.example.test", true),
            ("MAIL.Example.Test.", true),
            ("mail", false),
            ("mail.example.test;reboot", false),
            ("mail.example.test/x", false),
            ("-x.example test", false),
            ("a..b", false),
        ] {
            assert_eq!(host("names", name).is_ok(), good, "{name}");
        }
    }
}
