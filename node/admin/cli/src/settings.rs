//! `posthouse setting`: cluster-wide settings.

use anyhow::Result;
use clap::Subcommand;
use posthouse_net::percent;
use serde_json::{Value, json};

use super::{CliSession, output::Column};

const SETTINGS: &[Column] = &[
    ("SETTING", "name"),
    ("VALUE", "value"),
    ("DEFAULT", "default"),
    ("DESCRIPTION", "description"),
];

#[derive(Debug, Subcommand)]
pub enum SettingCommand {
    /// List settings.
    List,
    /// Change a setting.
    Set {
        /// Name of the setting.
        name: String,
        /// The new value.
        value: String,
    },
    /// Reset a setting to its default.
    Reset {
        /// Name of the setting.
        name: String,
    },
}

pub(super) async fn setting(session: &CliSession, command: SettingCommand) -> Result<()> {
    match command {
        SettingCommand::List => session.print_list(&session.get("settings").await?, SETTINGS),
        SettingCommand::Set { name, value } => {
            let value = serde_json::from_str(&value).unwrap_or_else(|_| json!(value));
            session
                .put(&format!("settings/{}", percent::encode(&name)), &json!({ "value": value }))
                .await?;
            session.print_success(&format!("{name} is {value}."), &Value::Null)
        }
        SettingCommand::Reset { name } => {
            session
                .put(&format!("settings/{}", percent::encode(&name)), &json!({ "value": null }))
                .await?;
            session.print_success(&format!("{name} has its default again."), &Value::Null)
        }
    }
}
