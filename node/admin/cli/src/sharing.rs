//! `posthouse folder`, `deputy`, `shared-mailbox` and `public-folder`: folder sharing, delegates,
//! shared mailboxes and public folders.

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand, ValueEnum};
use serde_json::{Value, json};

use super::{CliSession, accounts::ListArguments, output::Column};

const FOLDERS: &[Column] = &[
    ("ID", "id"),
    ("KIND", "kind"),
    ("NAME", "name"),
    ("ENTRIES", "entries"),
    ("SHARED WITH", "shared_with"),
];
const PEOPLE: &[Column] = &[("NAME", "name"), ("ADDRESS", "mail")];
const MAILBOXES: &[Column] =
    &[("MAILBOX", "mail"), ("DISPLAY NAME", "display_name"), ("MEMBERS", "member_names")];
/// The wildcard for all folders of a mailbox.
const ALL_FOLDERS: &str = "*";

/// An access level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ShareAccess {
    /// See the free/busy times of a calendar.
    Busy,
    /// Read the contents. Private events appear only as busy times.
    Read,
    /// Also change the contents.
    Write,
    /// Also share and rename the folder.
    Own,
}

/// The type of a folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum FolderKind {
    Mail,
    Calendar,
    Tasks,
    Notes,
    Contacts,
}

/// Selects a folder of any type.
#[derive(Debug, Args)]
pub struct FolderSelector {
    /// Name or address of the owner, or `public-folders` for public folders.
    user: String,
    /// Name or id of the folder, as shown by `posthouse folder list`, or `*` for all folders.
    folder: String,
}

#[derive(Debug, Subcommand)]
pub enum FolderCommand {
    /// List a user's folders of all types and who they are shared with.
    List {
        /// Name or address of the user.
        user: String,
    },
    /// Share a folder, or change an access level.
    #[command(after_help = "\
Examples:
  posthouse folder share anna Calendar sales@example.com --access write
  posthouse folder share anna INBOX/Offers ben
  posthouse folder share public-folders '*' office --access own")]
    Share {
        #[command(flatten)]
        which: FolderSelector,
        /// Address or name of a user or group, `@domain` for all users of a domain, or `anyone`.
        who: String,
        /// The access level.
        #[arg(long, value_enum, default_value = "read")]
        access: ShareAccess,
    },
    /// Stop sharing a folder with a user or group.
    Unshare {
        #[command(flatten)]
        which: FolderSelector,
        /// The user or group, as shown by `posthouse folder list`.
        who: String,
    },
}

#[derive(Debug, Subcommand)]
pub enum DelegateCommand {
    /// List the delegates of a user, or the members of a shared mailbox.
    List {
        /// The user or the shared mailbox.
        user: String,
    },
    /// Allow a user, or the members of a group, to send mail, invitations and replies on behalf of
    /// the mailbox.
    #[command(
        after_help = "Examples:\n  posthouse deputy add anna ben\n  posthouse deputy add info reception"
    )]
    Add {
        /// The user or the shared mailbox.
        user: String,
        /// The user or group, by address or name.
        who: String,
    },
    /// Remove a delegate.
    Remove {
        /// The user or the shared mailbox.
        user: String,
        /// The user or group, by address or name.
        who: String,
    },
}

#[derive(Debug, Subcommand)]
pub enum SharedMailboxCommand {
    /// List shared mailboxes with their members.
    List(ListArguments),
    /// Add a shared mailbox. Use `posthouse deputy` to change its members and `posthouse user` for
    /// all other changes.
    #[command(
        after_help = "Example:\n  posthouse shared-mailbox add info anna reception --display-name 'Example Ltd'"
    )]
    Add {
        /// Name or address of the mailbox.
        name: String,
        /// Users and groups who may open the mailbox and send as it.
        members: Vec<String>,
        /// Display name.
        #[arg(long, default_value = "")]
        display_name: String,
    },
}

#[derive(Debug, Args)]
pub struct PublicFolderArguments {
    /// The domain. Defaults to the primary domain.
    #[arg(long, global = true)]
    domain: Option<String>,
    #[command(subcommand)]
    command: PublicFolderCommand,
}

