//! Membership in directories: joining by one form, keys, names, leaving, and the check-up of sign-on.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_auth::membership::{
    self, Finding, Member, Membership, MembershipError, Verdict, services,
};
use posthouse_directory::{DomainId, SourceId, SourceTls};
use posthouse_sources::join::{self, Administrator, JoinError, Target};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;
use zeroize::Zeroizing;

use super::sources::TlsName;
use crate::{
    Caller, Context, Input, Problem,
    problem::{At, Params},
    validate,
};

/// Longest list of certificates in bytes.
const CA: usize = 64 * 1024;

/// Where a directory is.
#[derive(Clone, Deserialize, ToSchema)]
pub(crate) struct DirectoryPlace {
    /// DNS name of the domain, such as `ad.example.test`.
    domain: String,
    /// Controllers as `host` or `host:port`; empty: found by SRV records.
    #[serde(default)]
    controllers: Vec<String>,
    /// Protection.
    #[serde(default)]
    tls: TlsName,
    /// Certificates to trust (PEM): those of authorities, or exactly those that controllers show; empty: the system's authorities.
    #[serde(default)]
    ca: String,
}

impl DirectoryPlace {
    fn target(&self) -> Result<Target, Problem> {
        let domain = validate::line("domain", &self.domain)?;
        if domain.is_empty() {
            return Err(Problem::invalid(
                "domain",
                "the name of the directory's domain is missing",
            ));
        }
        Ok(Target {
            controllers: validate::lines("controllers", &self.controllers)?,
            tls: match self.tls {
                TlsName::Ldaps => SourceTls::Ldaps,
                TlsName::StartTls => SourceTls::StartTls,
            },
            ca: validate::bounded("ca", &self.ca, CA, true)?,
            ..membership::target(&domain)
        })
    }
}

/// What was found of a directory, without signing on.
#[derive(Serialize, ToSchema)]
pub(crate) struct DirectoryLook {
    /// Controllers, in the order in which they are tried.
    controllers: Vec<String>,
    /// The one that was looked at.
    controller: String,
    /// This node's clock minus the controller's, in seconds; missing while the certificate is not trusted.
    clock_difference: Option<i64>,
    /// Whether the controller's certificate is trusted. If not, nothing is sent to it.
    trusted: bool,
    /// Why it is not.
    distrust: String,
    /// The certificate that an administrator may agree to, after comparing the fingerprint.
    certificate: Option<ShownCertificate>,
    /// What the domain trusts, a line each: people of these domains come with sources of their own. Empty while the domain is no source here.
    trusts: Vec<String>,
}

/// A certificate that a controller shows.
#[derive(Serialize, ToSchema)]
pub(crate) struct ShownCertificate {
    /// Whose it is.
    subject: String,
    /// Who signed it.
    issuer: String,
    /// SHA-256, in hexadecimal with colons.
    fingerprint: String,
    /// End of its validity, in milliseconds since 1970.
    not_after: i64,
    /// Whether it is that of an authority.
    authority: bool,
    /// The certificate, to be given as `ca`.
    pem: String,
}

/// What is needed to join. Deliberately without Debug.
#[derive(Deserialize, ToSchema)]
pub(crate) struct JoinInput {
    #[serde(flatten)]
    place: DirectoryPlace,
    #[serde(flatten)]
    by: AdministratorInput,
    /// Mail domain that accounts are mapped into; the primary one if missing.
    #[serde(default)]
    mail_domain: Option<Uuid>,
    /// NetBIOS name of the machine account.
    #[serde(default = "JoinInput::default_computer")]
    computer: String,
    /// Container, as a distinguished name or relative to the domain; empty: the domain's usual one.
    #[serde(default)]
    ou: String,
    /// Host names that clients use besides those of the nodes.
    #[serde(default)]
    names: Vec<String>,
    /// Whether an account of that name may be taken over; it gets a new password.
    #[serde(default)]
    replace: bool,
}

impl JoinInput {
    fn default_computer() -> String {
        "POSTHOUSE".to_owned()
    }
}

/// An administrator of the directory. The password is used once and not kept.
#[derive(Deserialize, ToSchema)]
pub(crate) struct AdministratorInput {
    /// `Administrator`, `user@domain` or `DOMAIN\user`.
    user: String,
    /// His password.
    #[schema(format = Password, value_type = String)]
    password: Zeroizing<String>,
}

