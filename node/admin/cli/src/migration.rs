//! `posthouse migration`: migrates data from another server or from files.

mod progress;
mod sources;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use self::{progress::wait_for_runs, sources::MigrationSources};
use super::{CliSession, accounts::set_fields, output::Column, relay::SmtpServerArguments};

const MIGRATION_COLUMNS: &[Column] = &[
    ("MOVE", "settings.name"),
    ("STATE", "state"),
    ("SHARES THE DOMAIN", "settings.shares_domain"),
];
const DISCOVERED_COLUMNS: &[Column] =
    &[("NAME THERE", "login"), ("USER HERE", "user"), ("FILES", "paths")];

#[derive(Debug, Args)]
pub struct MigrationSelector {
    /// Name of the migration.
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

#[derive(Debug, Subcommand)]
pub enum MigrationCommand {
    /// List migrations.
    List,
    /// Create a migration and define its sources of mail, calendars and contacts. Nothing is copied
    /// yet.
    #[command(
        after_help = "Examples:\n  posthouse migration add old --imap old.example.com --administrator admin\n  posthouse migration add old --imap old.example.com --dav https://old.example.com/dav/\n  posthouse migration add archives --files /srv/old-mail"
    )]
    Add {
        /// A name for the migration.
        name: String,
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
        /// New sources or passwords. To change any of them, give all of them again.
        #[command(flatten)]
        origins: Box<MigrationSources>,
    },
    /// List the users found in a file source, and the local users that they map to.
    Found(MigrationSelector),
    /// Add users to a migration, or change their names and passwords on the source server.
    People {
        /// Name of the migration.
        name: String,
        /// USER, or USER=NAME if the login name on the source server is not the user's address.
        users: Vec<String>,
        /// Add all users of this domain.
        #[arg(long)]
        domain: Option<String>,
        /// The source server identifies the users of --domain by name, without the domain.
        #[arg(long, requires = "domain")]
        short_names: bool,
        /// Add all local users who were found in the file source.
        #[arg(long)]
        found: bool,
        /// A file with lines of the form `local user;source name;source password`, or `-` for
        /// standard input.
        #[arg(long)]
        file: Option<PathBuf>,
    },
    /// Remove users from a migration. Data that was already migrated remains.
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
    #[command(name = "rehearse")]
    DryRun(UserSelection),
    /// Copy new items once.
    Run(UserSelection),
    /// Copy new items continuously for all users who have not been switched.
    Start(MigrationSelector),
    /// Stop all runs. The next run resumes where they stopped.
    Stop(MigrationSelector),
    /// Show the progress of each user.
    Status(MigrationSelector),
    /// Show a user's folders and the items that were not migrated.
    Report {
        /// Name of the migration.
        name: String,
        /// Local user name or address.
        user: String,
    },
    /// Enable split-domain routing: relay mail to the source server for users who have not been
    /// switched and for unknown addresses.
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
    Switch {
        /// Name of the migration.
        name: String,
        /// Local user names or addresses.
        #[arg(required_unless_present_any = ["domain", "all"])]
        users: Vec<String>,
        /// Switch all users of this domain.
        #[arg(long, conflicts_with = "users")]
        domain: Option<String>,
        /// Switch all users of the migration.
        #[arg(long, conflicts_with_all = ["users", "domain"])]
        all: bool,
        /// Switch back to the source server. Mail that was delivered here in the meantime remains
        /// here.
        #[arg(long)]
        back: bool,
        /// Do not wait for the final run.
        #[arg(long)]
        no_wait: bool,
    },
    /// Finish a migration. Its passwords are deleted, its reports are kept, and mail for all its
    /// users is delivered here.
    Finish(MigrationSelector),
    /// Remove a migration and its reports. Data that was already migrated remains.
    Remove(MigrationSelector),
}

