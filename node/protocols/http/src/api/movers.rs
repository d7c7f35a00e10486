//! The people of a move: who they are, their runs, and the day on which they are switched.

use std::{collections::HashSet, sync::Arc};

use axum::{Json, extract::State, http::StatusCode};
use posthouse_directory::{Account, AccountId, Change, DomainId};
use posthouse_migration::{Job, NewPerson, Person, Report};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;
use zeroize::Zeroizing;

use super::{domains, migrations::migrations};
use crate::{Caller, Context, Input, Problem, problem::At};

/// Somebody who moves.
#[derive(Serialize, ToSchema)]
pub(crate) struct Mover {
    #[serde(flatten)]
    person: Person,
    /// The address here.
    address: String,
    /// The name that is shown.
    name: String,
    /// The domain here.
    domain: Uuid,
    /// Whether mail that comes here is passed on to the old server.
    mail_goes_there: bool,
}

/// The people of a move.
#[derive(Serialize, ToSchema)]
pub(crate) struct MoverList {
    /// By address.
    items: Vec<Mover>,
}

/// Somebody who is to move.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MoverInput {
    /// The user here: id, name or address.
    user: String,
    /// The name there; left out: as it is, or the address here.
    #[serde(default)]
    login: String,
    /// The own password there; left out: as it is; empty: none.
    #[schema(value_type = Option<String>)]
    password: Option<Zeroizing<String>>,
}

/// People to be added, or changed.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MoversInput {
    /// One by one.
    #[serde(default)]
    people: Vec<MoverInput>,
    /// Also all users of this domain.
    domain: Option<Uuid>,
    /// Whether the old server knows those of `domain` by their names alone, and not by their addresses.
    #[serde(default)]
    short_names: bool,
}

/// A run to be made.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MoversRun {
    /// What it does.
    job: Job,
    /// For whom; left out: for all.
    users: Option<Vec<Uuid>>,
}

/// Who is switched. With neither `users` nor `domain`: all.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct MoversSwitch {
    /// These.
    users: Option<Vec<Uuid>>,
    /// All of this domain.
    domain: Option<Uuid>,
    /// Back to the old server.
    back: bool,
}

/// Somebody who has files at a place.
#[derive(Serialize, ToSchema)]
pub(crate) struct FoundOwner {
    /// The name there.
    login: String,
    /// Their folders and files.
    paths: Vec<String>,
    /// The user here who has this name or address.
    user: Option<String>,
}

/// Who has files at the places of a move.
#[derive(Serialize, ToSchema)]
pub(crate) struct FoundOwners {
    /// By name.
    items: Vec<FoundOwner>,
    /// What could not be looked at.
    problems: Vec<String>,
}

fn user_called(context: &Context, name: &str) -> Option<Arc<Account>> {
    let directory = &context.directory;
    let found = match name.parse() {
        Ok(id) => directory.account(AccountId(id)),
        Err(_) => directory.holder_of(name).or_else(|| directory.login(name)),
    };
    found.filter(|account| directory.store_of(account.id).is_some())
}

fn address(context: &Context, account: &Account) -> String {
    context.directory.address_of(account).unwrap_or_else(|| account.name.clone())
}

fn movers(context: &Context, id: Uuid) -> Result<Json<MoverList>, Problem> {
    let shown = |person: Person| {
        let account = context.directory.account(AccountId(person.account))?;
        Some(Mover {
            person,
            address: address(context, &account),
            name: account.display_name.clone(),
            domain: account.domain.0,
            mail_goes_there: context.directory.not_switched(account.id).is_some(),
        })
    };
    let mut items: Vec<Mover> =
        migrations(context).people(id)?.into_iter().filter_map(shown).collect();
    items.sort_by(|a, b| a.address.cmp(&b.address));
    Ok(Json(MoverList { items }))
}

/// Who moves, and how far each of them is.
#[utoipa::path(get, path = "/migrations/{id}/people", tag = "migrations", params(("id" = Uuid, Path)),
    responses((status = 200, body = MoverList)))]
pub(crate) async fn list_movers(
    State(context): State<Arc<Context>>,
    At(id): At<Uuid>,
) -> Result<Json<MoverList>, Problem> {
    movers(&context, id)
}

/// Adds people to a move, or changes their names and passwords at the old server.
#[utoipa::path(post, path = "/migrations/{id}/people", tag = "migrations", params(("id" = Uuid, Path)),
    request_body = MoversInput, responses((status = 200, body = MoverList)))]
