//! `posthouse source rules`: the rules that give synchronised users their settings.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use posthouse_api_types::{
    AccountRuleView, AccountRulesPreview, AccountRulesView, SavedAccountRules,
};
use posthouse_directory::name;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    CliSession,
    applied_rules::{describe_setting, pairs},
    input_file::{read_json_file, read_toml_file},
    lookup::pick,
    output::{TableColumn, sanitized},
    prompt::confirm,
    sources::source_id,
    templates::require_template_id,
};

/// The fields that refer to an object, each with the read-only field that has its name.
const NAMED_FIELDS: [(&str, &str); 3] =
    [("value", "group_name"), ("template", "template_name"), ("domain", "domain_name")];

const CHANGES: &[TableColumn<[String; 5]>] = &[
    ("ACCOUNT", |row| json!(row[0])),
    ("VALUE", |row| json!(row[1])),
    ("NOW", |row| json!(row[2])),
    ("NEW", |row| json!(row[3])),
    ("RULE", |row| json!(row[4])),
];

#[derive(Debug, Args)]
pub struct AccountRulesArguments {
    /// Name of the directory connection.
    name: String,
    /// Replace all rules with those of a file: TOML if its name ends in .toml, otherwise JSON (`-`
    /// for standard input). Groups, templates and domains are given by name or id.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["add", "remove"])]
    set: Option<PathBuf>,
    /// Remove the rule with this number or name.
    #[arg(long, value_name = "RULE")]
    remove: Option<String>,
    /// Add a rule. KIND is group, ou, office, department, title, company, postal_address,
    /// site_attribute, or everyone, which has no VALUE.
    #[arg(long, num_args = 1..=2, value_names = ["KIND", "VALUE"], action = clap::ArgAction::Set)]
    add: Vec<String>,
    /// The number that the new rule gets. By default, it is the last one.
    #[arg(long, value_name = "NUMBER", requires = "add")]
    at: Option<usize>,
    /// The template that the new rule assigns.
    #[arg(long, requires = "add")]
    template: Option<String>,
    /// The mail domain that the new rule assigns.
    #[arg(long, requires = "add")]
    domain: Option<String>,
    /// An address pattern of the new rule, such as '{given}.{surname}'. Can be repeated.
    #[arg(long, value_name = "PATTERN", requires = "add")]
    address: Vec<String>,
    /// The site that the new rule assigns.
    #[arg(long, requires = "add")]
    site: Option<String>,
    /// Another field of the new rule, such as retention.trash=30. Can be repeated.
    #[arg(long, value_name = "FIELD=VALUE", requires = "add")]
    with: Vec<String>,
    /// The site of the accounts to which no rule gives one; '' for none.
    #[arg(long, value_name = "SITE")]
    default_site: Option<String>,
    /// Show what would change without saving.
    #[arg(long)]
    dry_run: bool,
    /// Maximum number of accounts to list.
    #[arg(long, default_value_t = 200)]
    limit: usize,
    /// Do not ask for confirmation if mail would be deleted earlier than now.
    #[arg(long, short)]
    yes: bool,
}

/// Shows or changes the rules of a source, with the accounts that this changes.
pub(super) async fn rules(session: &CliSession, arguments: AccountRulesArguments) -> Result<()> {
    let path = format!("sources/{}/rules", source_id(session, &arguments.name).await?);
    // A file also replaces rules that cannot be read.
    let mut rules = match &arguments.set {
        Some(file) => read_rules(session, file).await?,
        None => session.get_as::<AccountRulesView>(&path).await?.body,
    };
    let is_edited = edit(session, &mut rules, &arguments).await? || arguments.set.is_some();
    let dry_run = format!("{path}?dry_run=true&limit={}", arguments.limit);
    let mut result = session.put_as::<SavedAccountRules>(&dry_run, &rules).await?.body;
    let saves = is_edited && !arguments.dry_run;
    if saves {
        let users = result.preview.as_ref().map_or(0, |preview| preview.shorter_retention);
        let question = format!("The mail of {users} users will be deleted earlier. Continue?");
        if users > 0 && !arguments.yes && !confirm(&question, session.json)? {
            bail!("nothing was changed");
        }
        let saved = session.put_as::<SavedAccountRules>(&path, &rules).await?.body;
        result = SavedAccountRules { preview: result.preview, ..saved };
    }
    if session.json {
        return session.print_object(&json!(result));
    }
    print_rules(&result);
    if let Some(preview) = &result.preview {
        print_preview(session, preview)?;
    }
    if saves {
        session.print_outcome("The rules were saved.");
    } else if is_edited {
        say!("Nothing was changed (--dry-run).");
    }
    Ok(())
}

/// Requires the list of rules, because an empty or wrong file would otherwise remove them all.
fn read_rules_file(file: &Path) -> Result<Value> {
    let is_toml = file.extension().is_some_and(|one| one.eq_ignore_ascii_case("toml"));
    let body = if is_toml { read_toml_file(file)? } else { read_json_file(file)? };
    ensure!(
        body["rules"].is_array(),
        "{} has no list named rules; to remove all rules, give an empty list",
        file.display()
    );
    Ok(body)
}

