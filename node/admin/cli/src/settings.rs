//! `posthouse setting`: cluster-wide settings.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{SettingInput, SettingView};
use posthouse_net::percent;
use serde_json::{Value, json};

use super::{
    CliSession,
    layout::hanging,
    output::sanitized,
    prompt::confirm_erasure,
    units::{format_value, parse_value},
};

/// The settings that give the days after which something is deleted, with what that is.
const RETENTION_PERIODS: &[(&str, &str)] =
    &[("log.retention_days", "Log entries"), ("quarantine.retention_days", "Held messages")];

#[derive(Debug, Subcommand)]
pub enum SettingCommand {
    /// List settings.
    List {
        /// Show only the settings whose name or description contains this text.
        search: Option<String>,
    },
    /// Change a setting.
    Set {
        /// Name of the setting.
        name: String,
        /// The new value. Sizes and durations accept units, such as 500MB or 2h; 1 MB is 1024 KB.
        value: String,
        /// Do not ask before shortening a retention period.
        #[arg(long, short)]
        yes: bool,
    },
    /// Reset a setting to its default.
    Reset {
        /// Name of the setting.
        name: String,
        /// Do not ask before shortening a retention period.
        #[arg(long, short)]
        yes: bool,
    },
}

/// Returns whether a period of `new` days is shorter than one of `old` days. 0 means no limit.
fn is_shorter(new: u64, old: u64) -> bool {
    new != 0 && (old == 0 || new < old)
}

/// Asks if `value` shortens a retention period. Null stands for the default.
async fn confirm_retention(session: &CliSession, name: &str, value: &Value) -> Result<()> {
    let Some((_, what)) = RETENTION_PERIODS.iter().find(|(setting, _)| *setting == name) else {
        return Ok(());
    };
    let settings = session.get_as::<Vec<SettingView>>("settings").await?.body;
    let Some(setting) = settings.iter().find(|setting| setting.name == name) else { return Ok(()) };
    let value = if value.is_null() { &setting.default } else { value };
    match value.as_u64().zip(setting.value.as_u64()) {
        Some((new, old)) if is_shorter(new, old) => {
            let loss = format!("{what} older than {new} days would be permanently deleted.");
            confirm_erasure(&loss, session.json)
        }
        _ => Ok(()),
    }
}

fn describe_value(name: &str, value: &Value) -> String {
    format_value(name, value).unwrap_or_else(|| sanitized(&value.to_string()))
}

async fn list(session: &CliSession, search: &str) -> Result<()> {
    let settings = session.get_as::<Vec<SettingView>>("settings").await?;
    let wanted = search.to_lowercase();
    let all = settings.body.iter().zip(settings.json.as_array().into_iter().flatten());
    let (found, found_json): (Vec<&SettingView>, Vec<&Value>) = all
        .filter(|(one, _)| {
            one.name.contains(&wanted) || one.description.to_lowercase().contains(&wanted)
        })
        .unzip();
    if session.json {
        return session.print_object(&json!(found_json));
    }
    if found.is_empty() {
        say!("No setting matches {search}.");
    }
    for SettingView { name, description, value, default, .. } in found {
        let note = match value == default {
            true => String::new(),
            false => format!(" (default: {})", describe_value(name, default)),
        };
        say!("{name} = {}{note}", describe_value(name, value));
        for line in hanging("    ", description) {
            say!("{line}");
        }
    }
    Ok(())
}

pub(super) async fn setting(session: &CliSession, command: SettingCommand) -> Result<()> {
    let path = |name: &str| format!("settings/{}", percent::encode(name));
    match command {
        SettingCommand::List { search } => list(session, &search.unwrap_or_default()).await,
        SettingCommand::Set { name, value, yes } => {
            let value = parse_value(&name, &value)?;
            if !yes {
                confirm_retention(session, &name, &value).await?;
            }
            let input = SettingInput { value };
            session.put(&path(&name), &input).await?;
            let text = format!("{name} was set to {}.", describe_value(&name, &input.value));
            session.print_success(&text, &Value::Null)
        }
        SettingCommand::Reset { name, yes } => {
            if !yes {
                confirm_retention(session, &name, &Value::Null).await?;
            }
            session.put(&path(&name), &SettingInput { value: Value::Null }).await?;
            session.print_success(&format!("{name} was reset to its default."), &Value::Null)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_period_is_shorter_than_no_limit() {
        for (new, old, expected) in
            [(30, 90, true), (90, 0, true), (90, 90, false), (91, 90, false), (0, 90, false)]
        {
            assert_eq!(is_shorter(new, old), expected, "{new} {old}");
        }
    }
}