pub(crate) async fn add_movers(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<MoversInput>,
) -> Result<Json<MoverList>, Problem> {
    let migrations = migrations(&context);
    let mut people = Vec::new();
    for MoverInput { user, login, password } in input.people {
        let account = user_called(&context, user.trim()).ok_or_else(|| {
            // not by name: in a table whose columns are mixed up, that is a password
            Problem::invalid(
                "people",
                format!("person {} of the list is no user here", people.len() + 1),
            )
            .remedy("Make or import the user first. Nobody was added.")
        })?;
        people.push(NewPerson { account: account.id.0, login: login.trim().to_owned(), password });
    }
    if let Some(domain) = input.domain {
        let domain = domains::find(&context, &caller, domain)?.id;
        let mut known: HashSet<Uuid> =
            migrations.people(id)?.iter().map(|one| one.account).collect();
        known.extend(people.iter().map(|one| one.account));
        let is_new = |user: &Account| {
            user.domain == domain
                && !known.contains(&user.id.0)
                && context.directory.store_of(user.id).is_some()
        };
        people.extend(context.directory.users().filter(is_new).map(|user| NewPerson {
            account: user.id.0,
            login: if input.short_names { user.name } else { String::new() },
            password: None,
        }));
    }
    migrations.set_people(caller.actor, id, people).await?;
    movers(&context, id)
}

/// Takes somebody out of a move. What has come stays.
#[utoipa::path(delete, path = "/migrations/{id}/people/{user}", tag = "migrations",
    params(("id" = Uuid, Path), ("user" = Uuid, Path)), responses((status = 204)))]
pub(crate) async fn remove_mover(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At((id, user)): At<(Uuid, Uuid)>,
) -> Result<StatusCode, Problem> {
    migrations(&context).remove_people(caller.actor, id, &[user]).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The folders of somebody's last run, and what did not come. It names subjects, so asking is in the audit log.
#[utoipa::path(get, path = "/migrations/{id}/people/{user}/report", tag = "migrations",
    params(("id" = Uuid, Path), ("user" = Uuid, Path)), responses((status = 200, body = Report)))]
pub(crate) async fn mover_report(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At((id, user)): At<(Uuid, Uuid)>,
) -> Result<Json<Report>, Problem> {
    let report = migrations(&context).report(id, user).await?;
    let account = context.directory.account(AccountId(user)).ok_or(Problem::not_found("user"))?;
    let line = format!("read the report on the move of {}", address(&context, &account));
    context.directory.change(caller.actor, Change::Audit(line)).await?;
    Ok(Json(report))
}

/// Who has files at the places of a move. IMAP does not tell who has a mailbox.
#[utoipa::path(get, path = "/migrations/{id}/found", tag = "migrations", params(("id" = Uuid, Path)),
    responses((status = 200, body = FoundOwners)))]
pub(crate) async fn find_movers(
    State(context): State<Arc<Context>>,
    At(id): At<Uuid>,
) -> Result<Json<FoundOwners>, Problem> {
    let owners = migrations(&context).owners(id).await?;
    let items = owners.found.into_iter().map(|owner| {
        let user = user_called(&context, &owner.name).map(|user| address(&context, &user));
        FoundOwner { login: owner.name, paths: owner.paths, user }
    });
    let problems = owners.problems.iter().map(|it| format!("{}: {}", it.what, it.why)).collect();
    Ok(Json(FoundOwners { items: items.collect(), problems }))
}

/// Asks for one run. The people are shown as waiting or working until it is over.
#[utoipa::path(post, path = "/migrations/{id}/runs", tag = "migrations", params(("id" = Uuid, Path)),
    request_body = MoversRun, responses((status = 200, body = MoverList)))]
pub(crate) async fn run_movers(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<MoversRun>,
) -> Result<Json<MoverList>, Problem> {
    migrations(&context).ask(caller.actor, id, input.job, input.users.as_deref()).await?;
    movers(&context, id)
}

/// These people work here from now on: their mail is delivered here, and they get their last run.
#[utoipa::path(post, path = "/migrations/{id}/switch", tag = "migrations", params(("id" = Uuid, Path)),
    request_body = MoversSwitch, responses((status = 200, body = MoverList)))]
pub(crate) async fn switch_movers(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<MoversSwitch>,
) -> Result<Json<MoverList>, Problem> {
    let mut users = input.users;
    if let Some(domain) = input.domain {
        let DomainId(domain) = domains::find(&context, &caller, domain)?.id;
        let of_it = movers(&context, id)?.0.items.into_iter().filter(|one| one.domain == domain);
        users.get_or_insert_default().extend(of_it.map(|one| one.person.account));
    }
    migrations(&context).switch(caller.actor, id, users.as_deref(), !input.back).await?;
    movers(&context, id)
}