async fn read_rules(session: &CliSession, file: &Path) -> Result<AccountRulesView> {
    let mut body = read_rules_file(file)?;
    // The output of `--json` is a valid file.
    if let Some(fields) = body.as_object_mut() {
        fields.remove("preview");
        fields.remove("changed");
    }
    for rule in body.get_mut("rules").and_then(Value::as_array_mut).into_iter().flatten() {
        resolve_names(session, rule).await?;
        parse_rule(rule).with_context(|| format!("{} has an invalid rule", file.display()))?;
    }
    serde_json::from_value(body).with_context(|| format!("{} has invalid rules", file.display()))
}

/// The stored types of these two sections accept unknown fields, so those are refused here.
fn parse_rule(rule: &Value) -> Result<AccountRuleView> {
    let parsed: AccountRuleView = serde_json::from_value(rule.clone())?;
    let known = json!(parsed);
    for section in ["device_policy", "disclaimer"] {
        for (field, _) in rule[section].as_object().into_iter().flatten() {
            ensure!(known[section].get(field).is_some(), "unknown field {field:?} in {section}");
        }
    }
    Ok(parsed)
}

/// Replaces the names of a group, a template and a domain with their ids.
async fn resolve_names(session: &CliSession, rule: &mut Value) -> Result<()> {
    for (field, name_field) in NAMED_FIELDS {
        let name = rule[field].as_str().filter(|text| Uuid::parse_str(text).is_err());
        let Some(name) = name.map(str::to_owned) else { continue };
        let id = match field {
            "template" => require_template_id(session, &name).await?,
            "domain" => session.uuid("domains", &name).await?,
            _ if rule["kind"] == "group" => session.uuid("groups", &name).await?,
            _ => continue,
        };
        rule[field] = json!(id);
        rule[name_field] = json!(name);
    }
    Ok(())
}

/// Applies the options, and returns whether there were any.
async fn edit(
    session: &CliSession,
    view: &mut AccountRulesView,
    arguments: &AccountRulesArguments,
) -> Result<bool> {
    if let Some(wanted) = &arguments.remove {
        let rules = view.rules.iter().enumerate();
        let index = pick(rules, "rule", wanted, |(index, rule)| match rule.name.as_str() {
            "" => (index + 1, (index + 1).to_string()),
            name => (index + 1, name.to_owned()),
        })?
        .0;
        view.rules.remove(index);
    }
    if !arguments.add.is_empty() {
        let mut rule = new_rule(arguments)?;
        resolve_names(session, &mut rule).await?;
        let rule = parse_rule(&rule).context("the new rule is invalid")?;
        insert(&mut view.rules, rule, arguments.at)?;
    }
    if let Some(site) = &arguments.default_site {
        site.clone_into(&mut view.default_site);
    }
    Ok(arguments.remove.is_some() || !arguments.add.is_empty() || arguments.default_site.is_some())
}

fn new_rule(arguments: &AccountRulesArguments) -> Result<Value> {
    let mut rule = json!({
        "kind": arguments.add.first(),
        "value": arguments.add.get(1).map_or("", String::as_str),
        "template": arguments.template,
        "domain": arguments.domain,
        "addresses": arguments.address,
        "site": arguments.site.as_deref().unwrap_or_default(),
    });
    for field in &arguments.with {
        let (path, text) = field.split_once('=').context("--with expects FIELD=VALUE")?;
        let mut target = &mut rule;
        // The third part is the name of a folder, which can contain dots.
        for part in path.splitn(3, '.') {
            ensure!(target.is_object() || target.is_null(), "unknown field {path:?}");
            target = &mut target[part];
        }
        *target = serde_json::from_str(text).unwrap_or_else(|_| json!(text));
    }
    Ok(rule)
}

/// Inserts a rule, unless it exists, so that a command can be repeated.
fn insert(
    rules: &mut Vec<AccountRuleView>,
    rule: AccountRuleView,
    number: Option<usize>,
) -> Result<()> {
    let content = |rule: &AccountRuleView| {
        let (group_name, template_name, domain_name) = (None, None, None);
        json!(AccountRuleView { group_name, template_name, domain_name, ..rule.clone() })
    };
    if let Some(index) = rules.iter().position(|other| content(other) == content(&rule)) {
        let existing = index + 1;
        ensure!(
            number.is_none_or(|number| number == existing),
            "this is rule {existing} already: add --remove {existing} to move it"
        );
        return Ok(());
    }
    let is_taken = rules.iter().any(|other| name::is_same(&other.name, &rule.name));
    ensure!(
        rule.name.is_empty() || !is_taken,
        "a different rule is named {0:?}: add --remove {0:?} to replace it",
        rule.name
    );
    let last = rules.len() + 1;
    let number = number.unwrap_or(last);
    ensure!((1..=last).contains(&number), "--at must be between 1 and {last}");
    rules.insert(number - 1, rule);
    Ok(())
}

