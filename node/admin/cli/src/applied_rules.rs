//! `posthouse user applied-rules`: which rule, exception or default has set each value of a user.

use anyhow::{Result, bail, ensure};
use clap::Args;
use hyper::Method;
use posthouse_api_types::{ExplainedSetting, SettingOrigin, UserRulesView, UserSetting};
use posthouse_net::percent;
use serde_json::{Value, json};

use super::{CliSession, output::TableColumn, prompt::confirm, units::format_size};

const SETTINGS: &[TableColumn<ExplainedSetting>] = &[
    ("VALUE", |row| json!(row.effective.value())),
    ("SETTING", |row| json!(describe_setting(&row.effective))),
    ("SET BY", |row| json!(describe_origin(row))),
];

#[derive(Debug, Args)]
pub struct AppliedRulesArguments {
    /// Login name or address. With --exempt or --follow, several users can be given.
    #[arg(value_name = "NAME", required = true)]
    names: Vec<String>,
    /// First exempt the user from the rules for this value, such as device_policy.
    #[arg(long, value_name = "VALUE", conflicts_with = "follow")]
    exempt: Option<String>,
    /// First discard the user's exemption and own setting for this value, so that the rules apply
    /// again.
    #[arg(long, value_name = "VALUE")]
    follow: Option<String>,
    /// Do not ask for confirmation of `--follow retention`.
    #[arg(long, short)]
    yes: bool,
}

pub(super) async fn show(session: &CliSession, arguments: AppliedRulesArguments) -> Result<()> {
    let AppliedRulesArguments { names, exempt, follow, yes } = arguments;
    let is_change = exempt.is_some() || follow.is_some();
    ensure!(is_change || names.len() == 1, "specify one user, or add --exempt or --follow");
    let question = "Mail that is older than the periods of the rules will be deleted. Continue?";
    if follow.as_deref() == Some("retention") && !yes && !confirm(question, session.json)? {
        bail!("nothing was changed");
    }
    let change = async |name: &str| -> Result<String> {
        let user = format!("users/{}", session.id("users", name).await?);
        for (method, value) in [(Method::PUT, &exempt), (Method::DELETE, &follow)] {
            if let Some(value) = value {
                let path = format!("{user}/exceptions/{}", percent::encode(value));
                session.client.call(method, &path, None).await?;
            }
        }
        Ok(format!("The exceptions of {name} were changed."))
    };
    let [name] = names.as_slice() else { return session.for_each_name(&names, change).await };
    let closing = change(name.as_str()).await?;
    let path = format!("users/{}/applied-rules", session.id("users", name).await?);
    let view = session.get_as::<UserRulesView>(&path).await?;
    session.print_rows(&view.json, &view.settings, None, SETTINGS)?;
    session.print_outcome(&closing);
    Ok(())
}

fn describe_origin(setting: &ExplainedSetting) -> String {
    let rule = setting.rule.map(|number| match setting.rule_name.as_str() {
        "" => format!("rule {number}"),
        name => format!("rule {number} ({name})"),
    });
    match (setting.origin, rule) {
        (SettingOrigin::Rule, rule) => rule.unwrap_or_default(),
        (SettingOrigin::Exception, Some(rule)) => format!("exception from {rule}"),
        (SettingOrigin::Exception, None) => "exception".to_owned(),
        (SettingOrigin::Default, _) => "default".to_owned(),
        (SettingOrigin::FormerPeriods, _) => "former periods, which are longer".to_owned(),
    }
}

pub(super) fn describe_setting(setting: &UserSetting) -> String {
    match setting {
        UserSetting::QuotaBytes(Some(bytes)) | UserSetting::MaxMessageBytes(Some(bytes)) => {
            format_size(*bytes)
        }
        UserSetting::QuotaBytes(None) | UserSetting::QuotaItems(None) => "unlimited".to_owned(),
        UserSetting::OwnDomainOnly(is_on) => if *is_on { "yes" } else { "no" }.to_owned(),
        UserSetting::Protocols(off) if !off.is_empty() => format!("off: {}", off.join(", ")),
        _ => match &json!(setting)["setting"] {
            fields @ Value::Object(_) => pairs(fields).join(" "),
            other => plain(other),
        },
    }
}

/// Formats a value, or returns an empty string if it is not set.
fn plain(value: &Value) -> String {
    match value {
        Value::Null | Value::Bool(false) => String::new(),
        Value::String(text) => text.split_whitespace().collect::<Vec<_>>().join(" "),
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

/// Returns the fields that are set as `name=value`, with dots in the names of nested fields.
pub(super) fn pairs(object: &Value) -> Vec<String> {
    let mut found = Vec::new();
    for (name, value) in object.as_object().into_iter().flatten() {
        if value.is_object() {
            let inner = pairs(value);
            // An empty disclaimer, for example, still replaces that of the domain.
            if inner.is_empty() && value.as_object().is_some_and(|fields| !fields.is_empty()) {
                found.push(format!("{name}=none"));
            }
            found.extend(inner.iter().map(|pair| format!("{name}.{pair}")));
        } else {
            let text = plain(value);
            found.extend((!text.is_empty()).then(|| format!("{name}={text}")));
        }
    }
    found
}
