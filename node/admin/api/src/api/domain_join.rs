//! Domain membership: joining in one step, key rotation, service principal names, leaving, and the
//! authentication doctor.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    AdministratorInput, ControllerCertificate, DirectoryLocation, DirectoryProbeView,
    DomainAdminCommands, DomainJoinResult, DomainLeaveInput, DomainMembershipNotes, FindingView,
    JoinInput, MembershipView, PasswordRotationResult, ServicePrincipalNamesInput, SourcePreview,
};
use posthouse_auth::membership::{
    CheckStatus, DoctorFinding, JoinRequest, MachineAccount, Membership, MembershipError, services,
};
use posthouse_directory::{DomainId, SourceId, SourceKind};
use posthouse_sources::{
    SourceOptions,
    join::{self, DirectoryCredentials, JoinError, JoinTarget},
};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::sources::{endpoint, sync_error};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
    validate,
};

/// The maximum size of a list of PEM certificates.
const MAX_CA_BYTES: usize = 64 * 1024;

async fn join_target(
    context: &HttpContext,
    location: &DirectoryLocation,
) -> Result<JoinTarget, Problem> {
    let domain = validate::line("domain", &location.domain)?;
    if domain.is_empty() {
        return Err(Problem::invalid("domain", "the Active Directory domain name is required"));
    }
    let controllers = validate::lines("controllers", &location.controllers)?;
    let tls = location.tls.map(|name| endpoint::protection(SourceKind::ActiveDirectory, name));
    let ca = validate::bounded("ca", &location.ca, MAX_CA_BYTES, true)?;
    Ok(open_membership(context).join_target(&domain, controllers, tls.transpose()?, ca).await)
}

async fn join_request(context: &HttpContext, input: JoinInput) -> Result<JoinRequest, Problem> {
    let text = |field, value: Option<String>| value.map(|v| validate::text(field, &v)).transpose();
    Ok(JoinRequest {
        administrator: credentials(input.by)?,
        mail_domain: input.mail_domain.map(DomainId),
        computer: validate::line("computer", &input.computer)?,
        ou: validate::line("ou", &input.ou)?,
        names: hosts("names", &input.names)?,
        replace: input.replace,
        base: text("base", input.base)?,
        user_filter: text("user_filter", input.user_filter)?,
        target: join_target(context, &input.place).await?,
    })
}

pub(super) fn credentials(input: AdministratorInput) -> Result<DirectoryCredentials, Problem> {
    let user = validate::line("user", &input.user)?;
    if user.is_empty() {
        return Err(Problem::invalid("user", "the administrator's user name is required"));
    }
    if input.password.is_empty() {
        return Err(Problem::invalid("password", "the administrator's password is required"));
    }
    Ok(DirectoryCredentials { user, password: input.password })
}

fn membership_view(MachineAccount { source, machine }: MachineAccount) -> MembershipView {
    MembershipView {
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

/// Options for changing the machine account's password.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct RotationParams {
    /// Rejects Kerberos tickets that were issued for previous keys immediately, for example after a
    /// compromise. Clients then need new tickets.
    #[serde(default)]
    now: bool,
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

fn finding_view(finding: DoctorFinding) -> FindingView {
    FindingView {
        check: finding.check.to_owned(),
        directory: finding.directory,
        verdict: match finding.verdict {
            CheckStatus::Ok => "ok",
            CheckStatus::Warning => "warning",
            CheckStatus::Failed => "failed",
        }
        .to_owned(),
        detail: finding.detail,
        remedy: finding.remedy,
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
        JoinError::Scope(_) => (UNPROCESSABLE, "invalid"),
        JoinError::AccountLeftBehind { .. } => (StatusCode::BAD_GATEWAY, "account_left_behind"),
        JoinError::Refused { .. } => (StatusCode::BAD_GATEWAY, "refused"),
    };
    (status, code, error.field())
}

/// Lists the machine accounts of this cluster.
#[operation(GET "/directories", Read, tag = "directories")]
async fn list_directories(State(context): State<Arc<HttpContext>>) -> Json<Vec<MembershipView>> {
    Json(open_membership(&context).machine_accounts().into_iter().map(membership_view).collect())
}

/// Discovers a directory and checks its controllers, clock and certificate. No password is sent.
#[operation(POST "/directories/discover", Full, without_quorum, operation_id = "discover_directory",
    tag = "directories")]