impl AdministratorInput {
    pub(super) fn administrator(self) -> Result<Administrator, Problem> {
        let user = validate::line("user", &self.user)?;
        if user.is_empty() {
            return Err(Problem::invalid("user", "the administrator's name is missing"));
        }
        if self.password.is_empty() {
            return Err(Problem::invalid("password", "the administrator's password is missing"));
        }
        Ok(Administrator { user, password: self.password })
    }
}

/// A machine account.
#[derive(Serialize, ToSchema)]
pub(crate) struct MembershipView {
    /// The source that reads the directory with it.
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
    /// Host names that tickets are taken for.
    hosts: Vec<String>,
    /// Those of them that are not nodes.
    names: Vec<String>,
    /// Service principal names that are missing in the directory for want of rights.
    missing: Vec<String>,
    /// Version of the key.
    key_version: u32,
    /// When its password was set, in milliseconds since 1970.
    password_set: u64,
    /// Former keys that are still taken.
    former_keys: Vec<u32>,
    /// When it was joined, in milliseconds since 1970.
    joined: u64,
}

impl MembershipView {
    fn of(Member { source, machine }: Member) -> Self {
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

/// What came of joining.
#[derive(Serialize, ToSchema)]
pub(crate) struct JoinedView {
    #[serde(flatten)]
    membership: MembershipView,
    /// Whether the account is new, and not taken over.
    created: bool,
    /// The principal that signed on with a ticket, for a proof.
    proven: String,
    /// Entries of the keytab: never the keys.
    keytab: Vec<String>,
    /// What the domain trusts, a line each: people of these domains come with sources of their own.
    trusts: Vec<String>,
    /// What the administrator should know.
    warnings: Vec<String>,
}

/// How to change the machine's password.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Rotation {
    /// Refuse tickets with former keys from now on, as after a theft: clients need new ones.
    #[serde(default)]
    now: bool,
}

/// What came of changing the machine's password.
#[derive(Serialize, ToSchema)]
pub(crate) struct RotatedView {
    /// Version of the key until now.
    before: u32,
    /// Version of the key from now on.
    after: u32,
    /// Until when tickets with the former key are taken, in milliseconds since 1970.
    overlap_until: u64,
}

/// How to leave.
#[derive(Deserialize, ToSchema)]
pub(crate) struct LeaveInput {
    /// Who removes the machine account; missing: it stays in the directory.
    #[serde(default)]
    by: Option<AdministratorInput>,
    /// Keep the source, switched off, and its accounts as they are; otherwise they are disabled and stay with their mail.
    #[serde(default)]
    keep_source: bool,
}

/// Whose names to set.
#[derive(Deserialize, ToSchema)]
pub(crate) struct NamesInput {
    #[serde(flatten)]
    by: AdministratorInput,
    /// Host names that clients use besides those of the nodes; missing: as they are.
    #[serde(default)]
    names: Option<Vec<String>>,
}

/// What was not done, and what the administrator should know.
#[derive(Serialize, ToSchema)]
pub(crate) struct NotesView {
    /// One sentence or name each.
    notes: Vec<String>,
}

/// For which account commands are asked.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CommandsQuery {
    /// DNS name of the domain.
    domain: String,
    /// Name of the account.
    #[serde(default = "JoinInput::default_computer")]
    computer: String,
    /// Host names that clients use besides those of the nodes, with commas between them.
    #[serde(default)]
    names: String,
}

/// Commands for an administrator of the domain, where this cluster may not make its account itself.
#[derive(Serialize, ToSchema)]
pub(crate) struct CommandsView {
    /// Where they are run.
    title: &'static str,
    /// One a line.
    lines: Vec<String>,
}

/// One check of what sign-on rests on.
#[derive(Serialize, ToSchema)]
pub(crate) struct FindingView {
    /// What was looked at.
    check: &'static str,
    /// Of which directory; empty for the node itself.
    directory: String,
    /// `ok`, `warning` or `failed`.
    verdict: &'static str,
    /// What was found.
    detail: String,
    /// What to do; empty where all is well.
    remedy: String,
}

