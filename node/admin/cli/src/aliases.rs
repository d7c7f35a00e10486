//! `posthouse alias`: aliases and their targets.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{AccountInput, AliasInput, AliasPage, AliasView, UnresolvedTarget};
use serde_json::json;

use super::{
    CliSession,
    accounts::{ListArguments, SetArguments},
    address_conflicts::{self, ConvertArguments},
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
        after_help = "Examples:\n  posthouse alias add sales anna bob@other.example\n  posthouse alias add '*' postmaster\n  posthouse alias add info@second.example anna@example.com"
    )]
    Add {
        /// Name or pattern, optionally followed by `@` and the domain.
        name: String,
        /// Domain of the alias. Defaults to the primary domain.
        #[arg(long)]
        domain: Option<String>,
        /// Addresses or names that receive the mail.
        #[arg(required = true)]
        targets: Vec<String>,
        /// Take the address from the account that has it.
        #[arg(long)]
        take_over: bool,
    },
    /// Change fields of an alias: `'targets=["anna","ben"]' description=Sales`.
    Set(SetArguments),
    /// Remove an alias.
    Remove {
        /// Name, pattern or ID.
        name: String,
    },
    /// List the addresses that several accounts have.
    Conflicts,
    /// Take an address from all its owners but one. An alias that loses it is removed.
    #[command(after_help = "Example:\n  posthouse alias resolve sales@example.com group")]
    Resolve {
        /// The full address.
        address: String,
        /// The kind, name or ID of the account that keeps the address.
        owner: String,
    },
    /// Replace the aliases that have addresses of a user with that user's forwarding.
    #[command(after_help = "Example:\n  posthouse alias convert --all --dry-run")]
    Convert(ConvertArguments),
}

pub(super) async fn alias(session: &CliSession, command: AliasCommand) -> Result<()> {
    match command {
        AliasCommand::List(list) => {
            let page = session.get_as::<AliasPage>(&list.list_path("aliases")).await?;
            session.print_rows(&page.json, &page.items, Some(page.total), ALIASES)
        }
        AliasCommand::Add { name, domain, targets, take_over } => {
            let named = session.new_account(&name, domain.as_deref()).await?;
            let account = AccountInput { take_over, ..named };
            let input = AliasInput { account, targets };
            let created = session.post("aliases", &input).await?;
            session.print_state(
                &format!("Mail for {name} is delivered to {}.", input.targets.join(", ")),
                &created,
            )
        }
        AliasCommand::Set(change) => session.set("aliases", &change).await,
        AliasCommand::Remove { name } => session.remove("aliases", &name).await,
        AliasCommand::Conflicts => address_conflicts::list(session).await,
        AliasCommand::Resolve { address, owner } => {
            address_conflicts::resolve(session, &address, &owner).await
        }
        AliasCommand::Convert(arguments) => address_conflicts::convert(session, arguments).await,
    }
}

fn format_dead_target(target: &UnresolvedTarget) -> String {
    let removed = if target.removed.is_some() { " (removed user)" } else { "" };
    format!("{}{removed}", target.address)
}
