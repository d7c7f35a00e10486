//! The users of a migration, their runs and their cutover.

use std::{collections::HashSet, sync::Arc};

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_directory::{Account, AccountId, Change, DomainId};
use posthouse_import::files::KERIO_PUBLIC_USER;
use posthouse_migration::{
    MigrationReport, MigrationUser, NewMigrationUser,
    api::{
        DiscoveredOwner, DiscoveredOwnerList, MigrationCutoverInput, MigrationRunInput,
        MigrationUserInput, MigrationUserList, MigrationUserView, MigrationUsersInput,
    },
};
use uuid::Uuid;

use super::{domains, migrations::migrations, sharing::mailboxes::PUBLIC_ACCOUNT_NAME};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

pub(super) fn find_user(context: &HttpContext, name: &str) -> Option<Arc<Account>> {
    let directory = &context.directory;
    let found = match name.parse() {
        Ok(id) => directory.account(AccountId(id)),
        Err(_) => directory.address_owner(name).or_else(|| directory.user_by_login(name)),
    };
    found.filter(|account| directory.store_of(account.id).is_some())
}

pub(super) fn address(context: &HttpContext, account: &Account) -> String {
    context.directory.address_of(account).unwrap_or_else(|| account.name.clone())
}

fn user_list(context: &HttpContext, id: Uuid) -> Result<Json<MigrationUserList>, Problem> {
    let view = |person: MigrationUser| {
        let account = context.directory.account(AccountId(person.account))?;
        Some(MigrationUserView {
            person,
            address: address(context, &account),
            name: account.display_name.clone(),
            domain: account.domain.0,
            mail_goes_there: context.directory.old_server_address(account.id).is_some(),
        })
    };
    let mut items: Vec<MigrationUserView> =
        migrations(context).users(id)?.into_iter().filter_map(view).collect();
    items.sort_by(|a, b| a.address.cmp(&b.address));
    Ok(Json(MigrationUserList { items }))
}

/// Lists the users of a migration with their progress.
#[operation(GET "/migrations/{id}/people", Full, operation_id = "list_movers", tag = "migrations")]
async fn list_migration_users(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<MigrationUserList>, Problem> {
    user_list(&context, id)
}

/// Adds users to a migration, or updates their login names and passwords for the old server.
#[operation(POST "/migrations/{id}/people", Full, operation_id = "add_movers", tag = "migrations")]
async fn add_migration_users(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<MigrationUsersInput>,
) -> Result<Json<MigrationUserList>, Problem> {
    let migrations = migrations(&context);
    let mut people = Vec::new();
    for MigrationUserInput { user, login, password } in input.people {
        let account = find_user(&context, user.trim()).ok_or_else(|| {
            // The error does not quote the user name, which would be a password if the table's
            // columns were swapped.
            Problem::invalid(
                "people",
                format!("entry {} of the list is not a user on this server", people.len() + 1),
            )
            .remedy(match user.trim().split('@').next() {
                Some(PUBLIC_ACCOUNT_NAME) => "Add a public folder first. No users were added.",
                _ => "Create or import the user first. No users were added.",
            })
        })?;
        people.push(NewMigrationUser {
            account: account.id.0,
            login: login.trim().to_owned(),
            password,
        });
    }
    if let Some(domain) = input.domain {
        let domain = domains::find(&context, &caller, domain)?.id;
        let mut known: HashSet<Uuid> =
            migrations.users(id)?.iter().map(|one| one.account).collect();
        known.extend(people.iter().map(|one| one.account));
        let is_new = |user: &Account| {
            user.domain == domain
                && !known.contains(&user.id.0)
                && context.directory.store_of(user.id).is_some()
        };
        let has_rooms = migrations.plan(id)?.settings.origins.iter().any(|one| one.is_ews());
        let rooms = context.directory.rooms().into_iter().filter(|_| has_rooms);
        let rooms = rooms.filter_map(|id| context.directory.account(id)).map(Arc::unwrap_or_clone);
        people.extend(context.directory.users().chain(rooms).filter(is_new).map(|user| {
            NewMigrationUser {
                account: user.id.0,
                login: if input.short_names { user.name } else { String::new() },
                password: None,
            }
        }));
    }
    migrations.set_users(caller.actor, id, people).await?;
    user_list(&context, id)
}

/// Removes a user from a migration. Migrated data is kept.
#[operation(DELETE "/migrations/{id}/people/{user}", Full, operation_id = "remove_mover",
    tag = "migrations", responses((status = 204)))]