fn items(list: &Value) -> &[Value] {
    list["items"].as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the API path of the migration with this name or id.
async fn path(session: &CliSession, name: &str) -> Result<String> {
    let all = session.get("migrations").await?;
    let is_match =
        |plan: &&Value| text(&plan["settings"]["name"]) == name || text(&plan["id"]) == name;
    match items(&all).iter().filter(is_match).collect::<Vec<_>>()[..] {
        [plan] => Ok(format!("migrations/{}", text(&plan["id"]))),
        [] => bail!("there is no move {name}: `posthouse migration list` shows them"),
        _ => bail!("several moves are called {name}: give the id, which `list --json` shows"),
    }
}

/// Resolves user names to ids. Returns `None`, which selects all users, if no names are given.
async fn user_ids(session: &CliSession, users: &[String]) -> Result<Option<Vec<String>>> {
    let mut ids = Vec::new();
    for user in users {
        ids.push(session.id("users", user).await?);
    }
    Ok(Some(ids).filter(|ids| !ids.is_empty()))
}

async fn domain_id(session: &CliSession, domain: Option<String>) -> Result<Option<String>> {
    match domain {
        Some(domain) => session.id("domains", &domain).await.map(Some),
        None => Ok(None),
    }
}

/// Reads lines of the form `user;login;password`. The password is the rest of the line and may
/// contain separators.
fn read_users_file(file: &Path) -> Result<Vec<Value>> {
    let all = match file.to_str() {
        Some("-") => std::io::read_to_string(std::io::stdin()),
        _ => std::fs::read_to_string(file),
    };
    let all = all.with_context(|| format!("{} cannot be read", file.display()))?;
    let person = |line: &str| {
        let mut parts = line.splitn(3, [';', '\t']);
        let (user, login) = (parts.next(), parts.next().unwrap_or_default());
        json!({ "user": user, "login": login, "password": parts.next().filter(|it| !it.is_empty()) })
    };
    Ok(all
        .trim_start_matches('\u{feff}')
        .lines()
        .filter(|line| !line.trim().is_empty())
        .map(person)
        .collect())
}

async fn run_job(session: &CliSession, job: &str, selection: UserSelection) -> Result<()> {
    let (path, users) =
        (path(session, &selection.name).await?, user_ids(session, &selection.users).await?);
    let all = session.post(&format!("{path}/runs"), &json!({ "job": job, "users": users })).await?;
    if selection.no_wait {
        return session
            .print_success("It runs. `posthouse migration status` shows how far it is.", &all);
    }
    let is_selected =
        |one: &Value| users.as_ref().is_none_or(|ids| ids.iter().any(|id| one["account"] == **id));
    wait_for_runs(session, &path, is_selected, false).await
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
        C::List => session.print_list(&session.get("migrations").await?, MIGRATION_COLUMNS),
        C::Add { name, origins } => {
            let (origins, passwords) = origins.read()?;
            if origins.is_empty() {
                bail!("say where from: --imap, --dav or --files");
            }
            let body =
                json!({ "settings": { "name": name, "origins": origins }, "passwords": passwords });
            let plan = session.post("migrations", &body).await?;
            session.print_success(
                &format!("Next, say who moves: posthouse migration people {name} --domain DOMAIN"),
                &plan,
            )
        }
        C::Show(which) => {
            session.print_object(&session.get(&path(session, &which.name).await?).await?)
        }
        C::Set { name, fields, origins } => {
            let path = path(session, &name).await?;
            let mut settings = session.get(&path).await?["settings"].take();
            set_fields(&mut settings, &fields)?;
            let (origins, passwords) = origins.read()?;
            if !origins.is_empty() {
                settings["origins"] = origins.into();
            }
            let plan = session
                .put(&path, &json!({ "settings": settings, "passwords": passwords }))
                .await?;
            session.print_success("Changed.", &plan)
        }
        C::Found(which) => {
            let found =
                session.get(&format!("{}/found", path(session, &which.name).await?)).await?;
            session.print_list(&found, DISCOVERED_COLUMNS)?;
            for problem in found["problems"].as_array().into_iter().flatten() {
                eprintln!("{}", progress::sanitized_text(problem));
            }
            Ok(())
        }
        C::People { name, users, domain, short_names, found, file } => {
            let path = path(session, &name).await?;
            let mut people = file.as_deref().map(read_users_file).transpose()?.unwrap_or_default();
            people.extend(users.iter().map(|user| {
                let (user, login) = user.split_once('=').unwrap_or((user, ""));
                json!({ "user": user, "login": login })
            }));
            if found {
                let found = session.get(&format!("{path}/found")).await?;
                let known = items(&found).iter().filter(|one| one["user"].is_string());
                people
                    .extend(known.map(|one| json!({ "user": one["user"], "login": one["login"] })));
            }
            let body = json!({ "people": people, "domain": domain_id(session, domain).await?, "short_names": short_names });
            progress::print(session, &session.post(&format!("{path}/people"), &body).await?)
        }
        C::Drop { name, users } => {
            let path = path(session, &name).await?;
            for id in user_ids(session, &users).await?.unwrap_or_default() {
                session.delete(&format!("{path}/people/{id}")).await?;
            }
            progress::print(session, &session.get(&format!("{path}/people")).await?)
        }
        C::Survey(selection) => run_job(session, "survey", selection).await,
        C::DryRun(selection) => run_job(session, "rehearsal", selection).await,
        C::Run(selection) => run_job(session, "copy", selection).await,
        C::Start(which) => {
            run_action(session, which, "start", "Who is not switched is kept up to date.").await
        }
        C::Stop(which) => {
            run_action(session, which, "stop", "Stopped. The next run goes on from there.").await
        }
        C::Finish(which) => {
            let left =
                progress::unswitched_users_warning(session, &path(session, &which.name).await?)
                    .await?;
            let message = format!("Finished. Its passwords are gone.{left}");
            run_action(session, which, "finish", &message).await
        }
        C::Status(which) => {
            let path = path(session, &which.name).await?;
            progress::print(session, &session.get(&format!("{path}/people")).await?)
        }
        C::Report { name, user } => {
            let (path, user) = (path(session, &name).await?, session.id("users", &user).await?);
            progress::report(session, &session.get(&format!("{path}/people/{user}/report")).await?)
        }
        C::Share { name, domain, server } => {
            let (path, id) = (path(session, &name).await?, session.id("domains", &domain).await?);
            session.put(&format!("domains/{id}/elsewhere"), &server.into_request_body()?).await?;
            let mut settings = session.get(&path).await?["settings"].take();
            settings["shares_domain"] = true.into();
            let plan = session.put(&path, &json!({ "settings": settings })).await?;
            session.print_success("Who is not switched gets mail at the old server.", &plan)
        }
        C::Switch { name, users, domain, all: _, back, no_wait } => {
            let (path, users) = (path(session, &name).await?, user_ids(session, &users).await?);
            let domain = domain_id(session, domain).await?;
            let body = json!({ "users": users, "domain": domain, "back": back });
            let all = session.post(&format!("{path}/switch"), &body).await?;
            if back || no_wait {
                return progress::print(session, &all);
            }
            let is_selected = |one: &Value| {
                users.as_ref().is_none_or(|ids| ids.iter().any(|id| one["account"] == **id))
                    && domain.as_ref().is_none_or(|id| one["domain"] == **id)
            };
            wait_for_runs(session, &path, is_selected, true).await
        }
        C::Remove(which) => {
            let path = path(session, &which.name).await?;
            let left = progress::unswitched_users_warning(session, &path).await?;
            let removed = session.delete(&path).await?;
            session.print_success(&format!("Removed. What has come stays.{left}"), &removed)
        }
    }
}
