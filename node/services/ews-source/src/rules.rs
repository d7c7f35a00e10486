//! Converts inbox rules. A rule with a condition that has no equivalent is left behind, because
//! without the condition it would apply to other mail.

use posthouse_ews_types::{
    rules::{self, Comparison, effective},
    xml::{Element, ElementExt},
};
use posthouse_import::{
    ImportProblem, SourceFolder,
    settings::{MailboxSettings, RuleAction, RuleComparison, RuleTest, SourceRule},
};

use crate::{
    addresses::is_smtp,
    folders::well_known_role,
    soap::{flag, number},
};

/// Converts one rule.
struct Converter<'a> {
    /// The addresses of the mailbox.
    owner: &'a [String],
    folders: &'a [SourceFolder],
    notes: Vec<String>,
}

/// Adds the rules of a GetInboxRules response to the settings, which must have their mail folders.
pub(crate) fn add_rules(response: &Element, owner: &[String], settings: &mut MailboxSettings) {
    let mut elements: Vec<_> = response.list("InboxRules").collect();
    elements.sort_by_key(|rule| number(rule, "Priority"));
    let mut all = Vec::new();
    for element in elements {
        let subject =
            format!("the rule \"{}\"", element.text_of("DisplayName").unwrap_or_default());
        let mut converter = Converter { owner, folders: &settings.mail_folders, notes: Vec::new() };
        match converter.rule(element) {
            Ok(rule) => {
                all.push(rule);
                settings.notes.extend(
                    converter.notes.into_iter().map(|note| ImportProblem::new(&subject, note)),
                );
            }
            Err(reason) => {
                settings.skipped_rules += 1;
                settings
                    .problems
                    .push(ImportProblem::new(subject, format!("{reason}: recreate the rule")));
            }
        }
    }
    settings.rules = Some(all);
}

fn test(field: &str, comparison: RuleComparison, text: &str) -> RuleTest {
    RuleTest { field: field.to_owned(), comparison, text: text.to_owned() }
}

impl Converter<'_> {
    fn rule(&mut self, element: &Element) -> Result<SourceRule, String> {
        if flag(element, "IsNotSupported") == Some(true) {
            return Err(
                "the server does not disclose it, as for a rule that runs in Outlook".into()
            );
        }
        let mut rule = SourceRule {
            name: element.text_of("DisplayName").unwrap_or_default(),
            is_enabled: flag(element, "IsEnabled") != Some(false),
            ..SourceRule::default()
        };
        if rule.is_enabled && flag(element, "IsInError") == Some(true) {
            self.notes.push("it was disabled, because Exchange reports an error in it".to_owned());
            rule.is_enabled = false;
        }
        for predicate in effective(element, "Conditions") {
            rule.conditions.push(self.alternatives(predicate)?);
        }
        for predicate in effective(element, "Exceptions") {
            rule.conditions.extend(self.negated(predicate)?.into_iter().map(|test| vec![test]));
        }
        for action in effective(element, "Actions") {
            self.add_action(action, &mut rule)?;
        }
        match rule.actions.is_empty() {
            true => Err("none of its actions has an equivalent".to_owned()),
            false => Ok(rule),
        }
    }

    /// Returns the tests of which one must hold for a predicate.
    fn alternatives(&mut self, predicate: &Element) -> Result<Vec<RuleTest>, String> {
        let name = predicate.local_name();
        let value = predicate.text().trim().to_lowercase();
        let to_owner =
            |field| self.owner.iter().map(|own| test(field, RuleComparison::Is, own)).collect();
        let all: Vec<_> = match (name, value.as_str()) {
            ("SentToOrCcMe", _) => to_owner("to"),
            ("SentToMe", _) => {
                self.notes.push("it now also applies to mail that names the user in Cc".to_owned());
                to_owner("to")
            }
            ("SentCcMe", _) => {
                self.owner.iter().map(|own| test("cc", RuleComparison::Contains, own)).collect()
            }
            ("Importance", "high" | "low")
            | ("Sensitivity", "personal" | "private" | "confidential") => {
                vec![test(&name.to_lowercase(), RuleComparison::Contains, &value)]
            }
            _ => {
                let convert = |one: rules::Test| {
                    let comparison = match one.comparison {
                        Comparison::Contains => RuleComparison::Contains,
                        Comparison::Is => RuleComparison::Is,
                        Comparison::Over => RuleComparison::Over,
                    };
                    test(one.field, comparison, &one.text)
                };
                rules::alternatives(predicate)
                    .unwrap_or_default()
                    .into_iter()
                    .map(convert)
                    .collect()
            }
        };
        if all.iter().any(|one| one.comparison == RuleComparison::Is && !is_smtp(&one.text)) {
            return Err(format!("its condition {name} names a recipient without an email address"));
        }
        if all.is_empty() {
            Err(format!("its condition {name} has no equivalent"))
        } else {
            Ok(all)
        }
    }

    /// Returns the tests that must all hold for an exception not to apply.
    fn negated(&mut self, predicate: &Element) -> Result<Vec<RuleTest>, String> {
        let mut all = self.alternatives(predicate)?;
        for test in &mut all {
            match test.comparison {
                RuleComparison::Contains => {}
                RuleComparison::Is => {
                    self.notes.push(format!(
                        "its exception now covers every address that contains {}",
                        test.text
                    ));
                }
                _ => {
                    return Err(format!(
                        "its exception {} has no equivalent",
                        predicate.local_name()
                    ));
                }
            }
            test.comparison = RuleComparison::Lacks;
        }
        Ok(all)
    }

    fn add_action(&mut self, action: &Element, rule: &mut SourceRule) -> Result<(), String> {
        match action.local_name() {
            "MoveToFolder" => rule.actions.push(RuleAction::Move(self.folder(action)?)),
            "CopyToFolder" => rule.actions.push(RuleAction::Copy(self.folder(action)?)),
            "MarkAsRead" => rule.actions.push(RuleAction::MarkRead),
            "Delete" => rule.actions.push(RuleAction::Delete),
            "PermanentDelete" => {
                self.notes.push("it now moves mail to the Trash instead of erasing it".to_owned());
                rule.actions.push(RuleAction::Delete);
            }
            name @ ("RedirectToRecipients"
            | "ForwardToRecipients"
            | "ForwardAsAttachmentToRecipients") => {
                if name != "RedirectToRecipients" {
                    self.notes.push(
                        "it now redirects mail unchanged instead of forwarding it".to_owned(),
                    );
                }
                for recipient in action.children() {
                    let address = recipient.text_of("EmailAddress").filter(|one| is_smtp(one));
                    let address = address
                        .ok_or("it forwards mail to a recipient without an email address")?;
                    rule.actions.push(RuleAction::Redirect(address));
                }
            }
            "StopProcessingRules" => rule.stops = true,
            name => self
                .notes
                .push(format!("its action {name} was left out, because it has no equivalent")),
        }
        Ok(())
    }

    /// Returns the key of the folder that an action names.
    fn folder(&self, action: &Element) -> Result<String, String> {
        let id =
            action.children().next().and_then(|id| id.attribute_named("Id")).unwrap_or_default();
        let role = well_known_role(id);
        let folder = self.folders.iter().find(|one| one.key == id || Some(one.role) == role);
        let folder = folder.ok_or("its target is not a mail folder of this mailbox")?;
        Ok(folder.key.clone())
    }
}
