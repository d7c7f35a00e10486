//! GetInboxRules and UpdateInboxRules (MS-OXWSRULES), over the mail rules of the web UI.
//!
//! A rule that EWS cannot show is listed as unsupported. A client can rename, reorder and disable
//! it, but neither replace nor delete it.

mod actions;
pub(crate) mod conditions;
mod rule_ids;

use posthouse_ews_types::rules::effective;
use posthouse_filter::rules::{UserRule, UserRules};
use posthouse_items::inbox_rules::{InboxRules, RulesError};
use posthouse_store::Folder;

use crate::{
    error::{Error, Result},
    response::{self, batch},
    services::check_own_mailbox,
    session::Session,
    xml::{Element, ElementExt, Xml, m, parse_bool, t},
};

const VALIDATION: &str = "ErrorInboxRulesValidationError";

/// The reason why one operation is refused.
pub(crate) struct Invalid {
    /// A value of the schema's `RuleFieldURIType`.
    field: String,
    /// A value of the schema's `RuleValidationErrorCodeType`.
    code: &'static str,
    text: String,
}

impl Invalid {
    fn new(field: &str, code: &'static str, text: &str) -> Self {
        Self { field: field.to_owned(), code, text: text.to_owned() }
    }

    fn unsupported(field: &str) -> Self {
        Self::new(field, "UnsupportedRule", &format!("The server does not support {field}."))
    }

    fn to_xml(&self, index: usize) -> Xml {
        let error = t("Error").with_all([
            t("FieldURI").text(&self.field),
            t("ErrorCode").text(self.code),
            t("ErrorMessage").text(&self.text),
            t("FieldValue"),
        ]);
        t("RuleOperationError")
            .with(t("OperationIndex").text(index))
            .with(t("ValidationErrors").with(error))
    }
}

fn mailboxes<'a>(name: &'static str, addresses: impl Iterator<Item = &'a str>) -> Option<Xml> {
    t(name).list(addresses.map(|address| t("Address").with(t("EmailAddress").text(address))))
}

async fn own_folders(session: &Session) -> Result<Vec<Folder>> {
    let all = session.mail_folders(&session.own_mailbox()).await?;
    Ok(all.iter().map(|one| one.folder.clone()).collect())
}

/// Returns the conditions, exceptions and actions of a rule, if EWS can show all of them.
fn definition(session: &Session, rule: &UserRule, folders: &[Folder]) -> Option<Vec<Xml>> {
    let mut all = conditions::render(rule)?;
    all.push(actions::render(session, rule, folders)?);
    Some(all)
}

fn render(id: &str, priority: usize, rule: &UserRule, definition: Option<Vec<Xml>>) -> Xml {
    t("Rule")
        .with(t("RuleId").text(id))
        .with(t("DisplayName").text(&rule.name))
        .with(t("Priority").text(priority))
        .with(t("IsEnabled").text(!rule.disabled))
        .with(t("IsNotSupported").text(definition.is_none()))
        .with_all(definition.unwrap_or_default())
}

pub(crate) async fn get_inbox_rules(session: &Session, request: &Element) -> Result<Xml> {
    Ok(response::message("GetInboxRulesResponse", list(session, request).await))
}

async fn list(session: &Session, request: &Element) -> Result<Vec<Xml>> {
    check_own_mailbox(session, request)?;
    let stored = InboxRules::load(session).await?;
    let folders = own_folders(session).await?;
    let rules = stored.rules();
    let mut all = Vec::new();
    for (id, rule) in rule_ids::of(rules).iter().zip(rules) {
        all.push(render(id, all.len() + 1, rule, definition(session, rule, &folders)));
    }
    if let Some(script) = stored.handwritten_script() {
        let name = format!("Sieve script {}", script.name);
        let rule = UserRule { name, disabled: !script.active, ..UserRule::default() };
        all.push(render("script", all.len() + 1, &rule, None));
    }
    let all = m("InboxRules").list(all).map(Xml::without_prefixes);
    let content = [Some(m("OutlookRuleBlobExists").text(false)), all];
    Ok(content.into_iter().flatten().collect())
}

pub(crate) async fn update_inbox_rules(session: &Session, request: &Element) -> Result<Xml> {
    const NAME: &str = "UpdateInboxRulesResponse";
    Ok(match update(session, request).await {
        Ok(refusals) => match refusals.first() {
            None => response::message(NAME, Ok(Vec::new())),
            Some((_, first)) => {
                let errors = refusals.iter().map(|(index, invalid)| invalid.to_xml(*index));
                response::message(NAME, Err(Error::new(VALIDATION, first.text.clone())))
                    .with(m("RuleOperationErrors").with_all(errors))
            }
        },
        Err(error) => response::message(NAME, Err(error)),
    })
}

