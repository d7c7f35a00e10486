//! The setup step that joins an external directory. All possible checks run before the domain is
//! created. The machine account is created afterwards, because its password is stored in the
//! replicated directory.

use posthouse_auth::membership::{JoinReport, JoinRequest, Membership, services};
use posthouse_directory::{Actor, SourceTls};
use posthouse_sources::join::{self, Administrator, JoinError, Look, Shown, Target, Wanted};
use zeroize::Zeroizing;

use crate::{Answers, DirectoryAnswers, DirectoryJoinAnswers, Parts, Problem, Tls};

/// Builds the connection parameters of the directory.
fn target(answers: &DirectoryAnswers) -> Target {
    Target {
        domain: answers.domain.to_ascii_lowercase(),
        controllers: answers.controllers.clone(),
        tls: match answers.tls {
            Tls::Ldaps => SourceTls::Ldaps,
            Tls::StartTls => SourceTls::StartTls,
        },
        ca: answers.ca.clone(),
    }
}

fn administrator(by: &DirectoryJoinAnswers) -> Administrator {
    let password = Zeroizing::new(by.password.expose().to_owned());
    Administrator { user: by.user.clone(), password }
}

/// The reason why a directory cannot be joined with the given answers. Nothing was created locally
/// or in the directory.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}. {remedy}")]
pub struct Obstacle {
    pub message: String,
    /// The corrective action.
    pub remedy: String,
    /// The path of the answer at fault, such as `directory.join.password`, or empty if there is
    /// none.
    pub field: String,
    /// The controller's certificate, if the problem is that it is untrusted. An administrator can
    /// accept it after comparing its fingerprint.
    pub certificate: Option<Box<Shown>>,
}

impl From<JoinError> for Obstacle {
    fn from(error: JoinError) -> Self {
        let field = error.field().map(|name| format!("directory.join.{name}"));
        Self {
            message: error.to_string(),
            remedy: error.remedy(),
            field: field.unwrap_or_default(),
            certificate: None,
        }
    }
}

/// Checks that the directory in the answers has a trusted certificate and, if a join is requested,
/// that it can be joined. It creates nothing.
///
/// # Errors
/// Returns the first problem found.
pub async fn look_at_directory(answers: &Answers) -> Result<(), Obstacle> {
    let mut problems = answers.problems().into_iter();
    let wrong = problems.find(|problem| problem.field.starts_with("directory"));
    if let Some(Problem { field, message }) = wrong {
        let remedy = "Correct the answer.".to_owned();
        return Err(Obstacle { message, remedy, field, certificate: None });
    }
    match &answers.directory {
        Some(directory) if !directory.gives_account() => trusted(directory, "").await.map(drop),
        _ => check(answers).await.map(drop),
    }
}

/// Returns the connection parameters of the directory. If no trusted CA issued its certificate, the
/// certificate that matches `fingerprint` is pinned.
async fn trusted(directory: &DirectoryAnswers, fingerprint: &str) -> Result<Target, Obstacle> {
    let mut target = target(directory);
    let now = posthouse_cluster::Environment::real().clock.now();
    let look = join::look(&target, now).await?;
    if !look.trusted {
        target.ca = agreed(&look, fingerprint)?;
    }
    Ok(target)
}

/// A directory join that has passed its preflight checks.
pub(crate) struct Ready {
    target: Target,
    by: DirectoryJoinAnswers,
}

/// Checks that the directory in the answers can be joined, without creating anything. Returns
/// `None` if no machine account is to be created.
pub(crate) async fn check(answers: &Answers) -> Result<Option<Ready>, Obstacle> {
    let Some(directory) = &answers.directory else { return Ok(None) };
    let Some(by) = directory.join.as_ref().filter(|_| directory.gives_account()) else {
        return Ok(None);
    };
    let target = trusted(directory, &by.trust).await?;
    let now = posthouse_cluster::Environment::real().clock.now();
    let hosts = by.names.iter().chain([&answers.host]).map(|host| host.to_ascii_lowercase());
    let wanted = Wanted {
        account: join::account_of(computer(by))?,
        ou: by.ou.clone(),
        hosts: hosts.collect(),
        services: services(),
        replace: by.replace,
    };
    join::preflight(&target, &administrator(by), &wanted, now).await?;
    Ok(Some(Ready { target, by: by.clone() }))
}

/// Returns the controller's certificate in PEM format if it matches the fingerprint from the
/// answers.
fn agreed(look: &Look, fingerprint: &str) -> Result<String, Obstacle> {
    let plain = |text: &str| -> String {
        text.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_lowercase()
    };
    let obstacle = |remedy: String, certificate| Obstacle {
        message: look.distrust.clone(),
        remedy,
        field: String::new(),
        certificate,
    };
    let Some(shown) = &look.certificate else {
        return Err(obstacle("Look at the controller's certificate.".to_owned(), None));
    };
    if !fingerprint.is_empty() && plain(fingerprint) == plain(&shown.fingerprint) {
        return Ok(shown.pem.clone());
    }
    let remedy = format!(
        "The controller {} shows the certificate {} with the fingerprint {}: compare it there, and agree by trust = '…' in [directory.join].",
        look.controller, shown.subject, shown.fingerprint
    );
    Err(obstacle(remedy, Some(Box::new(shown.clone()))))
}

fn computer(by: &DirectoryJoinAnswers) -> &str {
    let name = by.computer.trim();
    if name.is_empty() { "POSTHOUSE" } else { name }
}

/// Joins the directory after the domain has been created. The error text tells the administrator
/// how to join later.
pub(crate) async fn join(parts: &Parts, ready: Ready) -> Result<JoinReport, String> {
    let Ready { target, by } = ready;
    let request = JoinRequest {
        target,
        administrator: administrator(&by),
        mail_domain: None,
        computer: computer(&by).to_owned(),
        ou: by.ou.clone(),
        names: by.names.clone(),
        replace: by.replace,
    };
    let membership = Membership::new(parts.auth.clone(), parts.directory.clone());
    let joined = membership.join(Actor::System("set-up".to_owned()), request).await;
    let later = "Then join it on the page Membership, or by `posthouse directory join`.";
    joined.map_err(|e| format!("{} {later}", e.explain()))
}

/// Creates service keys in the directory that was just added, using its administrator's
/// credentials. The error text tells the administrator how to do this later.
pub(crate) async fn make_keys(parts: &Parts, by: &DirectoryJoinAnswers) -> Result<(), String> {
    let sources = parts.directory.sources();
    let source = sources.first().ok_or("there is no directory")?;
    let membership = Membership::new(parts.auth.clone(), parts.directory.clone());
    let (actor, names) = (Actor::System("set-up".to_owned()), by.names.clone());
    let made = membership.make_keys(actor, source.id, administrator(by), names, by.replace).await;
    let later = format!("Then: posthouse directory keys '{}' --user {}", source.name, by.user);
    made.map(drop).map_err(|error| format!("{} {later}", error.explain()))
}
