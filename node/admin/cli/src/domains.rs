//! `posthouse domain`: mail domains.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{DomainInput, DomainView};
use posthouse_directory::name;
use serde_json::{Value, json};

use super::{
    CliSession,
    accounts::SetArguments,
    leavers::{self, LeaverArguments},
    output::TableColumn,
    units::format_size,
};

const DOMAINS: &[TableColumn<DomainView>] = &[
    ("DOMAIN", |domain| json!(domain.name)),
    ("PRIMARY", |domain| json!(domain.primary)),
    ("ALIASES", |domain| json!(domain.aliases)),
    ("USERS", |domain| json!(domain.users)),
    ("MAX USERS", |domain| json!(domain.max_users)),
    ("MAX MESSAGE", |domain| json!(domain.max_message_bytes.map(format_size))),
    ("DESCRIPTION", |domain| json!(domain.description)),
];

#[derive(Debug, Subcommand)]
pub enum DomainCommand {
    /// List domains.
    List,
    /// Add a domain.
    Add {
        /// Domain name.
        name: String,
    },
    /// Rename a domain. The old name remains as a domain alias.
    Rename {
        /// Current name.
        name: String,
        /// New name.
        to: String,
    },
    /// Add a domain alias.
    AddAlias {
        /// Domain name.
        name: String,
        /// The alias.
        alias: String,
    },
    /// Remove a domain alias. Stored addresses in it change to the domain's name.
    RemoveAlias {
        /// Domain name.
        name: String,
        /// The alias.
        alias: String,
        /// Remove the alias although it is in use.
        #[arg(long)]
        force: bool,
    },
    /// Show or set the steps that follow when the directory disables or deletes a user.
    LeaverPolicy(leavers::policy::PolicyArguments),
    /// Show or set how mail for a domain's disabled or expired users is handled.
    #[command(
        after_help = "Examples:\n  posthouse domain leaver-mail example.com\n  posthouse domain leaver-mail example.com reject\n  posthouse domain leaver-mail example.com --outside true"
    )]
    LeaverMail {
        /// Domain name.
        name: String,
        #[command(flatten)]
        mail: LeaverArguments,
        /// Whether mail for disabled or expired users may be forwarded to external addresses.
        #[arg(long)]
        outside: Option<bool>,
    },
    /// Change fields of a domain: `description='Branch in Oslo' 'aliases=["example.no"]' primary=true`.
    #[command(
        after_help = "Example:\n  posthouse domain set example.com max_users=50 max_message_bytes=20MB\n\nThe value 0 removes a limit."
    )]
    Set(SetArguments),
    /// Remove a domain that has no accounts.
    Remove {
        /// Domain name.
        name: String,
        /// Remove the domain although aliases, contacts or forwards refer to addresses in it.
        #[arg(long)]
        force: bool,
    },
}

pub(super) async fn domain(session: &CliSession, command: DomainCommand) -> Result<()> {
    match command {
        DomainCommand::List => {
            let domains = session.get_as::<Vec<DomainView>>("domains").await?;
            session.print_rows(&domains.json, &domains.body, None, DOMAINS)
        }
        DomainCommand::Add { name } => {
            let input = DomainInput { name: name.clone(), ..DomainInput::default() };
            let created = session.post("domains", &input).await?;
            session.print_success(&format!("The domain {name} was added."), &created)
        }
        DomainCommand::Rename { name, to } => rename(session, &name, &to).await,
        DomainCommand::AddAlias { name, alias } => {
            let add_alias = |domain: &mut DomainInput| domain.aliases.push(alias.clone());
            session.edit_as("domains", &name, add_alias).await?;
            session.print_success(&format!("{alias} is now an alias of {name}."), &Value::Null)
        }
        DomainCommand::RemoveAlias { name, alias, force } => {
            remove_alias(session, &name, &alias, force).await
        }
        DomainCommand::LeaverPolicy(arguments) => leavers::policy::run(session, &arguments).await,
        DomainCommand::LeaverMail { name, mail, outside } => {
            leavers::mail(session, "domains", &name, mail, outside).await
        }
        DomainCommand::Set(change) => session.set("domains", &change).await,
        DomainCommand::Remove { name, force } => {
            let id = session.id("domains", &name).await?;
            session.delete(&format!("domains/{id}?force={force}")).await?;
            session.print_success(&format!("{name} was removed."), &Value::Null)
        }
    }
}

async fn rename(session: &CliSession, name: &str, to: &str) -> Result<()> {
    let is_renamed = |domain: &DomainView| {
        name::is_same(&domain.name, to) && domain.aliases.iter().any(|one| name::is_same(one, name))
    };
    if session.get_as::<Vec<DomainView>>("domains").await?.iter().any(is_renamed) {
        session.override_changed(false);
    } else {
        let change = |domain: &mut DomainInput| domain.name = to.to_owned();
        session.edit_as("domains", name, change).await?;
    }
    let text = format!("{name} is now {to}; mail for {name} is still delivered.");
    session.print_success(&text, &Value::Null)
}

async fn remove_alias(session: &CliSession, name: &str, alias: &str, force: bool) -> Result<()> {
    let remove = |object: &mut Value| {
        let mut domain: DomainInput = serde_json::from_value(object.take())?;
        domain.aliases.retain(|one| !name::is_same(one, alias));
        *object = serde_json::to_value(DomainInput { force, ..domain })?;
        Ok(())
    };
    session.edit("domains", name, remove).await?;
    let changed = session.client.take_changed();
    session.client.note_changed(changed);
    let state = if changed == Some(false) { "not" } else { "no longer" };
    session.print_state(&format!("{alias} is {state} an alias of {name}."), &Value::Null)
}
