//! Reads and changes the out-of-office reply, which is part of the Sieve script that the web UI
//! generates. All protocols share this one setting.

use posthouse_directory::{AccountId, Change, Directory};
use posthouse_mime::html::to_text;

use super::{MAX_SCRIPTS, OutOfOffice, StoredScript, UserRules, WEB_UI_SCRIPT, policy_violation};

/// The maximum size of the HTML version, of which the script holds up to three copies.
const MAX_HTML_SIZE: usize = 32 << 10;
const DEFAULT_TEXT: &str = "I am away and will read your message when I am back.";

/// The reason why an out-of-office reply cannot be stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OutOfOfficeError {
    /// A manually edited script or the domain's policy prevents the change.
    Forbidden(String),
    /// The user already has [`MAX_SCRIPTS`] scripts.
    TooManyScripts,
    /// The period does not end after it starts.
    InvalidPeriod,
    /// No valid script can be generated from the reply.
    InvalidText(String),
}

impl OutOfOffice {
    /// Fails with a message for the user if an HTML version is too large.
    pub fn check_html_size(&self) -> Result<(), String> {
        match self.html.iter().chain(&self.outside_html).any(|html| html.len() > MAX_HTML_SIZE) {
            true => Err(format!(
                "the formatted out-of-office reply exceeds the limit of {MAX_HTML_SIZE} bytes"
            )),
            false => Ok(()),
        }
    }

    /// Makes each text and its HTML version agree in a reply that replaces `stored`. A missing
    /// internal text is derived from its HTML.
    pub fn reconcile_html(&mut self, stored: &Self) {
        match &self.html {
            Some(html) if self.text.trim().is_empty() => {
                self.text = to_text(html).replace("\r\n", "\n");
            }
            _ => reconcile(&mut self.html, &stored.html, self.text == stored.text),
        }
        reconcile(&mut self.outside_html, &stored.outside_html, self.outside == stored.outside);
        self.html.take_if(|html| html.trim().is_empty());
        self.outside_html.take_if(|html| html.trim().is_empty() || self.outside.trim().is_empty());
    }
}

/// A client that does not know an HTML version omits it or returns it unchanged, so in these cases
/// it is kept only if its text is unchanged too.
fn reconcile(html: &mut Option<String>, stored: &Option<String>, is_same_text: bool) {
    if html.is_none() || html == stored {
        *html = stored.clone().filter(|_| is_same_text);
    }
}

/// Returns the rules of the web UI's script, and whether that script is active.
fn web_ui_rules(all: &[StoredScript]) -> Option<(UserRules, bool)> {
    let script = all.iter().find(|script| script.name == WEB_UI_SCRIPT)?;
    Some((UserRules::from_script(&script.text)?, script.active))
}

/// Returns the out-of-office reply in a user's scripts. It counts as enabled only if its script is active.
pub fn out_of_office(scripts: &[StoredScript]) -> OutOfOffice {
    let (rules, active) = web_ui_rules(scripts).unwrap_or_default();
    OutOfOffice { enabled: rules.away.enabled && active, ..rules.away }
}

/// Returns the change that stores a user's out-of-office reply. An enabled reply without
/// a text gets a default text.
pub fn set_out_of_office(
    directory: &Directory,
    user: AccountId,
    all: &[StoredScript],
    mut reply: OutOfOffice,
) -> Result<Change, OutOfOfficeError> {
    let known = web_ui_rules(all);
    let is_handwritten =
        |one: &&StoredScript| if one.name == WEB_UI_SCRIPT { known.is_none() } else { one.active };
    if let Some(script) = all.iter().find(is_handwritten) {
        return Err(OutOfOfficeError::Forbidden(format!(
            "the script {:?} was edited manually: add the out-of-office reply to that script",
            script.name
        )));
    }
    if known.is_none() && all.len() >= MAX_SCRIPTS {
        return Err(OutOfOfficeError::TooManyScripts);
    }
    if reply.has_empty_period() {
        return Err(OutOfOfficeError::InvalidPeriod);
    }
    let (rules, was_active) = known.unwrap_or_default();
    reply.reconcile_html(&rules.away);
    if reply.enabled && reply.text.trim().is_empty() {
        DEFAULT_TEXT.clone_into(&mut reply.text);
    }
    let active = was_active || reply.enabled;
    let rules = UserRules { away: reply, ..rules };
    let text = rules.to_script().map_err(OutOfOfficeError::InvalidText)?;
    if let Some(reason) = policy_violation(directory, user, all, &text) {
        return Err(OutOfOfficeError::Forbidden(reason));
    }
    Ok(StoredScript { name: WEB_UI_SCRIPT.to_owned(), text, active }.put(user.0))
}
