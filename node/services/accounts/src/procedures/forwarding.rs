//! Reviews what forwards or files a user's mail from outside the user's own mailbox, and the rules
//! that the user has written for others.

use posthouse_api_types::{AccessKind, UncheckedPart};
use posthouse_directory::{Account, Change, Forwarding, LeaverMail};
use posthouse_filter::rules::{self, UserRules};
use posthouse_mailbox::{MailboxRules, MailboxView};
use posthouse_store::CallResult;

use super::{Case, Found, Remedy, Review, mail_settings::is_affected};
use crate::{account, aliases, forwards, removal::address_or_name, user_forwarding};

impl Case<'_> {
    /// Returns the forwarding that an administrator has set.
    pub(super) fn user_forwarding(&self) -> Option<Found> {
        let directory = &self.admin.directory;
        let to = user_forwarding::view(directory, self.user.id)?.to;
        let remedy = Remedy::Directory(vec![Change::remove::<Forwarding>(self.user.id)]);
        Some(Found::new(AccessKind::Forwarding, &to, remedy).sending_to(directory, to))
    }

    /// Returns the aliases that have the user's addresses, and the forward of the external directory.
    pub(super) fn configured_forwards(&self) -> Vec<Found> {
        let directory = &self.admin.directory;
        let mut all = Vec::new();
        for alias in aliases::forwarding(self.admin, self.user.id) {
            let to = aliases::forwarding_targets(directory, &alias, Some(&self.user));
            let remedy = Remedy::Directory(vec![Change::RemoveAccount(alias.id)]);
            let found = Found::new(AccessKind::ForwardingAlias, (alias.id, &to), remedy);
            let found = found.named(account::qualified_name(directory, &alias));
            all.extend((!to.is_empty()).then(|| found.sending_to(directory, to)));
        }
        // Any policy for leavers other than the default already replaces that forward.
        let is_replaced = directory.leaver_mail(self.user.id).is_ok_and(|own| own.is_some())
            || directory
                .leaver_policy(self.user.domain)
                .is_ok_and(|one| one.mail != LeaverMail::Keep);
        if let Some(forward) = forwards::of_source(self.admin, &self.user).filter(|_| !is_replaced)
        {
            let keep = LeaverMail::set(self.user.id, Some(&LeaverMail::Keep));
            let found = Found::new(
                AccessKind::DirectoryForward,
                &forward.to,
                Remedy::Directory(vec![keep]),
            );
            all.push(found.sending_to(directory, vec![forward.to]));
        }
        all
    }

    /// Adds the user's rules in the mailboxes to which the user has full access. Rules in any other
    /// mailbox do not run.
    pub(super) async fn review_rules_elsewhere(&self, review: &mut Review) {
        for view in MailboxView::all_shared(&self.admin.directory, self.user.id) {
            let is_managed = view.has_full_access() && view.has_inbox();
            if is_managed && account::find_modifiable(self.admin, "user", view.owner.id.0).is_ok() {
                review.add(UncheckedPart::Mailbox, self.rules_in(&view.owner).await);
            }
        }
    }

    async fn rules_in(&self, mailbox: &Account) -> CallResult<Vec<Found>> {
        let directory = &self.admin.directory;
        let stored = MailboxRules::load(directory, self.documents_of(mailbox.id)).await?;
        let scripts = stored.stored();
        let Some(active) = rules::active_script(scripts) else { return Ok(Vec::new()) };
        let label = |name: &str| format!("{}: {name}", address_or_name(directory, mailbox));
        let generated = UserRules::from_script(&active.text);
        // A hand-written script can include the others.
        let mut running = scripts.iter().filter(|script| script.active || generated.is_none());
        if running.any(|script| stored.script_authors(script).contains(&self.user.id)) {
            let remedy = Remedy::SieveScript(mailbox.id);
            let found = Found::new(AccessKind::SieveScript, (mailbox.id, scripts), remedy);
            let found = found.named(label(&active.name));
            return Ok(vec![found.sending_to(directory, rules::forwards(scripts))]);
        }
        let mut own = generated.unwrap_or_default().rules;
        own.retain(|rule| {
            is_affected(rule, self.procedure) && stored.rule_authors(rule).contains(&self.user.id)
        });
        let found = own.into_iter().map(|rule| {
            let remedy = Remedy::MailRule(mailbox.id, rule.clone());
            let found = Found::new(AccessKind::MailRule, (mailbox.id, &rule), remedy);
            found.named(label(&rule.name)).sending_to(directory, rule.forwarding_addresses())
        });
        Ok(found.collect())
    }
}
