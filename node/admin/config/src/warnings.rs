//! Says what the steps of a plan do beyond the values that they show.

use serde_json::Value;

use crate::{
    api::{ConfigAction, ConfigError},
    compare::{Comparison, Run, Subject},
    errors::shown,
    periods::shortened,
    plan::{Plan, Step},
    values::items,
};

/// Returns whether an account makes somebody a full administrator.
pub(crate) fn is_administrator(subject: &Subject<'_>, fields: &Value) -> bool {
    let is_empty_group = subject.section.name() == "groups"
        && items(&fields["members"]).is_empty()
        && fields["condition"].is_null();
    let is_account = subject.section.name() != "templates";
    fields["rights"] == "full" && fields["enabled"] != false && is_account && !is_empty_group
}

impl Run<'_> {
    pub(crate) fn warning(
        &self,
        subject: &Subject<'_>,
        action: ConfigAction,
        Comparison { before, after, .. }: &Comparison,
    ) -> Option<ConfigError> {
        let (section, members) = (subject.section.name(), items(&before["members"]).len());
        if action == ConfigAction::Remove && section == "mailing_lists" && members > 0 {
            let message = format!("the list is deleted with its subscriptions ({members})");
            return Some(subject.error("", message, None));
        }
        let has_mailbox = matches!(section, "users" | "shared_mailboxes");
        if action == ConfigAction::Add && has_mailbox && self.scope.is_some() {
            let message = "this creates an empty mailbox, and does not attach a retained one";
            let remedy = format!(
                "To get the account back with its mail, run this instead: posthouse \
                 retained-mailbox restore {}",
                shown(subject.name())
            );
            return Some(subject.error("", message.to_owned(), Some(remedy)));
        }
        let (fields, what) = shortened(subject, before, after);
        let message = format!("the server will delete {what} sooner, including what exists now");
        let remedy = (section == "retention")
            .then(|| "To see how much, run posthouse retention set without --yes.".to_owned());
        match fields.as_slice() {
            [] => None,
            [field] => Some(subject.error(field, message, remedy)),
            _ => Some(subject.error("", format!("{message} ({})", fields.join(", ")), remedy)),
        }
    }

    pub(crate) fn check_passwords(&self, plan: &mut Plan) {
        let added = plan.writes.iter().filter(|step| step.shown.action == ConfigAction::Add);
        let mut users = added.map(|step| self.subject(&step.key)).filter(|subject| {
            let has_password = subject.entry.secrets.iter().any(|(field, _)| field == "password");
            subject.section.name() == "users" && !has_password
        });
        let Some(first) = users.next() else { return };
        let message = match users.count() {
            0 => "this new user has no password".to_owned(),
            more => format!("this new user and {more} more have no password"),
        };
        let remedy = "Give a password in the file, or set one afterwards.".to_owned();
        plan.warnings.add(|| first.error("", message, Some(remedy)));
    }

    /// The server would refuse only the last of these steps.
    pub(crate) fn check_administrators(&self, plan: &mut Plan) {
        let demoted: Vec<&Step> =
            plan.steps().filter(|step| step.is_administrator == [true, false]).collect();
        let Some(last) = demoted.last() else { return };
        let mut others =
            self.state.objects.iter().filter(|(key, _)| demoted.iter().all(|one| one.key != **key));
        if plan.steps().any(|step| step.is_administrator[1])
            || others.any(|(key, one)| is_administrator(&self.subject(key), &one.fields.unpack()))
        {
            return;
        }
        let message = "this would leave no full administrator".to_owned();
        let remedy = "Give an enabled user rights = \"full\" in the file.".to_owned();
        let error = self.subject(&last.key).error("", message, Some(remedy));
        plan.errors.add(|| error);
    }
}
