//! `posthouse migration`: migrates data from another server or from files.

mod progress;
mod report;
mod sources;
mod user_table;

use std::path::PathBuf;

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use posthouse_migration::{
    MigrationJob, MigrationPlan, MigrationSettings,
    api::{
        DiscoveredOwner, DiscoveredOwnerList, MigrationCutoverInput, MigrationInput, MigrationList,
        MigrationRunInput, MigrationUserInput, MigrationUserList, MigrationUserView,
        MigrationUsersInput,
    },
};
use serde_json::json;
use uuid::Uuid;

use self::{
    progress::wait_for_runs,
    sources::{MigrationSources, SourcesWithPasswords},
};
use super::{
    CliSession, accounts::set_fields, output::TableColumn, output::sanitized,
    relay::SmtpServerArguments,
};

const MIGRATION_COLUMNS: &[TableColumn<MigrationPlan>] = &[
    ("MIGRATION", |plan| json!(plan.settings.name)),
    ("STATE", |plan| json!(plan.state)),
    ("SPLIT DOMAIN", |plan| json!(plan.settings.shares_domain)),
];
const DISCOVERED_COLUMNS: &[TableColumn<DiscoveredOwner>] = &[
    ("SOURCE NAME", |owner| json!(owner.login)),
    ("LOCAL USER", |owner| json!(owner.user)),
    ("FILES", |owner| json!(owner.paths)),
];

#[derive(Debug, Args)]
pub struct MigrationSelector {
    /// Name or ID of the migration.
    name: String,
}

#[derive(Debug, Args)]
pub struct UserSelection {
    /// Name of the migration.
    name: String,
    /// Local user names or addresses. Defaults to all users of the migration.
    users: Vec<String>,
    /// Do not wait for completion.
    #[arg(long)]
    no_wait: bool,
}

#[derive(Debug, Args)]
pub struct AddUsersArguments {
    /// Name of the migration.
    name: String,
    /// USER, or USER=NAME if the login name on the source server is not the user's address.
    users: Vec<String>,
    /// Add all users of this domain.
    #[arg(long)]
    domain: Option<String>,
    /// With --domain: use the user name without the domain as the login name on the source server.
    #[arg(long, requires = "domain")]
    short_names: bool,
    /// Add all local users who were found in the file source.
    #[arg(long)]
    found: bool,
    /// A CSV file with the columns User, Source username and Source password, or `-` for standard
    /// input. Without a header line, the columns are in this order.
    #[arg(long)]
    file: Option<PathBuf>,
    /// Character encoding of the file, such as windows-1252. Guessed by default.
    #[arg(long, value_name = "NAME", value_parser = posthouse_text::charset, requires = "file")]
    charset: Option<&'static posthouse_text::Encoding>,
    /// Show the result for each line of the file without adding anybody.
    #[arg(long, requires = "file", conflicts_with_all = ["users", "domain", "found"])]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub struct CutoverArguments {
    /// Name of the migration.
    name: String,
    /// Local user names or addresses.
    #[arg(required_unless_present_any = ["domain", "all"])]
    users: Vec<String>,
    /// Cut over all users of this domain.
    #[arg(long, conflicts_with = "users")]
    domain: Option<String>,
    /// Cut over all users of the migration.
    #[arg(long, conflicts_with_all = ["users", "domain"])]
    all: bool,
    /// Revert the cutover. Mail that was delivered to this server in the meantime remains
    /// here.
    #[arg(long)]
    back: bool,
    /// Do not wait for the final run.
    #[arg(long)]
    no_wait: bool,
}

