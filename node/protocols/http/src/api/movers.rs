//! The users of a migration, their runs and their cutover.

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

/// A user in a migration.
#[derive(Serialize, ToSchema)]
pub(crate) struct Mover {
    #[serde(flatten)]
    person: Person,
    /// The local address.
    address: String,
    /// The display name.
    name: String,
    /// The local domain.
    domain: Uuid,
    /// Whether incoming mail is forwarded to the old server.
    mail_goes_there: bool,
}

/// The users of a migration.
#[derive(Serialize, ToSchema)]
pub(crate) struct MoverList {
    /// The users, sorted by address.
    items: Vec<Mover>,
}

/// A user to migrate.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MoverInput {
    /// The local user: ID, name or address.
    user: String,
    /// The login name on the old server. If omitted, it is unchanged or defaults to the local
    /// address.
    #[serde(default)]
    login: String,
    /// The user's password on the old server. If omitted, it is unchanged; an empty string removes
    /// it.
    #[schema(value_type = Option<String>)]
    password: Option<Zeroizing<String>>,
}

/// Users to add or update.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MoversInput {
    /// Individual users.
    #[serde(default)]
    people: Vec<MoverInput>,
    /// Also adds all users of this domain.
    domain: Option<Uuid>,
    /// Whether the users of `domain` sign in to the old server with their names rather than their
    /// addresses.
    #[serde(default)]
    short_names: bool,
}

/// A run to start.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MoversRun {
    /// The kind of run.
    job: Job,
    /// The users to process. The default is all users.
    users: Option<Vec<Uuid>>,
}

/// The users to switch over. If neither `users` nor `domain` is given, all users are switched.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct MoversSwitch {
    /// Switches these users.
    users: Option<Vec<Uuid>>,
    /// Switches all users of this domain.
    domain: Option<Uuid>,
    /// Switches the users back to the old server.
    back: bool,
}

/// An owner of files at a migration source.
#[derive(Serialize, ToSchema)]
pub(crate) struct FoundOwner {
    /// The name at the source.
    login: String,
    /// The owner's directories and files.
    paths: Vec<String>,
    /// The local user with this name or address.
    user: Option<String>,
}

/// The owners of files at the sources of a migration.
#[derive(Serialize, ToSchema)]
pub(crate) struct FoundOwners {
    /// The owners, sorted by name.
    items: Vec<FoundOwner>,
    /// The locations that could not be read.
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

/// Lists the users of a migration with their progress.
#[utoipa::path(get, path = "/migrations/{id}/people", tag = "migrations", params(("id" = Uuid, Path)),
    responses((status = 200, body = MoverList)))]
pub(crate) async fn list_movers(
    State(context): State<Arc<Context>>,
    At(id): At<Uuid>,
) -> Result<Json<MoverList>, Problem> {
    movers(&context, id)
}

/// Adds users to a migration, or updates their login names and passwords for the old server.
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
            // Do not quote the name, because it may be a password if the table's columns are
            // swapped.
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

/// Removes a user from a migration. Migrated data is kept.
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

/// Returns the folders of a user's last run and the items that were not migrated. The report
/// contains subjects, so the access is recorded in the audit log.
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

/// Lists the owners of files at the sources of a migration. IMAP servers cannot list their users.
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

/// Requests one run. The users are shown as waiting or working until it ends.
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

/// Switches users over to this server. Their mail is then delivered locally, and a final run
/// starts.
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
