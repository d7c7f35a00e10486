//! `posthouse alias`: aliases and their targets.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{AccountInput, AliasInput, AliasPage, AliasView, DeadTarget};
use serde_json::json;

use super::{
    CliSession,
    accounts::{ListArguments, SetArguments},
    output::TableColumn,
};

const ALIASES: &[TableColumn<AliasView>] = &[
    ("ALIAS", |alias| json!(alias.account.name)),
    ("DOMAIN", |alias| json!(alias.account.domain_name)),
    ("TARGETS", |alias| json!(alias.targets)),
    ("UNKNOWN TARGETS", |alias| alias.dead_targets.iter().map(format_dead_target).collect()),
];

#[derive(Debug, Subcommand)]
pub enum AliasCommand {
    /// List aliases.
    List(ListArguments),
    /// Add an alias: a name or a pattern with `*` and `?`.
    #[command(
        after_help = "Examples:\n  posthouse alias add sales anna bob@other.example\n  posthouse alias add '*' postmaster"
    )]
    Add {
        /// Name or pattern.
        name: String,
        /// Addresses or names that receive the mail.
        #[arg(required = true)]
        targets: Vec<String>,
    },
    /// Change fields of an alias: `'targets=["anna","ben"]' description=Sales`.
    Set(SetArguments),
    /// Remove an alias.
    Remove {
        /// Name or pattern.
        name: String,
    },
}

pub(super) async fn alias(session: &CliSession, command: AliasCommand) -> Result<()> {
    match command {
        AliasCommand::List(list) => {
            let page = session.get_as::<AliasPage>(&list.list_path("aliases")).await?;
            session.print_rows(&page.json, &page.items, Some(page.total), ALIASES)
        }
        AliasCommand::Add { name, targets } => {
            let input = AliasInput { account: AccountInput::named(&name), targets };
            let created = session.post("aliases", &input).await?;
            session.print_success(
                &format!("Mail for {name} is delivered to {}.", input.targets.join(", ")),
                &created,
            )
        }
        AliasCommand::Set(change) => session.set("aliases", &change).await,
        AliasCommand::Remove { name } => session.remove("aliases", &name).await,
    }
}

fn format_dead_target(target: &DeadTarget) -> String {
    let removed = if target.removed.is_some() { " (removed user)" } else { "" };
    format!("{}{removed}", target.address)
}