impl FindingView {
    fn of(finding: Finding) -> Self {
        Self {
            check: finding.check,
            directory: finding.directory,
            verdict: match finding.verdict {
                Verdict::Ok => "ok",
                Verdict::Warning => "warning",
                Verdict::Failed => "failed",
            },
            detail: finding.detail,
            remedy: finding.remedy,
        }
    }
}

pub(super) fn of(context: &Context) -> Membership {
    Membership::new(context.auth.clone(), context.directory.clone())
}

pub(super) fn problem(error: MembershipError) -> Problem {
    let (status, code, field) = kind(&error);
    let problem = Problem::new(status, code, error.to_string()).remedy(error.remedy());
    match field {
        Some(field) => problem.field(field),
        None => problem,
    }
}

fn kind(error: &MembershipError) -> (StatusCode, &'static str, Option<&'static str>) {
    match error {
        MembershipError::Directory(cause) => directory_problem(cause),
        MembershipError::NotProven(_) => (StatusCode::BAD_GATEWAY, "not_proven", None),
        MembershipError::NotWritten(_) => (StatusCode::SERVICE_UNAVAILABLE, "not_written", None),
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
        MembershipError::HalfTaken { error, .. } => kind(error),
    }
}

fn directory_problem(error: &JoinError) -> (StatusCode, &'static str, Option<&'static str>) {
    const WRONG: StatusCode = StatusCode::UNPROCESSABLE_ENTITY;
    let (status, code) = match error {
        JoinError::Source(_) => (StatusCode::BAD_GATEWAY, "not_reached"),
        JoinError::WrongPassword(_) => (WRONG, "wrong_password"),
        JoinError::AccountRefused { .. } => (WRONG, "account_refused"),
        JoinError::Clock { .. } => (StatusCode::CONFLICT, "clock"),
        JoinError::BadName(_) => (WRONG, "bad_name"),
        JoinError::NoSuchContainer(_) => (WRONG, "no_container"),
        JoinError::AccountExists { .. } => (StatusCode::CONFLICT, "account_exists"),
        JoinError::NotComputer { .. } => (WRONG, "no_computer"),
        JoinError::DuplicateNames(_) => (StatusCode::CONFLICT, "duplicate_names"),
        JoinError::NoRight { .. } | JoinError::Quota(_) => (StatusCode::CONFLICT, "no_right"),
        JoinError::AccountGone(_) => (StatusCode::CONFLICT, "account_gone"),
        JoinError::KeysExist(_) => (StatusCode::CONFLICT, "keys_exist"),
        JoinError::NoServices(_) => (StatusCode::CONFLICT, "no_names"),
        JoinError::NoKeys(_) => (StatusCode::BAD_GATEWAY, "no_keys"),
        JoinError::Refused { .. } => (StatusCode::BAD_GATEWAY, "refused"),
    };
    (status, code, error.field())
}

/// Lists the machine accounts of this cluster.
#[utoipa::path(get, path = "/directories", tag = "directories",
    responses((status = 200, body = Vec<MembershipView>)))]
pub(crate) async fn list_directories(
    State(context): State<Arc<Context>>,
) -> Json<Vec<MembershipView>> {
    Json(of(&context).members().into_iter().map(MembershipView::of).collect())
}

/// Finds a directory and looks at controllers, clock and certificate. No password is sent.
#[utoipa::path(post, path = "/directories/look", tag = "directories", request_body = DirectoryPlace,
    responses((status = 200, body = DirectoryLook)))]
pub(crate) async fn look_at_directory(
    State(context): State<Arc<Context>>,
    Input(place): Input<DirectoryPlace>,
) -> Result<Json<DirectoryLook>, Problem> {
    let now = context.env.clock.now();
    let target = place.target()?;
    let look = join::look(&target, now).await.map_err(|e| problem(e.into()))?;
    let trusts = of(&context).trusts(&target.domain).await;
    Ok(Json(DirectoryLook {
        controllers: look.controllers,
        controller: look.controller,
        clock_difference: look.skew,
        trusted: look.trusted,
        distrust: look.distrust,
        certificate: look.certificate.map(|shown| ShownCertificate {
            subject: shown.subject,
            issuer: shown.issuer,
            fingerprint: shown.fingerprint,
            not_after: shown.not_after.saturating_mul(1_000),
            authority: shown.authority,
            pem: shown.pem,
        }),
        trusts,
    }))
}

