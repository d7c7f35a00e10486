//! The setup prompts for an Active Directory.

use posthouse_sources::join::Shown;

use super::{Aborted, Console, Look, listed, question, yes};
use crate::{Answers, DirectoryAnswers, DirectoryJoinAnswers, Password};

/// The message that is shown if the administrator skips the directory.
const LATER: &str =
    "It can be joined later, on the page Membership or by `posthouse directory join`.";

/// Asks whether to use a directory, and prompts for its details until they work or the
/// administrator skips it.
pub(super) fn ask(
    console: &mut dyn Console,
    host: &str,
    look: Look<'_>,
) -> Result<Option<DirectoryAnswers>, Aborted> {
    if !yes(console, "Map accounts from an Active Directory?", false)? {
        return Ok(None);
    }
    let (mut domain, mut controllers) = (String::new(), String::new());
    loop {
        domain = question(console, "Directory domain, such as ad.example.test", &domain)?;
        let text = "Controllers, separated by commas (empty: found by DNS)";
        controllers = question(console, text, &controllers)?;
        let mut directory = DirectoryAnswers {
            domain: domain.clone(),
            controllers: listed(&controllers),
            ..DirectoryAnswers::default()
        };
        account(console, &mut directory)?;
        if let Some(ready) = overcome(console, host, directory, look)? {
            return Ok(Some(ready));
        }
        if !yes(console, "Try again?", true)? {
            console.say(LATER)?;
            return Ok(None);
        }
    }
}

/// Prompts for the credentials with which the directory is joined or only read.
fn account(console: &mut dyn Console, directory: &mut DirectoryAnswers) -> Result<(), Aborted> {
    console.say(
        "Joining makes an account for this cluster there: people sign on with their tickets.",
    )?;
    let joins = yes(console, "Join it?", true)?;
    let (who, suggestion) = match joins {
        true => ("Administrator of the directory, asked for once", "Administrator"),
        false => ("Account that may read the directory", ""),
    };
    let name = question(console, who, suggestion)?;
    let secret = console.ask_secret("Its password:")?.ok_or(Aborted::EndOfInput)?;
    let password = Password::new(secret);
    if joins {
        let join = DirectoryJoinAnswers { user: name, password, ..DirectoryJoinAnswers::default() };
        directory.join = Some(join);
    } else {
        (directory.bind_name, directory.bind_password) = (name, password);
    }
    Ok(())
}

/// Probes the directory, and asks the administrator to accept an untrusted certificate or the
/// takeover of an existing account. Returns `None` if these answers do not work.
fn overcome(
    console: &mut dyn Console,
    host: &str,
    directory: DirectoryAnswers,
    look: Look<'_>,
) -> Result<Option<DirectoryAnswers>, Aborted> {
    let mut answers =
        Answers { host: host.to_owned(), directory: Some(directory), ..Answers::default() };
    loop {
        console.say("Looking at the directory ...")?;
        let Err(obstacle) = look(&answers) else { return Ok(answers.directory) };
        let Some(directory) = &mut answers.directory else { return Ok(None) };
        if let Some(shown) = obstacle.certificate.as_ref().filter(|_| directory.ca.is_empty()) {
            if !agree(console, shown)? {
                return Ok(None);
            }
            directory.ca.clone_from(&shown.pem);
            continue;
        }
        console.say(&format!("  {obstacle}"))?;
        let taken = obstacle.field == "directory.join.computer";
        let Some(by) = directory.join.as_mut().filter(|by| taken && !by.replace) else {
            return Ok(None);
        };
        if !yes(console, "Take the account over?", false)? {
            return Ok(None);
        }
        by.replace = true;
    }
}

/// Asks the administrator to verify the controller's certificate.
fn agree(console: &mut dyn Console, shown: &Shown) -> Result<bool, Aborted> {
    console.say("The controller shows a certificate that no authority known here has signed:")?;
    console.say(&format!("  {}", shown.subject))?;
    // The fingerprint is split over two lines, because it is compared by eye.
    let pairs: Vec<&str> = shown.fingerprint.split(':').collect();
    for half in pairs.chunks(16) {
        console.say(&format!("  {}", half.join(":")))?;
    }
    let text = "Is that its fingerprint (SHA-256), as the directory's administrator has it?";
    yes(console, text, false)
}
