//! The setup prompts for an Active Directory.

use posthouse_sources::join::CertificateInfo;

use super::{Console, DirectoryProbe, SetupAbortedError, confirm, prompt_with_default, split_list};
use crate::{Answers, DirectoryAnswers, DirectoryJoinAnswers, Password};

/// The message that is shown if the administrator skips the directory.
const JOIN_LATER_HINT: &str =
    "To join later, use Authentication › Active Directory join or `posthouse directory join`.";

/// Asks whether to use a directory, and prompts for its details until they work or the
/// administrator skips it.
pub(super) fn prompt_directory(
    console: &mut dyn Console,
    answers: &Answers,
    probe: DirectoryProbe<'_>,
) -> Result<Option<DirectoryAnswers>, SetupAbortedError> {
    if !confirm(console, "Synchronise accounts from Active Directory?", false)? {
        return Ok(None);
    }
    let (mut domain, mut controllers) = (String::new(), String::new());
    loop {
        domain = prompt_with_default(
            console,
            "Active Directory domain, such as ad.example.test",
            &domain,
        )?;
        let text = "Domain controllers, separated by commas (empty: discover in DNS)";
        controllers = prompt_with_default(console, text, &controllers)?;
        let mut directory = DirectoryAnswers {
            domain: domain.clone(),
            controllers: split_list(&controllers),
            ..DirectoryAnswers::default()
        };
        prompt_credentials(console, &mut directory)?;
        prompt_scope(console, &mut directory)?;
        let answers = Answers { directory: Some(directory), ..answers.clone() };
        if let Some(ready) = probe_interactively(console, answers, probe)? {
            return Ok(Some(ready));
        }
        if !confirm(console, "Try again?", true)? {
            console.print_line(JOIN_LATER_HINT)?;
            return Ok(None);
        }
    }
}

/// Prompts for the credentials with which the directory is joined or only read.
fn prompt_credentials(
    console: &mut dyn Console,
    directory: &mut DirectoryAnswers,
) -> Result<(), SetupAbortedError> {
    console.print_line(
        "Joining creates a machine account for this cluster, so users can sign in with Kerberos.",
    )?;
    let joins = confirm(console, "Join the Active Directory domain?", true)?;
    let (who, suggestion) = match joins {
        true => ("Active Directory administrator (used only once)", "Administrator"),
        false => ("Account with read access to the directory", ""),
    };
    let name = prompt_with_default(console, who, suggestion)?;
    let secret =
        console.prompt_secret("Password of this account:")?.ok_or(SetupAbortedError::EndOfInput)?;
    let password = Password::new(secret);
    if joins {
        let join = DirectoryJoinAnswers { user: name, password, ..DirectoryJoinAnswers::default() };
        directory.join = Some(join);
    } else {
        (directory.bind_name, directory.bind_password) = (name, password);
    }
    Ok(())
}

/// Prompts for the part of the directory whose users get a mailbox.
fn prompt_scope(
    console: &mut dyn Console,
    directory: &mut DirectoryAnswers,
) -> Result<(), SetupAbortedError> {
    let text = "Search base, such as OU=Staff,DC=ad,DC=example,DC=test (empty: the whole domain)";
    directory.base = prompt_with_default(console, text, "")?;
    let text = "LDAP filter for users, such as (mail=*) (empty: all users)";
    directory.user_filter = prompt_with_default(console, text, "")?;
    Ok(())
}

/// Probes the directory, and asks the administrator to accept an untrusted certificate, the takeover
/// of an existing account, and the preview. Returns `None` if these answers are not to be used.
fn probe_interactively(
    console: &mut dyn Console,
    mut answers: Answers,
    probe: DirectoryProbe<'_>,
) -> Result<Option<DirectoryAnswers>, SetupAbortedError> {
    loop {
        console.print_line("Checking the directory ...")?;
        let error = match probe(&answers) {
            Ok(preview) => {
                preview.iter().try_for_each(|line| console.print_line(line))?;
                let is_accepted = confirm(console, "Synchronise these accounts?", true)?;
                return Ok(answers.directory.filter(|_| is_accepted));
            }
            Err(error) => error,
        };
        let Some(directory) = &mut answers.directory else { return Ok(None) };
        if let Some(certificate) = error.certificate.as_ref().filter(|_| directory.ca.is_empty()) {
            if !confirm_certificate(console, certificate)? {
                return Ok(None);
            }
            directory.ca.clone_from(&certificate.pem);
            continue;
        }
        console.print_line(&format!("  {error}"))?;
        let taken = error.field == "directory.join.computer";
        let Some(join) = directory.join.as_mut().filter(|join| taken && !join.replace) else {
            return Ok(None);
        };
        if !confirm(console, "Take over the existing account?", false)? {
            return Ok(None);
        }
        join.replace = true;
    }
}

/// Asks the administrator to verify the controller's certificate.
fn confirm_certificate(
    console: &mut dyn Console,
    certificate: &CertificateInfo,
) -> Result<bool, SetupAbortedError> {
    console.print_line("The domain controller's certificate is not signed by a trusted CA:")?;
    console.print_line(&format!("  {}", certificate.subject))?;
    // The fingerprint is split over two lines, because it is compared by eye.
    let pairs: Vec<&str> = certificate.fingerprint.split(':').collect();
    for half in pairs.chunks(16) {
        console.print_line(&format!("  {}", half.join(":")))?;
    }
    let text = "Has the directory administrator confirmed this SHA-256 fingerprint?";
    confirm(console, text, false)
}