#[derive(Debug, Subcommand)]
pub enum MigrationCommand {
    /// List migrations.
    List,
    /// Create a migration and define its sources of mail, calendars and contacts. Nothing is copied
    /// yet.
    #[command(
        after_help = "Examples:\n  posthouse migration add old --imap old.example.com --administrator admin\n  posthouse migration add old --imap old.example.com --dav https://old.example.com/dav/\n  posthouse migration add old --imap mail.example.com --exchange EXAMPLE/migration --ews https://mail.example.com/\n  posthouse migration add archives --files /srv/old-mail"
    )]
    Add {
        /// A name for the migration.
        name: String,
        /// A source folder that is not migrated, with its subfolders. `*` matches any text. Can be
        /// repeated.
        #[arg(long, value_name = "FOLDER")]
        exclude: Vec<String>,
        #[command(flatten)]
        origins: Box<MigrationSources>,
    },
    /// Show the settings of a migration.
    Show(MigrationSelector),
    /// Change the settings of a migration: at_once=8, every_minutes=15.
    Set {
        /// Name of the migration.
        name: String,
        /// Settings as field=value.
        fields: Vec<String>,
        /// Replace the source folders that are not migrated. `*` matches any text. Can be repeated;
        /// an empty value clears the list.
        #[arg(long, value_name = "FOLDER")]
        exclude: Vec<String>,
        /// New sources or passwords. To change one of them, specify all sources and passwords
        /// again.
        #[command(flatten)]
        origins: Box<MigrationSources>,
    },
    /// List the users found in a file source, and the local users that they map to.
    Found(MigrationSelector),
    /// Add users to a migration, or change their names and passwords on the source server.
    #[command(name = "users")]
    People(AddUsersArguments),
    /// Remove users from a migration. Data that was already migrated remains.
    #[command(name = "remove-users")]
    Drop {
        /// Name of the migration.
        name: String,
        /// Local user names or addresses.
        #[arg(required = true)]
        users: Vec<String>,
    },
    /// Sign in to the source and count the items. Nothing is stored.
    Survey(UserSelection),
    /// Perform a dry run: like `survey`, but also report what would not be migrated and estimate
    /// the duration. Nothing is stored.
    DryRun(UserSelection),
    /// Copy new items once.
    Run(UserSelection),
    /// Copy new items continuously for all users who have not been cut over.
    Start(MigrationSelector),
    /// Stop all runs. The next run resumes where they stopped.
    Stop(MigrationSelector),
    /// Show the progress of each user.
    Status(MigrationSelector),
    /// Show what the source has, what has arrived, and each item that was changed or left behind.
    Report {
        /// Name of the migration.
        name: String,
        /// Local user name or address. Without it, all users are shown, but not their folders.
        user: Option<String>,
    },
    /// Enable split-domain routing: relay mail to the source server for users who have not been
    /// cut over and for unknown addresses.
    Share {
        /// Name of the migration.
        name: String,
        /// The domain that both servers share.
        domain: String,
        #[command(flatten)]
        server: SmtpServerArguments,
    },
    /// Cut users over to this server. Their mail is delivered here from now on, and a final run
    /// copies the remaining items.
    #[command(name = "cutover")]
    Switch(CutoverArguments),
    /// Finish a migration. Its passwords are deleted, its reports are kept, and mail for all its
    /// users is delivered here.
    Finish(MigrationSelector),
    /// Remove a migration and its reports. Data that was already migrated remains.
    Remove(MigrationSelector),
}

/// Returns the API path of the migration with this name or id.
async fn path(session: &CliSession, name: &str) -> Result<String> {
    let id = session.listed_id("migrations", "/settings/name", "migration", name).await?;
    Ok(format!("migrations/{id}"))
}

/// Resolves the name of a user or a room.
async fn account_id(session: &CliSession, name: &str) -> Result<Uuid> {
    let id = match session.id("users", name).await {
        Ok(id) => id,
        Err(error) => session.id("resources", name).await.map_err(|_| error)?,
    };
    Ok(id.parse()?)
}

/// Resolves user names to ids. Returns `None`, which selects all users, if no names are given.
async fn user_ids(session: &CliSession, users: &[String]) -> Result<Option<Vec<Uuid>>> {
    let mut ids = Vec::new();
    for user in users {
        ids.push(account_id(session, user).await?);
    }
    Ok(Some(ids).filter(|ids| !ids.is_empty()))
}

async fn domain_id(session: &CliSession, domain: Option<String>) -> Result<Option<Uuid>> {
    match domain {
        Some(domain) => Ok(Some(session.id("domains", &domain).await?.parse()?)),
        None => Ok(None),
    }
}

/// Returns whether `user` is one of `ids`. `None` selects all users.
fn is_among(ids: Option<&[Uuid]>, user: &MigrationUserView) -> bool {
    ids.is_none_or(|ids| ids.contains(&user.person.account))
}