/// Applies all operations, or else none and returns the refused ones by their index.
async fn update(session: &Session, request: &Element) -> Result<Vec<(usize, Invalid)>> {
    check_own_mailbox(session, request)?;
    let operations = batch(request.list("Operations"))?;
    let stored = InboxRules::load(session).await?;
    let with_id = |(id, rule): (String, &UserRule)| UserRule { id: Some(id), ..rule.clone() };
    let mut editor = Editor {
        session,
        folders: own_folders(session).await?,
        untouched: rule_ids::of(stored.rules())
            .into_iter()
            .zip(stored.rules())
            .map(with_id)
            .collect(),
        written: Vec::new(),
    };
    let mut refusals = Vec::new();
    for (index, operation) in operations.into_iter().enumerate() {
        refusals.extend(editor.apply(operation).err().map(|invalid| (index, invalid)));
    }
    if !refusals.is_empty() {
        return Ok(refusals);
    }
    match stored.save(session, editor.finish()).await {
        Ok(()) => Ok(refusals),
        Err(RulesError::Failed(error)) => Err(error.into()),
        Err(RulesError::Refused(reason)) => {
            let text = format!("The rules cannot be saved: {reason}.");
            Ok(vec![(0, Invalid::new("Actions", "InvalidValue", &text))])
        }
    }
}

/// The rules while the operations of one request are applied.
struct Editor<'a> {
    session: &'a Session,
    folders: Vec<Folder>,
    /// The rules that no operation has named. Each has an id.
    untouched: Vec<UserRule>,
    /// The new and changed rules, with their priorities.
    written: Vec<(usize, UserRule)>,
}

impl Editor<'_> {
    fn apply(&mut self, operation: &Element) -> Result<(), Invalid> {
        let protected = || {
            let text = "This rule can be changed or deleted only in webmail.";
            Invalid::new("IsNotSupported", "UnsupportedRule", text)
        };
        if operation.local_name() == "DeleteRuleOperation" {
            let old = self.take(operation)?;
            return self.is_shown(&old).then_some(()).ok_or_else(protected);
        }
        let missing = |name| Invalid::new(name, "MissingParameter", &format!("{name} is missing."));
        let element = operation.child_named("Rule").ok_or_else(|| missing("RuleId"))?;
        let old = match operation.local_name() {
            "CreateRuleOperation" => None,
            _ => Some(self.take(element)?),
        };
        let id = old.as_ref().and_then(|old| old.id.clone());
        let has_definition = ["Conditions", "Exceptions", "Actions"]
            .into_iter()
            .any(|name| effective(element, name).next().is_some());
        let mut rule = match old {
            Some(old) if !self.is_shown(&old) && has_definition => return Err(protected()),
            Some(old) if !self.is_shown(&old) => old,
            old => self.define(element, old.is_some_and(|old| old.even_junk))?,
        };
        rule.id = id.or_else(|| Some(rule_ids::from_random(self.session.new_operation())));
        rule.name = element.text_of("DisplayName").ok_or_else(|| missing("DisplayName"))?;
        rule.disabled = element.text_of("IsEnabled").as_deref().and_then(parse_bool) == Some(false);
        let priority = element.text_of("Priority").and_then(|text| text.parse().ok());
        self.written.push((priority.ok_or_else(|| missing("Priority"))?, rule));
        Ok(())
    }

    /// Removes and returns the rule that the `RuleId` of an element names.
    fn take(&mut self, parent: &Element) -> Result<UserRule, Invalid> {
        let id = parent.text_of("RuleId").unwrap_or_default();
        let index = self.untouched.iter().position(|rule| rule.id.as_ref() == Some(&id));
        let not_found = || Invalid::new("RuleId", "RuleNotFound", "The rule does not exist.");
        Ok(self.untouched.remove(index.ok_or_else(not_found)?))
    }

    fn is_shown(&self, rule: &UserRule) -> bool {
        definition(self.session, rule, &self.folders).is_some()
    }

    /// Reads the conditions, exceptions and actions of a rule.
    fn define(&self, element: &Element, even_junk: bool) -> Result<UserRule, Invalid> {
        let mut rule = UserRule { even_junk, go_on: true, ..conditions::parse(element)? };
        for action in effective(element, "Actions") {
            actions::parse(self.session, action, &self.folders, &mut rule)?;
        }
        if rule.actions.is_empty() {
            let text = "A rule must do more than stop the processing of rules.";
            return Err(Invalid::new("Actions", "MissingAction", text));
        }
        // A disabled rule is not part of the script, so saving it would not check it.
        let alone = UserRules { rules: vec![rule.clone()], ..UserRules::default() };
        match alone.to_script() {
            Ok(_) => Ok(rule),
            Err(reason) => Err(Invalid::new("Actions", "InvalidValue", &reason)),
        }
    }

    /// Returns all rules, with each written one at the position of its priority.
    fn finish(mut self) -> Vec<UserRule> {
        let mut all = self.untouched;
        self.written.sort_by_key(|(priority, _)| *priority);
        let mut next = 0;
        for (priority, rule) in self.written {
            let index = priority.saturating_sub(1).clamp(next, all.len());
            all.insert(index, rule);
            next = index + 1;
        }
        all
    }
}