async fn remove_migration_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, user)): PathParams<(Uuid, Uuid)>,
) -> Result<StatusCode, Problem> {
    migrations(&context).remove_users(caller.actor, id, &[user]).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the folders of a user's last run and the items that were not migrated. The report
/// contains subjects, so the access is recorded in the audit log.
#[operation(GET "/migrations/{id}/people/{user}/report", Full, operation_id = "mover_report",
    tag = "migrations")]
async fn migration_user_report(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, user)): PathParams<(Uuid, Uuid)>,
) -> Result<Json<MigrationReport>, Problem> {
    let report = migrations(&context).report(id, user).await?;
    let account = context.directory.account(AccountId(user)).ok_or(Problem::not_found("user"))?;
    let line = format!("viewed the migration report of {}", address(&context, &account));
    context.directory.change(caller.actor, Change::Audit(line)).await?;
    Ok(Json(report))
}

/// Lists the users whose data is found in the file sources of a migration.
///
/// IMAP sources are not included, because IMAP cannot list a server's users.
#[operation(GET "/migrations/{id}/found", Full, operation_id = "find_movers", tag = "migrations")]
async fn discover_migration_users(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<DiscoveredOwnerList>, Problem> {
    let owners = migrations(&context).file_owners(id).await?;
    // Beside a server, the account for public folders needs the name of a user instead.
    let has_server =
        migrations(&context).plan(id)?.settings.origins.iter().any(|it| it.is_server());
    let items = owners.items.into_iter().map(|owner| {
        let name = match owner.name.strip_prefix(KERIO_PUBLIC_USER) {
            Some(domain) if !has_server => format!("{PUBLIC_ACCOUNT_NAME}{domain}"),
            _ => owner.name.clone(),
        };
        let user = find_user(&context, &name).map(|user| address(&context, &user));
        DiscoveredOwner { login: owner.name, paths: owner.paths, user }
    });
    let problems =
        owners.problems.iter().map(|it| format!("{}: {}", it.subject, it.reason)).collect();
    Ok(Json(DiscoveredOwnerList { items: items.collect(), problems }))
}

/// Requests a single migration run: a survey, a dry run or a copy.
///
/// The selected users are shown as waiting or working until the run ends.
#[operation(POST "/migrations/{id}/runs", Full, operation_id = "run_movers", tag = "migrations")]
async fn run_migration(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<MigrationRunInput>,
) -> Result<Json<MigrationUserList>, Problem> {
    migrations(&context).request_run(caller.actor, id, input.job, input.users.as_deref()).await?;
    user_list(&context, id)
}

/// Switches users over to this server. Their mail is then delivered locally, and a final run
/// starts.
#[operation(POST "/migrations/{id}/switch", Full, operation_id = "switch_movers",
    tag = "migrations")]
async fn cut_over_migration_users(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<MigrationCutoverInput>,
) -> Result<Json<MigrationUserList>, Problem> {
    let mut users = input.users;
    if let Some(domain) = input.domain {
        let DomainId(domain) = domains::find(&context, &caller, domain)?.id;
        let in_domain =
            user_list(&context, id)?.0.items.into_iter().filter(|one| one.domain == domain);
        users.get_or_insert_default().extend(in_domain.map(|one| one.person.account));
    }
    migrations(&context).set_cutover(caller.actor, id, users.as_deref(), !input.back).await?;
    user_list(&context, id)
}
