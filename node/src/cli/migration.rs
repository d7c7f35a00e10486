//! `posthouse migration`: moving here from another server, or from files.

mod origins;
mod progress;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use self::{origins::Origins, progress::follow};
use super::{Session, accounts::set_fields, output::Column, relay::Server};

const MOVES: &[Column] = &[
    ("MOVE", "settings.name"),
    ("STATE", "state"),
    ("SHARES THE DOMAIN", "settings.shares_domain"),
];
const FOUND: &[Column] = &[("NAME THERE", "login"), ("USER HERE", "user"), ("FILES", "paths")];

#[derive(Debug, Args)]
pub(super) struct Which {
    /// Name of the move.
    name: String,
}

#[derive(Debug, Args)]
pub(super) struct Who {
    /// Name of the move.
    name: String,
    /// Names or addresses here; all of the move if left out.
    users: Vec<String>,
    /// Do not wait for the end.
    #[arg(long)]
    no_wait: bool,
}

#[derive(Debug, Subcommand)]
pub(super) enum MigrationCommand {
    /// List the moves.
    List,
    /// Say where mail, calendars and contacts are. Nothing is fetched yet.
    #[command(
        after_help = "Examples:\n  posthouse migration add old --imap old.example.com --administrator admin\n  posthouse migration add old --imap old.example.com --dav https://old.example.com/dav/\n  posthouse migration add archives --files /srv/old-mail"
    )]
    Add {
        /// What the move is called.
        name: String,
        #[command(flatten)]
        origins: Box<Origins>,
    },
    /// Show what was chosen.
    Show(Which),
    /// Change it: at_once=8, every_minutes=15.
    Set {
        /// Name of the move.
        name: String,
        /// field=value
        fields: Vec<String>,
        /// Other origins, or other passwords: all of them are given anew.
        #[command(flatten)]
        origins: Box<Origins>,
    },
    /// Show who has files at its place, and who that is here.
    Found(Which),
    /// Add people, or change their names and passwords at the old server.
    People {
        /// Name of the move.
        name: String,
        /// USER, or USER=NAME where the old server does not know them by their address.
        users: Vec<String>,
        /// All users of this domain.
        #[arg(long)]
        domain: Option<String>,
        /// The old server knows those of --domain by their names alone.
        #[arg(long, requires = "domain")]
        short_names: bool,
        /// All who have files at its place and are users here.
        #[arg(long)]
        found: bool,
        /// Lines of `user here;name there;password there`; `-` for standard input.
        #[arg(long)]
        file: Option<PathBuf>,
    },
    /// Take people out of it. What has come stays.
    Drop {
        /// Name of the move.
        name: String,
        /// Names or addresses here.
        #[arg(required = true)]
        users: Vec<String>,
    },
    /// Sign on there and count. Stores nothing.
    Survey(Who),
    /// Also say what would not come, and how long it takes. Stores nothing.
    Rehearse(Who),
    /// Bring what is new, once.
    Run(Who),
    /// Bring what is new again and again, for all who are not switched.
    Start(Which),
    /// End all runs. The next one goes on from there.
    Stop(Which),
    /// Show how far everybody is.
    Status(Which),
    /// Show somebody's folders, and what did not come.
    Report {
        /// Name of the move.
        name: String,
        /// Name or address here.
        user: String,
    },
    /// Pass mail on to the old server for who is not switched yet, and for addresses that are unknown here.
    Share {
        /// Name of the move.
        name: String,
        /// The domain that both servers have.
        domain: String,
        #[command(flatten)]
        server: Server,
    },
    /// From now on these people work here: their mail is delivered here, and they get a last run.
    Switch {
        /// Name of the move.
        name: String,
        /// Names or addresses here.
        #[arg(required_unless_present_any = ["domain", "all"])]
        users: Vec<String>,
        /// All of this domain.
        #[arg(long, conflicts_with = "users")]
        domain: Option<String>,
        /// All of the move.
        #[arg(long, conflicts_with_all = ["users", "domain"])]
        all: bool,
        /// Back to the old server. What came here meanwhile stays here.
        #[arg(long)]
        back: bool,
        /// Do not wait for the last run.
        #[arg(long)]
        no_wait: bool,
    },
    /// End it: its passwords go, its reports stay, and mail of all its people is delivered here.
    Finish(Which),
    /// Remove it with its reports. What has come stays.
    Remove(Which),
}