/// Joins a directory: machine account, names, keys, a test sign-on, and a source that reads with the account.
#[utoipa::path(post, path = "/directories", tag = "directories", request_body = JoinInput,
    responses((status = 201, body = JoinedView)))]
pub(crate) async fn join_directory(
    State(context): State<Arc<Context>>,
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
    let report = of(&context).join(caller.actor, request).await.map_err(problem)?;
    let member = Member { source: report.source, machine: report.machine };
    Ok((
        StatusCode::CREATED,
        Json(JoinedView {
            membership: MembershipView::of(member),
            created: report.created,
            proven: report.proven,
            keytab: report.keytab,
            trusts: report.trusts,
            warnings: report.warnings,
        }),
    ))
}

/// Gives the machine account a new password; tickets with the former key are taken for some time.
#[utoipa::path(post, path = "/directories/{id}/rotate", tag = "directories", params(("id" = Uuid, Path), Rotation),
    responses((status = 200, body = RotatedView)))]
pub(crate) async fn rotate_directory_key(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Params(how): Params<Rotation>,
) -> Result<Json<RotatedView>, Problem> {
    let rotated = of(&context).rotate(caller.actor, SourceId(id), how.now).await;
    let report = rotated.map_err(problem)?;
    Ok(Json(RotatedView {
        before: report.before,
        after: report.after,
        overlap_until: report.overlap_until,
    }))
}

/// Sets the service principal names of all hosts with an administrator's rights; returns those that are still missing.
#[utoipa::path(post, path = "/directories/{id}/names", tag = "directories", params(("id" = Uuid, Path)),
    request_body = NamesInput, responses((status = 200, body = NotesView)))]
pub(crate) async fn set_directory_names(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<NamesInput>,
) -> Result<Json<NotesView>, Problem> {
    let names = input.names.as_deref().map(|names| hosts("names", names)).transpose()?;
    let administrator = input.by.administrator()?;
    let membership = of(&context);
    let set = membership.set_names(caller.actor, SourceId(id), &administrator, names).await;
    Ok(Json(NotesView { notes: set.map_err(problem)? }))
}

/// Leaves a directory.
#[utoipa::path(post, path = "/directories/{id}/leave", tag = "directories", params(("id" = Uuid, Path)),
    request_body = LeaveInput, responses((status = 200, body = NotesView)))]
pub(crate) async fn leave_directory(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<LeaveInput>,
) -> Result<Json<NotesView>, Problem> {
    let by = input.by.map(AdministratorInput::administrator).transpose()?;
    let left = of(&context).leave(caller.actor, SourceId(id), by, input.keep_source).await;
    Ok(Json(NotesView { notes: left.map_err(problem)? }))
}

/// Commands for an administrator of the domain, where this cluster may not make its account itself.
#[utoipa::path(get, path = "/directories/commands", tag = "directories", params(CommandsQuery),
    responses((status = 200, body = Vec<CommandsView>)))]
pub(crate) async fn directory_commands(
    State(context): State<Arc<Context>>,
    Params(query): Params<CommandsQuery>,
) -> Result<Json<Vec<CommandsView>>, Problem> {
    let domain = host("domain", &query.domain)?;
    let account = join::account_of(&query.computer).map_err(|e| problem(e.into()))?;
    let names: Vec<String> = query.names.split(',').map(str::to_owned).collect();
    let hosts = of(&context).hosts(&hosts("names", &names)?);
    let commands = join::commands(&domain, &account, &hosts, &services());
    let view = |join::Commands { title, lines }| CommandsView { title, lines };
    Ok(Json(commands.into_iter().map(view).collect()))
}

/// Looks at everything that sign-on rests on: controllers, clock, certificates, keys, names, passwords, readings.
#[utoipa::path(get, path = "/doctor", tag = "directories",
    responses((status = 200, body = Vec<FindingView>)))]
pub(crate) async fn doctor(State(context): State<Arc<Context>>) -> Json<Vec<FindingView>> {
    let findings = of(&context).doctor().await;
    Json(findings.into_iter().map(FindingView::of).collect())
}

/// Host names, each once checked: they become parts of commands and of principals.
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
    fn what_is_no_host_name_gets_into_no_command() {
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
