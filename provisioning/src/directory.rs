//! The setup step that joins an external directory. All possible checks run before the domain is
//! created. The machine account is created afterwards, because its password is stored in the
//! replicated directory.

use posthouse_api_types::SourcePreview;
use posthouse_auth::membership::{JoinReport, JoinRequest, Membership, services};
use posthouse_directory::{Actor, DomainId, SourceSpec, SourceTls, name, new_id};
use posthouse_sources::join::{
    self, AccountSpec, CertificateInfo, DirectoryCredentials, DomainProbe, JoinError, JoinScope,
    JoinTarget, Preflight,
};
use posthouse_sources::{NewDomain, SourceError, SourceOptions, preview};
use zeroize::Zeroizing;

use crate::{
    Answers, DirectoryAnswers, DirectoryJoinAnswers, DirectoryTls, InvalidAnswer, NodeState,
    Password, apply::source_spec_without_secret,
};

/// Builds the connection parameters of the directory.
fn target(answers: &DirectoryAnswers) -> JoinTarget {
    JoinTarget {
        domain: answers.domain.to_ascii_lowercase(),
        controllers: answers.controllers.clone(),
        tls: answers.tls.into(),
        ca: answers.ca.clone(),
    }
}

fn administrator(credentials: &DirectoryJoinAnswers) -> DirectoryCredentials {
    let password = Zeroizing::new(credentials.password.expose().to_owned());
    DirectoryCredentials { user: credentials.user.clone(), password }
}

/// The reason why a directory cannot be joined with the given answers. Nothing was created locally
/// or in the directory.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}. {remedy}")]
pub struct DirectoryJoinError {
    pub message: String,
    /// The corrective action.
    pub remedy: String,
    /// The path of the answer at fault, such as `directory.join.password`, or empty if there is
    /// none.
    pub field: String,
    /// The controller's certificate, if the problem is that it is untrusted. An administrator can
    /// accept it after comparing its fingerprint.
    pub certificate: Option<Box<CertificateInfo>>,
}

impl From<JoinError> for DirectoryJoinError {
    fn from(error: JoinError) -> Self {
        let field = error.field().map(|name| match error {
            JoinError::Scope(_) => format!("directory.{name}"),
            _ => format!("directory.join.{name}"),
        });
        Self {
            message: error.to_string(),
            remedy: error.remedy(),
            field: field.unwrap_or_default(),
            certificate: None,
        }
    }
}

impl From<SourceError> for DirectoryJoinError {
    fn from(error: SourceError) -> Self {
        let (message, remedy) = (error.to_string(), error.remedy().to_owned());
        Self { message, remedy, field: String::new(), certificate: None }
    }
}

/// Checks that the directory in the answers has a trusted certificate and, if a join is requested,
/// that it can be joined.
async fn check_directory(answers: &Answers) -> Result<Option<PreparedJoin>, DirectoryJoinError> {
    let mut problems = answers.problems().into_iter();
    let invalid = problems.find(|problem| problem.field.starts_with("directory"));
    if let Some(InvalidAnswer { field, message }) = invalid {
        let remedy = "Correct the value.".to_owned();
        return Err(DirectoryJoinError { message, remedy, field, certificate: None });
    }
    match &answers.directory {
        Some(directory) if !directory.creates_machine_account() => {
            trusted_target(directory, "").await.map(|_| None)
        }
        _ => prepare_join(answers).await,
    }
}

/// What the directory in the answers would provide.
pub struct DirectoryPreview {
    /// Whether the connection would use Kerberos sealing instead of TLS.
    pub is_sealed: bool,
    /// The accounts that would be synchronised, or why they cannot be shown. That does not prevent
    /// the setup: a large domain may merely take too long to read.
    pub accounts: Result<SourcePreview, SourceError>,
}

/// Checks the directory in the answers and reads its accounts. It creates nothing, and never sends a
/// password to an untrusted server. Returns `None` if the answers have no directory.
///
/// # Errors
/// Returns the first problem found.
pub async fn preview_directory(
    answers: &Answers,
) -> Result<Option<DirectoryPreview>, DirectoryJoinError> {
    let Some(directory) = &answers.directory else { return Ok(None) };
    let (is_sealed, accounts) = match check_directory(answers).await? {
        Some(join) => {
            let accounts = read_accounts(answers, &join.checked.source, &join.credentials.password);
            (join.target.tls == SourceTls::Kerberos, accounts.await)
        }
        None => match preview_as_bind_account(answers, directory).await {
            Err(error) if !matches!(error, SourceError::Interrupted { .. }) => {
                return Err(error.into());
            }
            accounts => (directory.tls == DirectoryTls::Kerberos, accounts),
        },
    };
    Ok(Some(DirectoryPreview { is_sealed, accounts }))
}

/// Reads the accounts of a directory that is not joined with a machine account.
pub(crate) async fn preview_as_bind_account(
    answers: &Answers,
    directory: &DirectoryAnswers,
) -> Result<SourcePreview, SourceError> {
    let spec = source_spec_without_secret(directory, DomainId(new_id()));
    read_accounts(answers, &spec, &directory.bind_password).await
}

async fn read_accounts(
    answers: &Answers,
    spec: &SourceSpec,
    password: &Password,
) -> Result<SourcePreview, SourceError> {
    let users = answers.users.iter().chain([&answers.administrator]).map(|user| &user.name);
    let groups = answers.groups.iter().map(|group| &group.name);
    let names = users.chain(groups).chain(answers.aliases.iter().map(|alias| &alias.name));
    let local_names = names.filter_map(|name| name::local(name)).collect();
    let domain = NewDomain { name: answers.domain.to_ascii_lowercase(), local_names };
    preview(spec, &SourceOptions::default(), domain, password.expose()).await.map(Into::into)
}