#[derive(Debug, Subcommand)]
enum PublicFolderCommand {
    /// List the public folders and who they are shared with.
    List,
    /// Add a public folder that the whole domain can read. Use
    /// `posthouse folder share public-folders …` to grant other rights.
    #[command(after_help = "\
Examples:
  posthouse public-folder add News
  posthouse public-folder add Holidays --kind calendar")]
    Add {
        /// Name of the folder. The levels of a mail folder are separated by `/`.
        name: String,
        /// Type of the folder.
        #[arg(long, value_enum, default_value = "mail")]
        kind: FolderKind,
    },
    /// Remove a public folder and its contents.
    Remove {
        /// Name or id of the folder.
        name: String,
    },
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn value_name(value: impl ValueEnum) -> Option<String> {
    value.to_possible_value().map(|value| value.get_name().to_owned())
}

/// Formats the shares of a folder for a table cell.
pub(super) fn shared_with(shares: &Value) -> String {
    let one =
        |share: &Value| format!("{} ({})", text(&share["who"]["mail"]), text(&share["access"]));
    items(shares).map(one).collect::<Vec<_>>().join(", ")
}

/// Returns the id of the only principal whose address, local part, name or id matches `wanted`.
fn find_principal_id<'a>(people: impl Iterator<Item = &'a Value>, wanted: &str) -> Result<String> {
    let is_match = |who: &&Value| {
        let mail = text(&who["mail"]);
        let local = mail.split('@').next().unwrap_or_default().to_owned();
        let names = [mail, local, text(&who["name"]), text(&who["id"])];
        names.iter().any(|name| !name.is_empty() && name.to_lowercase() == wanted.to_lowercase())
    };
    match people.filter(is_match).collect::<Vec<_>>().as_slice() {
        [one] => Ok(text(&one["id"])),
        [] => bail!("{wanted} is not among those who have this right"),
        _ => bail!("there are several who are called {wanted}: give the address"),
    }
}

/// Returns the folders of all types of the user at the API path `home`. The first row is the
/// wildcard for all folders.
async fn folders(session: &CliSession, home: &str) -> Result<Vec<Value>> {
    let mail = session.get(&format!("{home}/folders")).await?;
    let others = session.get(&format!("{home}/calendars")).await?;
    let row = |one: &Value, kind: &Value, entries: &Value| {
        json!({
            "id": one["id"], "kind": kind, "name": one["name"], "entries": entries,
            "shares": one["shares"], "shared_with": shared_with(&one["shares"]),
        })
    };
    let all = json!({ "id": "0", "name": ALL_FOLDERS, "shares": mail["all"] });
    let mut rows = vec![row(&all, &json!("all"), &Value::Null)];
    rows.extend(items(&mail["items"]).map(|one| row(one, &json!("mail"), &one["messages"])));
    rows.extend(items(&others["items"]).map(|one| row(one, &one["kind"], &one["objects"])));
    Ok(rows)
}

async fn find(session: &CliSession, home: &str, name: &str) -> Result<Value> {
    let wanted = name.to_lowercase();
    let mut found = folders(session, home).await?;
    found.retain(|one| text(&one["id"]) == wanted || text(&one["name"]).to_lowercase() == wanted);
    match (found.pop(), found.len()) {
        (Some(one), 0) => Ok(one),
        (None, _) => bail!("there is no folder {name}: see posthouse folder list"),
        _ => bail!("there are several: give the id that posthouse folder list shows"),
    }
}

async fn home(session: &CliSession, user: &str) -> Result<String> {
    Ok(format!("users/{}", session.id("users", user).await?))
}

pub(super) async fn folder(session: &CliSession, command: FolderCommand) -> Result<()> {
    match command {
        FolderCommand::List { user } => {
            let all = folders(session, &home(session, &user).await?).await?;
            session.print_list(&json!(all), FOLDERS)
        }
        FolderCommand::Share { which: FolderSelector { user, folder }, who, access } => {
            let home = home(session, &user).await?;
            let id = text(&find(session, &home, &folder).await?["id"]);
            let body = json!({ "who": who, "access": value_name(access) });
            let shares = session.post(&format!("{home}/folders/{id}/shares"), &body).await?;
            session.print_success(
                &format!("{folder} of {user} is shared with {}.", shared_with(&shares)),
                &shares,
            )
        }
        FolderCommand::Unshare { which: FolderSelector { user, folder }, who } => {
            let home = home(session, &user).await?;
            let found = find(session, &home, &folder).await?;
            let id = find_principal_id(items(&found["shares"]).map(|share| &share["who"]), &who)?;
            let path = format!("{home}/folders/{}/shares/{id}", text(&found["id"]));
            let gone = session.delete(&path).await?;
            session.print_success(
                &format!("{folder} of {user} is no longer shared with {who}."),
                &gone,
            )
        }
    }
}

