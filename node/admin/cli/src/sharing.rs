//! `posthouse folder`, `delegate`, `shared-mailbox` and `public-folder`: folder sharing, delegates,
//! shared mailboxes and public folders.

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand, ValueEnum};
use posthouse_api_types::{
    AccessLevel, AccountInput, CalendarInput, CalendarKind, CalendarList, ColleagueView,
    DelegateInput, DomainView, MailFolderList, MailFolderName, PublicFoldersView, ShareInput,
    ShareView, SharedMailboxInput, SharedMailboxPage, SharedMailboxView,
};
use posthouse_directory::name;
use serde::Serialize;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    CliSession,
    accounts::ListArguments,
    output::{TableColumn, sanitized},
};

const FOLDERS: &[TableColumn<FolderRow>] = &[
    ("ID", |folder| json!(folder.id)),
    ("KIND", |folder| json!(folder.kind)),
    ("NAME", |folder| match folder.kind {
        FolderRowKind::All => json!("* (all folders)"),
        _ => json!(folder.name),
    }),
    ("ENTRIES", |folder| json!(folder.entries)),
    ("SHARED WITH", |folder| json!(folder.shared_with)),
];
const DELEGATES: &[TableColumn<Value>] = &[
    ("NAME", |who| who["name"].clone()),
    ("ADDRESS", |who| who["mail"].clone()),
    ("PRIVATE ITEMS", |who| who["private_items"].clone()),
];
const MAILBOXES: &[TableColumn<SharedMailboxView>] = &[
    ("MAILBOX", |mailbox| json!(mailbox.account.mail)),
    ("DISPLAY NAME", |mailbox| json!(mailbox.account.display_name)),
    ("MEMBERS", |mailbox| json!(member_addresses(mailbox))),
];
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