async fn run_job(session: &CliSession, job: MigrationJob, selection: UserSelection) -> Result<()> {
    let path = path(session, &selection.name).await?;
    let input = MigrationRunInput { job, users: user_ids(session, &selection.users).await? };
    let all = session.post(&format!("{path}/runs"), &input).await?;
    if selection.no_wait {
        return session.print_success(
            "The run has started. `posthouse migration status` shows its progress.",
            &all,
        );
    }
    wait_for_runs(session, &path, |user| is_among(input.users.as_deref(), user), false).await
}

async fn run_action(
    session: &CliSession,
    which: MigrationSelector,
    what: &str,
    message: &str,
) -> Result<()> {
    let path = path(session, &which.name).await?;
    session.post(&format!("{path}/{what}"), &json!({})).await?;
    session.print_success(message, &session.get(&path).await?)
}

pub(super) async fn migration(session: &CliSession, command: MigrationCommand) -> Result<()> {
    use MigrationCommand as C;
    match command {
        C::List => {
            let plans = session.get_as::<MigrationList>("migrations").await?;
            session.print_rows(&plans.json, &plans.items, None, MIGRATION_COLUMNS)
        }
        C::Add { name, exclude, origins } => add(session, &name, exclude, &origins).await,
        C::Show(which) => {
            session.print_object(&session.get(&path(session, &which.name).await?).await?)
        }
        C::Set { name, fields, exclude, origins } => {
            set(session, &name, &fields, exclude, &origins).await
        }
        C::Found(which) => list_owners(session, &which.name).await,
        C::People(arguments) => add_users(session, arguments).await,
        C::Drop { name, users } => {
            let path = path(session, &name).await?;
            for id in user_ids(session, &users).await?.unwrap_or_default() {
                session.delete(&format!("{path}/people/{id}")).await?;
            }
            print_users(session, &progress::fetch(session, &path).await?, "The users were removed.")
        }
        C::Survey(selection) => run_job(session, MigrationJob::Survey, selection).await,
        C::DryRun(selection) => run_job(session, MigrationJob::DryRun, selection).await,
        C::Run(selection) => run_job(session, MigrationJob::Copy, selection).await,
        C::Start(which) => {
            run_action(
                session,
                which,
                "start",
                "Users are synchronised continuously until their cutover.",
            )
            .await
        }
        C::Stop(which) => {
            run_action(
                session,
                which,
                "stop",
                "All runs were stopped. The next run resumes where they stopped.",
            )
            .await
        }
        C::Finish(which) => {
            let path = path(session, &which.name).await?;
            let left = progress::unswitched_users_warning(session, &path).await?;
            let message =
                format!("The migration is finished, and its passwords were deleted.{left}");
            run_action(session, which, "finish", &message).await
        }
        C::Status(which) => {
            let path = path(session, &which.name).await?;
            progress::print(session, &progress::fetch(session, &path).await?)
        }
        C::Report { name, user } => {
            let path = path(session, &name).await?;
            match user {
                Some(user) => report::print_user(session, &path, &user).await,
                None => report::print_all(session, &path).await,
            }
        }
        C::Share { name, domain, server } => share_domain(session, &name, &domain, server).await,
        C::Switch(arguments) => cut_over(session, arguments).await,
        C::Remove(which) => {
            let path = path(session, &which.name).await?;
            let left = progress::unswitched_users_warning(session, &path).await?;
            let removed = session.delete(&path).await?;
            session.print_success(
                &format!("The migration was removed. The migrated data remains.{left}"),
                &removed,
            )
        }
    }
}

async fn add(
    session: &CliSession,
    name: &str,
    excluded_folders: Vec<String>,
    sources: &MigrationSources,
) -> Result<()> {
    let SourcesWithPasswords { origins, passwords } = sources.read()?;
    if origins.is_empty() {
        bail!("specify a source with --imap, --dav, --ews or --files");
    }
    let settings = MigrationSettings { excluded_folders, ..MigrationSettings::new(name, origins) };
    let plan = session.post("migrations", &MigrationInput { settings, passwords }).await?;
    let text = format!(
        "The migration {name} was added.\nNext, add the users: posthouse migration users {name} --domain DOMAIN"
    );
    session.print_success(&text, &plan)
}