pub(super) async fn delegate(session: &CliSession, command: DelegateCommand) -> Result<()> {
    match command {
        DelegateCommand::List { user } => {
            let found = session.get(&format!("{}/folders", home(session, &user).await?)).await?;
            session.print_list(&found["deputies"], PEOPLE)
        }
        DelegateCommand::Add { user, who } => {
            let path = format!("{}/deputies", home(session, &user).await?);
            let all = session.post(&path, &json!({ "who": who })).await?;
            session.print_success(&format!("{who} acts in the name of {user}."), &all)
        }
        DelegateCommand::Remove { user, who } => {
            let home = home(session, &user).await?;
            let found = session.get(&format!("{home}/folders")).await?;
            let id = find_principal_id(items(&found["deputies"]), &who)?;
            let gone = session.delete(&format!("{home}/deputies/{id}")).await?;
            session.print_success(&format!("{who} no longer acts in the name of {user}."), &gone)
        }
    }
}

/// Returns the id of the named domain or, without a name, of the primary domain.
async fn domain(session: &CliSession, name: Option<&str>) -> Result<String> {
    if let Some(name) = name {
        return session.id("domains", name).await;
    }
    let all = session.get("domains").await?;
    let primary = items(&all).find(|one| one["primary"] == true);
    Ok(text(&primary.context("there is no domain yet")?["id"]))
}

pub(super) async fn shared_mailbox(
    session: &CliSession,
    command: SharedMailboxCommand,
) -> Result<()> {
    match command {
        SharedMailboxCommand::List(list) => {
            let mut found = session.get(&list.list_path("shared-mailboxes")).await?;
            for one in found["items"].as_array_mut().into_iter().flatten().filter(|_| !session.json)
            {
                let members = items(&one["members"]).chain(items(&one["members_of_directory"]));
                one["member_names"] = members.map(|who| who["mail"].clone()).collect();
            }
            session.print_list(&found, MAILBOXES)
        }
        SharedMailboxCommand::Add { name, members, display_name } => {
            let (local, host) = name.split_once('@').map_or((&*name, None), |(a, b)| (a, Some(b)));
            let domain = domain(session, host).await?;
            let body = json!({ "name": local, "domain": domain, "display_name": display_name, "members": members });
            let created = session.post("shared-mailboxes", &body).await?;
            session.print_success(&format!("{} was added.", text(&created["mail"])), &created)
        }
    }
}

pub(super) async fn public_folder(
    session: &CliSession,
    arguments: PublicFolderArguments,
) -> Result<()> {
    let path =
        format!("domains/{}/public-folders", domain(session, arguments.domain.as_deref()).await?);
    let found = match arguments.command {
        PublicFolderCommand::Add { .. } => session.post(&path, &json!({})).await?,
        _ => session.get(&path).await?,
    };
    let home = found["mailbox"].as_str().map(|id| format!("users/{id}"));
    let of_kind = |is_mail: bool| if is_mail { "folders" } else { "calendars" };
    match (arguments.command, home) {
        (PublicFolderCommand::List, None) => session.print_list(&json!([]), FOLDERS),
        (_, None) => bail!("this domain has no public folders"),
        (PublicFolderCommand::List, Some(home)) => {
            session.print_list(&json!(folders(session, &home).await?), FOLDERS)
        }
        (PublicFolderCommand::Add { name, kind }, Some(home)) => {
            let body = match kind {
                FolderKind::Mail => json!({ "name": name }),
                kind => json!({ "name": name, "kind": value_name(kind) }),
            };
            let created = session
                .post(&format!("{home}/{}", of_kind(kind == FolderKind::Mail)), &body)
                .await?;
            session.print_success(&format!("{name} was added."), &created)
        }
        (PublicFolderCommand::Remove { name }, Some(home)) => {
            let found = find(session, &home, &name).await?;
            let (kind, id) = (of_kind(found["kind"] == "mail"), text(&found["id"]));
            let gone = session.delete(&format!("{home}/{kind}/{id}")).await?;
            session.print_success(&format!("{name} was removed."), &gone)
        }
    }
}
