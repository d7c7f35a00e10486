//! Stores a user's mail rules and out-of-office reply.

use posthouse_api_types::InvalidField;
use posthouse_directory::{Account, Actor, Change, Directory};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{self, MAX_SCRIPTS, StoredScript, UserRules, WEB_UI_SCRIPT};
use posthouse_mailbox::MailboxRules;
pub use posthouse_mta::RuleEditor;
use posthouse_mta::{RuleChange, RuleChangeError};
use posthouse_store::Stores;

use crate::{AccountError, account};

/// Generates the web UI's Sieve script and activates it. A hand-written script is deactivated but
/// kept.
pub async fn store_rules(
    directory: &Directory,
    stores: &Stores,
    (actor, editor): (Actor, RuleEditor),
    account: &Account,
    mut wanted: UserRules,
) -> Result<(), AccountError> {
    let documents = MailboxDocuments::new(directory, stores, account.id);
    let current = MailboxRules::load(directory, documents).await?;
    let all = current.stored();
    let stored = rules::out_of_office(all);
    wanted.away.reconcile_html(&stored);
    wanted
        .away
        .reconcile_period(&stored, &documents.time_zone().await?)
        .map_err(|error| AccountError::invalid("rules", &error))?;
    let owner = account.id.0;
    let is_empty = wanted == UserRules::default();
    let text = wanted.to_script().map_err(|error| AccountError::invalid("rules", &error))?;
    if let RuleEditor::Manager(view) = &editor {
        // The editor is shown the rules that are in force, and sends them back.
        view.check_rules(&current.in_force(), &wanted).map_err(RuleChangeError::from)?;
    }
    if let Some(reason) = rules::policy_violation(directory, account.id, all, &text) {
        return Err(AccountError::invalid("rules", reason));
    }
    let others = all.iter().filter(|script| script.active && script.name != WEB_UI_SCRIPT);
    let mut changes: Vec<Change> =
        others.map(|script| StoredScript { active: false, ..script.clone() }.put(owner)).collect();
    let before = all.iter().find(|script| script.name == WEB_UI_SCRIPT);
    let by_hand =
        before.filter(|one| UserRules::from_script(&one.text).is_none() && !one.text.is_empty());
    if (before.is_none() || by_hand.is_some()) && all.len() >= MAX_SCRIPTS {
        let text = format!(
            "the limit of {MAX_SCRIPTS} Sieve scripts is reached, and manually written scripts \
             are never overwritten"
        );
        let remedy = "Delete a script with your Sieve client.";
        return Err(InvalidField::new("rules", text).remedy(remedy).into());
    }
    if let Some(script) = by_hand {
        changes.push(
            StoredScript { name: unused_name(all), active: false, ..script.clone() }.put(owner),
        );
    }
    let forwards = wanted.forwarding_addresses();
    let script = StoredScript { name: WEB_UI_SCRIPT.to_owned(), text, active: !is_empty };
    changes.push(script.put(owner));
    if !forwards.is_empty() {
        let suffix = account::qualified_name(directory, account);
        let text = format!("the mail rules of {suffix} forward mail to {}", forwards.join(", "));
        let name = account::actor_name(directory, &actor);
        tracing::info!(target: "security", actor = %name, "{text}");
        changes.push(Change::Audit(text));
    }
    let change = RuleChange { directory, stores, owner: account.id, editor, actor };
    Ok(change.apply(Change::All(changes)).await?)
}

impl From<RuleChangeError> for AccountError {
    fn from(error: RuleChangeError) -> Self {
        match error {
            RuleChangeError::Forbidden(reason) => Self::invalid("rules", reason.to_string()),
            RuleChangeError::StaleLogin => {
                let text = "a new forward to an external address must be confirmed";
                InvalidField::new("confirmation", text)
                    .remedy("Enter your password. If you have none, sign in again.")
                    .into()
            }
            RuleChangeError::Store(error) => error.into(),
        }
    }
}

/// Returns a name under which a hand-written script can be kept.
fn unused_name(all: &[StoredScript]) -> String {
    let (mut name, mut number) = (format!("{WEB_UI_SCRIPT} (manual)"), 1);
    while all.iter().any(|script| script.name == name) {
        number += 1;
        name = format!("{WEB_UI_SCRIPT} (manual, {number})");
    }
    name
}