/// Returns the connection parameters of the directory. If no trusted CA issued its certificate, the
/// certificate that matches `fingerprint` is pinned.
async fn trusted_target(
    directory: &DirectoryAnswers,
    fingerprint: &str,
) -> Result<JoinTarget, DirectoryJoinError> {
    let mut target = target(directory);
    let expects_certificate = !(directory.ca.trim().is_empty() && fingerprint.is_empty());
    if directory.tls == DirectoryTls::Auto
        && directory.creates_machine_account()
        && !expects_certificate
    {
        target.tls = join::select_protection(&target).await;
    }
    let now = posthouse_cluster::Environment::real().clock.now();
    let probe = join::probe_domain(&target, now).await?;
    if !probe.trusted {
        target.ca = pinned_certificate(&probe, fingerprint)?;
    }
    Ok(target)
}

/// A directory join that has passed its preflight checks.
pub(crate) struct PreparedJoin {
    target: JoinTarget,
    credentials: DirectoryJoinAnswers,
    checked: Preflight,
}

/// Checks that the directory in the answers can be joined, without creating anything. Returns
/// `None` if no machine account is to be created.
pub(crate) async fn prepare_join(
    answers: &Answers,
) -> Result<Option<PreparedJoin>, DirectoryJoinError> {
    let Some(directory) = &answers.directory else { return Ok(None) };
    let Some(credentials) = directory.join.as_ref().filter(|_| directory.creates_machine_account())
    else {
        return Ok(None);
    };
    let target = trusted_target(directory, &credentials.trust).await?;
    let now = posthouse_cluster::Environment::real().clock.now();
    let hosts =
        credentials.names.iter().chain([&answers.host]).map(|host| host.to_ascii_lowercase());
    let wanted = AccountSpec {
        account: join::computer_account_name(computer_name(credentials))?,
        ou: credentials.ou.clone(),
        hosts: hosts.collect(),
        services: services(),
        replace: credentials.replace,
    };
    let scope =
        JoinScope { base: directory.base.clone(), user_filter: directory.user_filter.clone() };
    let checked =
        join::preflight(&target, &administrator(credentials), &wanted, &scope, now).await?;
    Ok(Some(PreparedJoin { target, credentials: credentials.clone(), checked }))
}

/// Returns the controller's certificate in PEM format if it matches the fingerprint from the
/// answers.
fn pinned_certificate(
    probe: &DomainProbe,
    fingerprint: &str,
) -> Result<String, DirectoryJoinError> {
    let normalise = |text: &str| -> String {
        text.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_lowercase()
    };
    let error = |remedy: String, certificate| DirectoryJoinError {
        message: probe.certificate_error.clone(),
        remedy,
        field: String::new(),
        certificate,
    };
    let Some(presented) = &probe.certificate else {
        return Err(error("Check the domain controller's certificate.".to_owned(), None));
    };
    if !fingerprint.is_empty() && normalise(fingerprint) == normalise(&presented.fingerprint) {
        return Ok(presented.pem.clone());
    }
    let remedy = format!(
        "The domain controller {} presents the certificate {} with the fingerprint {}. Verify the \
         fingerprint on the domain controller, then accept it with trust = '…' in \
         [directory.join].",
        probe.controller, presented.subject, presented.fingerprint
    );
    Err(error(remedy, Some(Box::new(presented.clone()))))
}

fn computer_name(credentials: &DirectoryJoinAnswers) -> &str {
    let name = credentials.computer.trim();
    if name.is_empty() { "POSTHOUSE" } else { name }
}

/// Joins the directory after the domain has been created. The error text tells the administrator
/// how to join later.
pub(crate) async fn join(parts: &NodeState, prepared: PreparedJoin) -> Result<JoinReport, String> {
    let PreparedJoin { target, credentials, checked } = prepared;
    let request = JoinRequest {
        target,
        administrator: administrator(&credentials),
        mail_domain: None,
        computer: computer_name(&credentials).to_owned(),
        ou: credentials.ou.clone(),
        names: credentials.names.clone(),
        replace: credentials.replace,
        base: Some(checked.scope.base),
        user_filter: Some(checked.scope.user_filter),
    };
    let membership = Membership::new(parts.auth.clone(), parts.directory.clone());
    let joined = membership.join(Actor::System("setup".to_owned()), request).await;
    let hint = "Then join under Authentication › Active Directory join, or run `posthouse \
         directory join`.";
    joined.map_err(|e| format!("{} {hint}", e.explain()))
}

/// Creates service keys in the directory that was just added, using its administrator's
/// credentials. The error text tells the administrator how to do this later.
pub(crate) async fn create_service_keys(
    parts: &NodeState,
    credentials: &DirectoryJoinAnswers,
) -> Result<(), String> {
    let sources = parts.directory.sources();
    let source = sources.first().ok_or("no directory is connected")?;
    let membership = Membership::new(parts.auth.clone(), parts.directory.clone());
    let (actor, names) = (Actor::System("setup".to_owned()), credentials.names.clone());
    let result = membership
        .create_service_keys(
            actor,
            source.id,
            administrator(credentials),
            names,
            credentials.replace,
        )
        .await;
    let hint =
        format!("Then run: posthouse directory keys '{}' --user {}", source.name, credentials.user);
    result.map(drop).map_err(|error| format!("{} {hint}", error.explain()))
}