fn describe_rule(rule: &AccountRuleView) -> String {
    let mut fields = json!(rule);
    for (field, name_field) in NAMED_FIELDS {
        let name = fields[name_field].take();
        if !name.is_null() {
            fields[field] = name;
        }
    }
    let mut take = |field: &str| fields[field].take().as_str().unwrap_or_default().to_owned();
    let condition = format!("{} {}", take("kind"), take("value"));
    let values = pairs(&fields).join(" ");
    format!("{}: {values}", condition.trim_end())
}

fn print_rules(result: &SavedAccountRules) {
    if result.rules.is_empty() {
        say!("The connection has no rules.");
    }
    for (index, rule) in result.rules.iter().enumerate() {
        let matches = result.preview.as_ref().and_then(|preview| preview.matches.get(index));
        let matches = matches.copied().unwrap_or_default();
        say!("{}. {} (matching accounts: {matches})", index + 1, sanitized(&describe_rule(rule)));
    }
    if !result.default_site.is_empty() {
        say!("Default site: {}", sanitized(&result.default_site));
    }
}

fn print_preview(session: &CliSession, preview: &AccountRulesPreview) -> Result<()> {
    let mut rows = Vec::new();
    for account in &preview.items {
        rows.extend(account.changes.iter().map(|change| {
            [
                account.name.clone(),
                change.after.value().label().to_owned(),
                describe_setting(&change.before),
                describe_setting(&change.after),
                change.rule.map(|number| number.to_string()).unwrap_or_default(),
            ]
        }));
    }
    say!("\nAccounts that change: {} of {}", preview.total, preview.accounts);
    if !rows.is_empty() {
        session.print_rows(&Value::Null, &rows, None, CHANGES)?;
    }
    if preview.items.len() < preview.total {
        say!("Only the first {} accounts are listed; see --limit.", preview.items.len());
    }
    if preview.shorter_retention > 0 {
        say!("Users whose mail is deleted earlier than now: {}", preview.shorter_retention);
    }
    for warning in &preview.warnings {
        say!("Warning: {}", sanitized(warning));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        arguments: AccountRulesArguments,
    }

    fn parse(options: &str) -> Result<AccountRuleView> {
        let command = Command::try_parse_from(format!("rules office {options}").split(' '))?;
        parse_rule(&new_rule(&command.arguments)?)
    }

    #[test]
    fn options_describe_a_rule() {
        for (options, expected) in [
            ("--add everyone --address {g}{surname}", Some("everyone: addresses={g}{surname}")),
            ("--add office Ham* --site hamburg", Some("office Ham*: site=hamburg")),
            (
                "--add title CEO --with retention.folders.Lists.old=0",
                Some("title CEO: retention.folders.Lists.old=0"),
            ),
            ("--add city Hamburg", None),
            ("--add everyone --with retenion.trash=30", None),
            ("--add everyone --with device_policy.pin_requried=true", None),
            ("--add everyone --with disclaimer.txt=x", None),
            ("--add everyone --with site.name=x", None),
            ("--add everyone --with site", None),
            ("--site hamburg", None),
        ] {
            let described = parse(options).ok().map(|rule| describe_rule(&rule));
            assert_eq!(described.as_deref(), expected, "{options}");
        }
    }

    #[test]
    fn rule_is_inserted_once_at_its_number() {
        for (office, number, expected) in [
            ("c", None, Some("abc")),
            ("c", Some(1), Some("cab")),
            ("c", Some(0), None),
            ("c", Some(4), None),
            ("a", None, Some("ab")),
            ("a", Some(1), Some("ab")),
            ("a", Some(2), None),
        ] {
            let rule = |office: &str| parse(&format!("--add office {office} --site hq")).unwrap();
            let mut rules = vec![rule("a"), rule("b")];
            let inserted = insert(&mut rules, rule(office), number);
            let order: String = rules.iter().map(|rule| rule.value.as_str()).collect();
            assert_eq!(inserted.ok().map(|()| order.as_str()), expected, "{office} {number:?}");
        }
    }

    #[test]
    fn different_rule_of_the_same_name_is_refused() {
        let rule = |site: &str| parse(&format!("--add everyone --with name=All --site {site}"));
        let mut rules = vec![rule("hq").unwrap()];
        insert(&mut rules, rule("hq").unwrap(), None).unwrap();
        assert!(insert(&mut rules, rule("branch").unwrap(), None).is_err());
        assert_eq!(rules.len(), 1);
    }

    #[test]
    fn file_without_a_valid_list_of_rules_is_refused_with_the_cause() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text, cause) in [
            ("a.toml", "", Some("no list named rules")),
            ("a.toml", "# rules\ndefault_site = 'b'\n", Some("no list named rules")),
            ("a.json", "{}", Some("no list named rules")),
            ("a.toml", "[[rules]]\r\nname = 'Büro'\r\nkind = everyone\r\n", Some("line 3")),
            ("a.toml", "rules = []", None),
        ] {
            let file = folder.path().join(name);
            std::fs::write(&file, text).unwrap();
            match (read_rules_file(&file), cause) {
                (Err(error), Some(cause)) => assert!(error.to_string().contains(cause), "{error}"),
                (result, cause) => assert!(result.is_ok() && cause.is_none(), "{text}"),
            }
        }
    }
}