fn items(list: &Value) -> &[Value] {
    list["items"].as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The path of a move.
async fn path(session: &Session, name: &str) -> Result<String> {
    let all = session.get("migrations").await?;
    let is_it =
        |plan: &&Value| text(&plan["settings"]["name"]) == name || text(&plan["id"]) == name;
    match items(&all).iter().filter(is_it).collect::<Vec<_>>()[..] {
        [plan] => Ok(format!("migrations/{}", text(&plan["id"]))),
        [] => bail!("there is no move {name}: `posthouse migration list` shows them"),
        _ => bail!("several moves are called {name}: give the id, which `list --json` shows"),
    }
}

/// `None`: all.
async fn ids(session: &Session, users: &[String]) -> Result<Option<Vec<String>>> {
    let mut ids = Vec::new();
    for user in users {
        ids.push(session.id("users", user).await?);
    }
    Ok(Some(ids).filter(|ids| !ids.is_empty()))
}

async fn domain_id(session: &Session, domain: Option<String>) -> Result<Option<String>> {
    match domain {
        Some(domain) => session.id("domains", &domain).await.map(Some),
        None => Ok(None),
    }
}

/// The password is the rest of its line, whatever is in it.
fn people_in(file: &Path) -> Result<Vec<Value>> {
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

async fn run(session: &Session, job: &str, who: Who) -> Result<()> {
    let (path, users) = (path(session, &who.name).await?, ids(session, &who.users).await?);
    let all = session.post(&format!("{path}/runs"), &json!({ "job": job, "users": users })).await?;
    if who.no_wait {
        return session.done("It runs. `posthouse migration status` shows how far it is.", &all);
    }
    let is_meant =
        |one: &Value| users.as_ref().is_none_or(|ids| ids.iter().any(|id| one["account"] == **id));
    follow(session, &path, is_meant, false).await
}

async fn order(session: &Session, which: Which, what: &str, says: &str) -> Result<()> {
    let path = path(session, &which.name).await?;
    session.post(&format!("{path}/{what}"), &json!({})).await?;
    session.done(says, &session.get(&path).await?)
}

pub(super) async fn migration(session: &Session, command: MigrationCommand) -> Result<()> {
    use MigrationCommand as C;
    match command {
        C::List => session.print_list(&session.get("migrations").await?, MOVES),
        C::Add { name, origins } => {
            let (origins, passwords) = origins.read()?;
            if origins.is_empty() {
                bail!("say where from: --imap, --dav or --files");
            }
            let body =
                json!({ "settings": { "name": name, "origins": origins }, "passwords": passwords });
            let plan = session.post("migrations", &body).await?;
            session.done(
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
            session.done("Changed.", &plan)
        }
        C::Found(which) => {
            let found =
                session.get(&format!("{}/found", path(session, &which.name).await?)).await?;
            session.print_list(&found, FOUND)?;
            for problem in found["problems"].as_array().into_iter().flatten() {
                eprintln!("{}", progress::harmless(problem));
            }
            Ok(())
        }
        C::People { name, users, domain, short_names, found, file } => {
            let path = path(session, &name).await?;
            let mut people = file.as_deref().map(people_in).transpose()?.unwrap_or_default();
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
            for id in ids(session, &users).await?.unwrap_or_default() {
                session.delete(&format!("{path}/people/{id}")).await?;
            }
            progress::print(session, &session.get(&format!("{path}/people")).await?)
        }
        C::Survey(who) => run(session, "survey", who).await,
        C::Rehearse(who) => run(session, "rehearsal", who).await,
        C::Run(who) => run(session, "copy", who).await,
        C::Start(which) => {
            order(session, which, "start", "Who is not switched is kept up to date.").await
        }
        C::Stop(which) => {
            order(session, which, "stop", "Stopped. The next run goes on from there.").await
        }
        C::Finish(which) => {
            let left = progress::left_behind(session, &path(session, &which.name).await?).await?;
            let says = format!("Finished. Its passwords are gone.{left}");
            order(session, which, "finish", &says).await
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
            session.put(&format!("domains/{id}/elsewhere"), &server.body()?).await?;
            let mut settings = session.get(&path).await?["settings"].take();
            settings["shares_domain"] = true.into();
            let plan = session.put(&path, &json!({ "settings": settings })).await?;
            session.done("Who is not switched gets mail at the old server.", &plan)
        }
        C::Switch { name, users, domain, all: _, back, no_wait } => {
            let (path, users) = (path(session, &name).await?, ids(session, &users).await?);
            let domain = domain_id(session, domain).await?;
            let body = json!({ "users": users, "domain": domain, "back": back });
            let all = session.post(&format!("{path}/switch"), &body).await?;
            if back || no_wait {
                return progress::print(session, &all);
            }
            let is_meant = |one: &Value| {
                users.as_ref().is_none_or(|ids| ids.iter().any(|id| one["account"] == **id))
                    && domain.as_ref().is_none_or(|id| one["domain"] == **id)
            };
            follow(session, &path, is_meant, true).await
        }
        C::Remove(which) => {
            let path = path(session, &which.name).await?;
            let left = progress::left_behind(session, &path).await?;
            let removed = session.delete(&path).await?;
            session.done(&format!("Removed. What has come stays.{left}"), &removed)
        }
    }
}