impl From<ShareAccess> for AccessLevel {
    fn from(access: ShareAccess) -> Self {
        match access {
            ShareAccess::Busy => Self::Busy,
            ShareAccess::Read => Self::Read,
            ShareAccess::Write => Self::Write,
            ShareAccess::Own => Self::Own,
        }
    }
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

impl FolderKind {
    /// Returns the kind of collection, or `None` for a mail folder.
    fn calendar_kind(self) -> Option<CalendarKind> {
        match self {
            Self::Mail => None,
            Self::Calendar => Some(CalendarKind::Calendar),
            Self::Tasks => Some(CalendarKind::Tasks),
            Self::Notes => Some(CalendarKind::Notes),
            Self::Contacts => Some(CalendarKind::Contacts),
        }
    }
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
        after_help = "Examples:\n  posthouse delegate add anna ben\n  posthouse delegate add info reception"
    )]
    Add {
        /// The user or the shared mailbox.
        user: String,
        /// The user or group, by address or name.
        who: String,
        /// Whether the delegate can see private items in the shared folders. This also changes an
        /// existing delegate.
        #[arg(long, value_name = "BOOL")]
        private_items: Option<bool>,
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
    /// Add a shared mailbox. Use `posthouse delegate` to change its members and `posthouse user`
    /// for all other changes.
    #[command(
        after_help = "Example:\n  posthouse shared-mailbox add info anna reception --display-name 'Example Ltd'"
    )]
    Add {
        /// Name or address of the mailbox.
        name: String,
        /// Take the address from the account that has it.
        #[arg(long)]
        take_over: bool,
        /// Users and groups who may open the mailbox and send as it.
        members: Vec<String>,
        /// Display name.
        #[arg(long, default_value = "")]
        display_name: String,
    },
    /// Convert a shared mailbox to a disabled user. Its members lose their access.
    Convert {
        /// Name or address of the mailbox.
        name: String,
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

/// A folder of any type, as `posthouse folder list` prints it.
#[derive(Serialize)]
struct FolderRow {
    id: String,
    kind: FolderRowKind,
    name: String,
    entries: Option<u32>,
    shares: Vec<ShareView>,
    shared_with: String,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum FolderRowKind {
    /// The wildcard for all folders.
    All,
    Mail,
    #[serde(untagged)]
    Calendar(CalendarKind),
}

/// Formats the shares of a folder for a table cell.
pub(super) fn shared_with(shares: &[ShareView]) -> String {
    let describe = |share: &ShareView| {
        let who = if share.who.mail.is_empty() { &share.who.name } else { &share.who.mail };
        let origin = if share.inherited { ", inherited" } else { "" };
        format!("{who} ({}{origin})", json!(share.access).as_str().unwrap_or_default())
    };
    shares.iter().map(describe).collect::<Vec<_>>().join(", ")
}

fn member_addresses(mailbox: &SharedMailboxView) -> Vec<&str> {
    let members = mailbox.members.iter().chain(&mailbox.members_of_directory);
    members.map(|who| who.mail.as_str()).collect()
}

/// Returns the id of the only one of `people` whose address, local part, name or id matches `wanted`.
/// Returns `None` for another user or group, and an error for a name that may be mistyped.
async fn find_principal_id(
    session: &CliSession,
    people: &[&ColleagueView],
    wanted: &str,
) -> Result<Option<Uuid>> {
    let is_match = |who: &&ColleagueView| {
        let local = who.mail.split('@').next().unwrap_or_default();
        let id = who.id.to_string();
        let names = [who.mail.as_str(), local, &who.name, &id];
        names.iter().any(|name| !name.is_empty() && name::is_same(name, wanted))
    };
    match people.iter().copied().filter(is_match).collect::<Vec<_>>().as_slice() {
        [one] => return Ok(Some(one.id)),
        [] => {}
        _ => bail!("several users or groups are named {wanted}: specify the address"),
    }
    let ids = session.member_ids(&[wanted.to_owned()]).await;
    let ids = ids.with_context(|| format!("{wanted} does not have this permission"))?;
    Ok(people.iter().map(|who| who.id).find(|id| ids.contains(id)))
}

/// Reports that there was nothing to remove.
fn print_absent(session: &CliSession, text: &str) -> Result<()> {
    session.client.note_changed(Some(false));
    session.print_state(text, &Value::Null)
}

/// Reports a write whose result is a list. A list has no fields, so each item gets `changed`.
fn print_list(session: &CliSession, text: &str, mut list: Value) -> Result<()> {
    let changed = session.client.take_changed();
    session.client.note_changed(changed);
    for item in list.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut) {
        item.insert("changed".to_owned(), json!(changed == Some(true)));
    }
    session.print_success(text, &list)
}

async fn mail_folders(session: &CliSession, home: &str) -> Result<MailFolderList> {
    Ok(session.get_as(&format!("{home}/folders")).await?.body)
}

/// Returns the folders of all types of the user at the API path `home`. The first row is the
/// wildcard for all folders.
async fn folders(session: &CliSession, home: &str) -> Result<Vec<FolderRow>> {
    let mail = mail_folders(session, home).await?;
    let calendars = session.get_as::<CalendarList>(&format!("{home}/calendars")).await?.body;
    let row = |id, kind, name, entries, shares: Vec<ShareView>| {
        let shared_with = shared_with(&shares);
        FolderRow { id, kind, name, entries, shares, shared_with }
    };
    let mut rows = vec![row("0".into(), FolderRowKind::All, ALL_FOLDERS.into(), None, mail.all)];
    for one in mail.items {
        rows.push(row(one.id, FolderRowKind::Mail, one.name, Some(one.messages), one.shares));
    }
    for one in calendars.items {
        let kind = FolderRowKind::Calendar(one.kind);
        rows.push(row(one.id, kind, one.name, Some(one.objects), one.shares));
    }
    Ok(rows)
}

fn print_folders(session: &CliSession, folders: &[FolderRow]) -> Result<()> {
    let shown = match folders {
        [FolderRow { kind: FolderRowKind::All, shares, .. }, rest @ ..] if shares.is_empty() => {
            rest
        }
        _ => folders,
    };
    session.print_rows(&json!(folders), shown, None, FOLDERS)
}

async fn find(session: &CliSession, home: &str, name: &str) -> Result<FolderRow> {
    let wanted = name.to_lowercase();
    let mut found = folders(session, home).await?;
    found.retain(|one| one.id == wanted || one.name.to_lowercase() == wanted);
    match (found.pop(), found.len()) {
        (Some(one), 0) => Ok(one),
        (None, _) => bail!("folder {name} was not found: see posthouse folder list"),
        _ => {
            bail!("several folders have this name: specify the id that posthouse folder list shows")
        }
    }
}

async fn home(session: &CliSession, user: &str) -> Result<String> {
    Ok(format!("users/{}", session.id("users", user).await?))
}

pub(super) async fn folder(session: &CliSession, command: FolderCommand) -> Result<()> {
    match command {
        FolderCommand::List { user } => {
            let all = folders(session, &home(session, &user).await?).await?;
            print_folders(session, &all)
        }
        FolderCommand::Share { which: FolderSelector { user, folder }, who, access } => {
            let home = home(session, &user).await?;
            let id = find(session, &home, &folder).await?.id;
            let body = ShareInput { who, access: access.into() };
            let path = format!("{home}/folders/{id}/shares");
            let shares = session.post_as::<Vec<ShareView>>(&path, &body).await?;
            let text = format!("{folder} of {user} is shared with {}.", shared_with(&shares));
            print_list(session, &sanitized(&text), shares.json)
        }
        FolderCommand::Unshare { which: FolderSelector { user, folder }, who } => {
            let home = home(session, &user).await?;
            let found = find(session, &home, &folder).await?;
            let people = Vec::from_iter(found.shares.iter().map(|share| &share.who));
            let Some(id) = find_principal_id(session, &people, &who).await? else {
                let text = format!("{folder} of {user} is not shared directly with {who}.");
                return print_absent(session, &text);
            };
            let path = format!("{home}/folders/{}/shares/{id}", found.id);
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
            let found = mail_folders(session, &home(session, &user).await?).await?;
            let row = |who: &ColleagueView| {
                let mut row = json!(who);
                row["private_items"] = json!(found.private_item_delegates.contains(&who.id));
                row
            };
            let rows: Vec<_> = found.delegates.iter().map(row).collect();
            session.print_rows(&json!(rows), &rows, None, DELEGATES)
        }
        DelegateCommand::Add { user, who, private_items } => {
            let path = format!("{}/delegates", home(session, &user).await?);
            let all =
                session.post(&path, &DelegateInput { who: who.clone(), private_items }).await?;
            print_list(session, &format!("{who} is now a delegate of {user}."), all)
        }
        DelegateCommand::Remove { user, who } => {
            let home = home(session, &user).await?;
            let found = mail_folders(session, &home).await?;
            let people = Vec::from_iter(&found.delegates);
            let Some(id) = find_principal_id(session, &people, &who).await? else {
                return print_absent(
                    session,
                    &format!("{who} is not a direct delegate of {user}."),
                );
            };
            let gone = session.delete(&format!("{home}/delegates/{id}")).await?;
            session.print_success(&format!("{who} is no longer a delegate of {user}."), &gone)
        }
    }
}

/// Returns the id of the named domain or, without a name, of the primary domain.
pub(super) async fn domain(session: &CliSession, name: Option<&str>) -> Result<Uuid> {
    if let Some(name) = name {
        return session.uuid("domains", name).await;
    }
    let all = session.get_as::<Vec<DomainView>>("domains").await?;
    Ok(all.iter().find(|domain| domain.primary).context("no domain exists yet")?.id)
}

pub(super) async fn shared_mailbox(
    session: &CliSession,
    command: SharedMailboxCommand,
) -> Result<()> {
    match command {
        SharedMailboxCommand::List(list) => {
            let page =
                session.get_as::<SharedMailboxPage>(&list.list_path("shared-mailboxes")).await?;
            session.print_rows(&page.json, &page.items, Some(page.total), MAILBOXES)
        }
        SharedMailboxCommand::Convert { name } => {
            let path = format!("shared-mailboxes/{}/convert", session.id("users", &name).await?);
            let response = session.post(&path, &json!({})).await?;
            let text =
                format!("{name} is a disabled user now. Set a password, and enable the user.");
            session.print_success(&text, &response)
        }
        SharedMailboxCommand::Add { name, take_over, members, display_name } => {
            let mut named = session.new_account(&name, None).await?;
            if named.domain.is_none() {
                named.domain = Some(domain(session, None).await?);
            }
            let account = AccountInput { display_name, take_over, ..named };
            let body = SharedMailboxInput { account, members };
            let created = session.post_as::<SharedMailboxView>("shared-mailboxes", &body).await?;
            session.print_success(&format!("{} was added.", created.account.mail), &created.json)
        }
    }
}

pub(super) async fn public_folder(
    session: &CliSession,
    arguments: PublicFolderArguments,
) -> Result<()> {
    let path =
        format!("domains/{}/public-folders", domain(session, arguments.domain.as_deref()).await?);
    let mut found = session.get_as::<PublicFoldersView>(&path).await?;
    if found.mailbox.is_none() && matches!(arguments.command, PublicFolderCommand::Add { .. }) {
        found = session.post_as(&path, &json!({})).await?;
    }
    match (arguments.command, found.mailbox.map(|id| format!("users/{id}"))) {
        (PublicFolderCommand::List, None) => print_folders(session, &[]),
        (_, None) => bail!("this domain has no public folders"),
        (PublicFolderCommand::List, Some(home)) => {
            print_folders(session, &folders(session, &home).await?)
        }
        (PublicFolderCommand::Add { name, kind }, Some(home)) => {
            let text = format!("{name} was added.");
            let created = match kind.calendar_kind() {
                None => session.post(&format!("{home}/folders"), &MailFolderName { name }).await?,
                Some(kind) => {
                    session
                        .post(&format!("{home}/calendars"), &CalendarInput { name, kind })
                        .await?
                }
            };
            session.print_success(&text, &created)
        }
        (PublicFolderCommand::Remove { name }, Some(home)) => {
            let FolderRow { id, kind, .. } = find(session, &home, &name).await?;
            let list = if matches!(kind, FolderRowKind::Mail) { "folders" } else { "calendars" };
            let gone = session.delete(&format!("{home}/{list}/{id}")).await?;
            session.print_success(&format!("{name} was removed."), &gone)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_kinds_are_plain_strings() {
        let kinds =
            [FolderRowKind::All, FolderRowKind::Mail, FolderRowKind::Calendar(CalendarKind::Tasks)];
        assert_eq!(json!(kinds), json!(["all", "mail", "tasks"]));
    }
}