async fn probe_directory(
    State(context): State<Arc<HttpContext>>,
    Input(location): Input<DirectoryLocation>,
) -> Result<Json<DirectoryProbeView>, Problem> {
    let now = context.env.clock.now();
    let target = join_target(&context, &location).await?;
    let probe = join::probe_domain(&target, now).await.map_err(|e| problem(e.into()))?;
    let trusts = open_membership(&context).trusts(&target.domain).await;
    Ok(Json(DirectoryProbeView {
        controllers: probe.controllers,
        controller: probe.controller,
        tls: endpoint::tls_name(target.tls),
        clock_difference: probe.skew,
        trusted: probe.trusted,
        distrust: probe.certificate_error,
        certificate: probe.certificate.map(|shown| ControllerCertificate {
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

/// Checks that a directory can be joined, and reports which accounts would be synchronised. This
/// operation changes nothing.
#[operation(POST "/directories/preview", Full, without_quorum, tag = "directories")]
async fn preview_directory_join(
    State(context): State<Arc<HttpContext>>,
    Input(input): Input<JoinInput>,
) -> Result<Json<SourcePreview>, Problem> {
    let request = join_request(&context, input).await?;
    let source = open_membership(&context).preflight(&request).await.map_err(problem)?.source;
    let options = SourceOptions::load(&context.directory, source.id).unwrap_or_default();
    let password = request.administrator.password.to_string();
    context.sources.preview(source, options, password).await.map(Json).map_err(sync_error)
}

/// Joins a directory. This creates the machine account, its service principal names and its keys,
/// tests a sign-in, and adds a source that uses the account.
#[operation(POST "/directories", Full, tag = "directories",
    responses((status = 201, body = DomainJoinResult)))]
async fn join_directory(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<JoinInput>,
) -> Result<(StatusCode, Json<DomainJoinResult>), Problem> {
    let request = join_request(&context, input).await?;
    let report = open_membership(&context).join(caller.actor, request).await.map_err(problem)?;
    let member = MachineAccount { source: report.source, machine: report.machine };
    Ok((
        StatusCode::CREATED,
        Json(DomainJoinResult {
            membership: membership_view(member),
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
#[operation(POST "/directories/{id}/rotate", Full, tag = "directories")]
async fn rotate_directory_key(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(params): Params<RotationParams>,
) -> Result<Json<PasswordRotationResult>, Problem> {
    let rotated = open_membership(&context).rotate(caller.actor, SourceId(id), params.now).await;
    let report = rotated.map_err(problem)?;
    Ok(Json(PasswordRotationResult {
        before: report.before,
        after: report.after,
        overlap_until: report.overlap_until,
    }))
}

/// Registers the service principal names (SPNs) of all hosts in the directory.
///
/// The request needs the credentials of a directory administrator. The response lists the SPNs that
/// are still missing.
#[operation(POST "/directories/{id}/names", Full, tag = "directories")]
async fn set_directory_names(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<ServicePrincipalNamesInput>,
) -> Result<Json<DomainMembershipNotes>, Problem> {
    let names = input.names.as_deref().map(|names| hosts("names", names)).transpose()?;
    let administrator = credentials(input.by)?;
    let membership = open_membership(&context);
    let set = membership.set_names(caller.actor, SourceId(id), &administrator, names).await;
    Ok(Json(DomainMembershipNotes { notes: set.map_err(problem)? }))
}

/// Leaves a directory.
#[operation(POST "/directories/{id}/leave", Full, tag = "directories")]
async fn leave_directory(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<DomainLeaveInput>,
) -> Result<Json<DomainMembershipNotes>, Problem> {
    let by = input.by.map(credentials).transpose()?;
    let left =
        open_membership(&context).leave(caller.actor, SourceId(id), by, input.keep_source).await;
    Ok(Json(DomainMembershipNotes { notes: left.map_err(problem)? }))
}

/// Returns commands for a domain administrator, for use when this cluster may not create its own
/// account.
#[operation(GET "/directories/commands", Read, tag = "directories")]
async fn directory_commands(
    State(context): State<Arc<HttpContext>>,
    Params(query): Params<CommandsQuery>,
) -> Result<Json<Vec<DomainAdminCommands>>, Problem> {
    let domain = host("domain", &query.domain)?;
    let account = join::computer_account_name(&query.computer).map_err(|e| problem(e.into()))?;
    let names: Vec<String> = query.names.split(',').map(str::to_owned).collect();
    let hosts = open_membership(&context).hosts(&hosts("names", &names)?);
    let commands = join::keytab_commands(&domain, &account, &hosts, &services());
    let view = |join::KeytabCommands { title, lines }| DomainAdminCommands {
        title: title.to_owned(),
        lines,
    };
    Ok(Json(commands.into_iter().map(view).collect()))
}

/// Checks everything on which signing in depends: controllers, clock, certificates, keys, names,
/// passwords and directory syncs.
#[operation(GET "/doctor", Read, tag = "directories")]
async fn doctor(State(context): State<Arc<HttpContext>>) -> Json<Vec<FindingView>> {
    let findings = open_membership(&context).doctor().await;
    Json(findings.into_iter().map(finding_view).collect())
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
        Err(Problem::invalid(field, format!("{name:?} is not a fully qualified host name")))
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