/// Changes the settings of a migration. They are edited as JSON, because the administrator names
/// the fields and the node validates their values.
async fn set(
    session: &CliSession,
    name: &str,
    fields: &[String],
    mut excluded_folders: Vec<String>,
    sources: &MigrationSources,
) -> Result<()> {
    let path = path(session, name).await?;
    let mut settings = json!(session.get_as::<MigrationPlan>(&path).await?.settings);
    set_fields(&mut settings, fields)?;
    if !excluded_folders.is_empty() {
        excluded_folders.retain(|pattern| !pattern.is_empty());
        settings["excluded_folders"] = json!(excluded_folders);
    }
    let SourcesWithPasswords { origins, passwords } = sources.read()?;
    if !origins.is_empty() {
        settings["origins"] = json!(origins);
    }
    let plan = session.put(&path, &json!({ "settings": settings, "passwords": passwords })).await?;
    session.print_success("The migration was changed.", &plan)
}

/// Lists the owners of the files in a file source.
async fn list_owners(session: &CliSession, name: &str) -> Result<()> {
    let path = path(session, name).await?;
    let found = session.get_as::<DiscoveredOwnerList>(&format!("{path}/found")).await?;
    session.print_rows(&found.json, &found.items, None, DISCOVERED_COLUMNS)?;
    for problem in &found.problems {
        eprintln!("{}", sanitized(problem));
    }
    Ok(())
}

async fn add_users(session: &CliSession, arguments: AddUsersArguments) -> Result<()> {
    let AddUsersArguments { name, users, domain, short_names, found, file, charset, dry_run } =
        arguments;
    let path = path(session, &name).await?;
    if let Some(file) = file {
        user_table::import(session, &path, &file, charset, dry_run).await?;
    }
    if dry_run {
        return Ok(());
    }
    let mut people = Vec::from_iter(users.iter().map(|user| {
        let (user, login) = user.split_once('=').unwrap_or((user, ""));
        MigrationUserInput { user: user.to_owned(), login: login.to_owned(), password: None }
    }));
    if found {
        let owners =
            session.get_as::<DiscoveredOwnerList>(&format!("{path}/found")).await?.body.items;
        people.extend(owners.into_iter().filter_map(|DiscoveredOwner { user, login, .. }| {
            Some(MigrationUserInput { user: user?, login, password: None })
        }));
    }
    let input =
        MigrationUsersInput { people, domain: domain_id(session, domain).await?, short_names };
    let all = session.post_as::<MigrationUserList>(&format!("{path}/people"), &input).await?;
    print_users(session, &all, "The users were saved.")
}

/// Prints the users after a write, and whether it had an effect.
fn print_users(session: &CliSession, users: &MigrationUserList, done: &str) -> Result<()> {
    progress::print(session, users)?;
    session.print_outcome(done);
    Ok(())
}

/// Enables split-domain routing to `server`.
async fn share_domain(
    session: &CliSession,
    name: &str,
    domain: &str,
    server: SmtpServerArguments,
) -> Result<()> {
    let (path, id) = (path(session, name).await?, session.id("domains", domain).await?);
    session.put(&format!("domains/{id}/split-domain"), &server.into_input()?).await?;
    let mut settings = session.get_as::<MigrationPlan>(&path).await?.body.settings;
    settings.shares_domain = true;
    let plan = session.put(&path, &MigrationInput { settings, passwords: Vec::new() }).await?;
    session.print_success(
        "Mail for users who have not been cut over is relayed to the source server.",
        &plan,
    )
}

async fn cut_over(session: &CliSession, arguments: CutoverArguments) -> Result<()> {
    let CutoverArguments { name, users, domain, all: _, back, no_wait } = arguments;
    let (path, users) = (path(session, &name).await?, user_ids(session, &users).await?);
    let input = MigrationCutoverInput { users, domain: domain_id(session, domain).await?, back };
    let all = session.post_as::<MigrationUserList>(&format!("{path}/switch"), &input).await?;
    if back || no_wait {
        let done = if back { "The cutover was reverted." } else { "The cutover has started." };
        return print_users(session, &all, done);
    }
    let is_selected = |user: &MigrationUserView| {
        is_among(input.users.as_deref(), user) && input.domain.is_none_or(|id| user.domain == id)
    };
    wait_for_runs(session, &path, is_selected, true).await?;
    session.print_outcome("The users were cut over.");
    Ok(())
}
