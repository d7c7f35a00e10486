//! Validates the settings that an administrator enters.

use posthouse_directory::Directory;
use posthouse_remote_storage::net;
use posthouse_smtp_proto::Address;

use crate::{CollectionSettings, Protocol, Sorting, schedule::PollSchedule};

const MAX_TEXT: usize = 255;
const MAX_FOLDERS: usize = 20;
const MAX_RULES: usize = 400;

/// A setting that cannot be saved.
#[derive(Debug)]
pub struct InvalidSetting {
    pub field: &'static str,
    pub message: String,
}

type Checked = Result<(), InvalidSetting>;

pub(crate) fn require(is_valid: bool, field: &'static str, message: impl Into<String>) -> Checked {
    if is_valid { Ok(()) } else { Err(InvalidSetting { field, message: message.into() }) }
}

/// Refuses control characters, with which a value could add a command to a POP3 session.
fn line(field: &'static str, text: &str) -> Checked {
    let is_valid = text.len() <= MAX_TEXT && !text.contains(char::is_control);
    require(is_valid, field, format!("enter one line of at most {MAX_TEXT} characters"))
}

fn target(directory: &Directory, field: &'static str, address: &str) -> Checked {
    require(Address::is_valid(address), field, format!("{address:?} is not an email address"))?;
    let resolution = directory.resolve(address);
    let exists = !resolution.local_domain || !resolution.targets.is_empty();
    require(exists, field, format!("no user, group or alias has the address {address}"))
}

/// Checks the settings and a new password.
pub fn validate_settings(
    settings: &CollectionSettings,
    directory: &Directory,
    password: Option<&str>,
) -> Checked {
    require(net::check_host(&settings.host).is_ok(), "host", "enter a host name or an IP address")?;
    let is_fingerprint = net::parse_fingerprint(Some(&settings.fingerprint)).is_ok();
    require(is_fingerprint, "fingerprint", "a SHA-256 fingerprint has 64 hexadecimal digits")?;
    require(!settings.user.is_empty(), "user", "a user name is required")?;
    line("user", &settings.user)?;
    require(password != Some(""), "password", "a password is required")?;
    line("password", password.unwrap_or_default())?;
    line("description", &settings.description)?;

    let is_pop3 = settings.protocol == Protocol::Pop3;
    require(is_pop3 || !settings.apop, "apop", "APOP requires POP3")?;
    require(!is_pop3 || settings.folders.is_empty(), "folders", "folders require IMAP")?;
    let limit = format!("at most {MAX_FOLDERS} folders can be collected");
    require(settings.folders.len() <= MAX_FOLDERS, "folders", limit)?;
    settings.folders.iter().try_for_each(|folder| line("folders", folder))?;
    let applies = settings.leave_on_server || settings.remove_after_days == 0;
    require(applies, "remove_after_days", "this applies only to mail left on the server")?;

    target(directory, "deliver_to", &settings.deliver_to)?;
    settings.sorting.iter().try_for_each(|sorting| validate_sorting(sorting, directory))?;
    PollSchedule::from(settings).validate(directory)
}

fn validate_sorting(sorting: &Sorting, directory: &Directory) -> Checked {
    let is_name = sorting.field.bytes().all(|byte| byte.is_ascii_graphic() && byte != b':');
    let is_name = is_name && (1..=MAX_TEXT).contains(&sorting.field.len());
    require(is_name, "field", "enter the name of a header field, without a colon")?;
    require(sorting.position > 0, "position", "the first field has the position 1")?;
    line("prefix", &sorting.prefix)?;
    let limit = format!("at most {MAX_RULES} rules are allowed; use aliases instead");
    require(sorting.rules.len() <= MAX_RULES, "rules", limit)?;
    for rule in &sorting.rules {
        let message = format!("{:?} is neither an address nor *@domain", rule.address);
        require(Address::is_valid(&rule.address), "rules", message)?;
        match rule.deliver_to.strip_prefix("*@") {
            Some(domain) => {
                let is_local = directory.domain_by_name(domain).is_some();
                require(is_local, "rules", format!("{domain} is not a local domain"))?;
            }
            None => target(directory, "rules", &rule.deliver_to)?,
        }
    }
    Ok(())
}
