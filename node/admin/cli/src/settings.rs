//! `posthouse setting`: cluster-wide settings.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{SettingInput, SettingView};
use posthouse_net::percent;
use serde_json::{Value, json};

use super::{CliSession, output::TableColumn, units::parse_value};

const SETTINGS: &[TableColumn<SettingView>] = &[
    ("SETTING", |setting| json!(setting.name)),
    ("VALUE", |setting| json!(setting.value)),
    ("DEFAULT", |setting| json!(setting.default)),
    ("DESCRIPTION", |setting| json!(setting.description)),
];

#[derive(Debug, Subcommand)]
pub enum SettingCommand {
    /// List settings.
    List,
    /// Change a setting.
    Set {
        /// Name of the setting.
        name: String,
        /// The new value. Sizes and durations accept units, such as 500MB or 2h; 1 MB is 1024 KB.
        value: String,
    },
    /// Reset a setting to its default.
    Reset {
        /// Name of the setting.
        name: String,
    },
}

pub(super) async fn setting(session: &CliSession, command: SettingCommand) -> Result<()> {
    let path = |name: &str| format!("settings/{}", percent::encode(name));
    match command {
        SettingCommand::List => {
            let settings = session.get_as::<Vec<SettingView>>("settings").await?;
            session.print_rows(&settings.json, &settings.body, None, SETTINGS)
        }
        SettingCommand::Set { name, value } => {
            let value = parse_value(&name, &value)?;
            let input = SettingInput { value };
            session.put(&path(&name), &input).await?;
            session.print_success(&format!("{name} was set to {}.", input.value), &Value::Null)
        }
        SettingCommand::Reset { name } => {
            session.put(&path(&name), &SettingInput { value: Value::Null }).await?;
            session.print_success(&format!("{name} was reset to its default."), &Value::Null)
        }
    }
}
