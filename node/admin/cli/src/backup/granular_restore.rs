//! `posthouse backup browse` and `posthouse backup restore-items`: restores parts of a restore
//! point into the running cluster.

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use posthouse_backup::{
    api::SavedFolders,
    restore::{
        RestoreRequest, RestoreState, RestoreView,
        browse::{
            SavedFolderView, SavedItemHit, SavedItemPage, SavedMailboxPage, SavedMailboxView,
        },
    },
};
use posthouse_directory::name;
use posthouse_net::percent;
use serde::de::DeserializeOwned;
use serde_json::json;
use uuid::Uuid;

use super::{
    deleted_groups, plans,
    restore_jobs::{self, RestoreJobCommand, print_report, print_result, start, wait_until_idle},
};
use crate::{
    CliSession, client::ApiResponse, format_utc, output::TableColumn, output::sanitized,
    prompt::confirm, units::format_size,
};

const MAILBOXES: &[TableColumn<SavedMailboxView>] = &[
    ("MAILBOX", |mailbox| json!(mailbox.address)),
    ("NAME", |mailbox| json!(mailbox.name)),
    ("ITEMS", |mailbox| json!(mailbox.messages)),
    ("SIZE", |mailbox| json!(format_size(mailbox.bytes))),
    ("REMOVED", |mailbox| json!(mailbox.removed)),
];
const FOLDERS: &[TableColumn<SavedFolderView>] = &[
    ("FOLDER", |folder| json!(folder.name)),
    ("KIND", |folder| json!(folder.kind)),
    ("ITEMS", |folder| json!(folder.items)),
    ("SIZE", |folder| json!(format_size(folder.bytes))),
];
const ITEMS: &[TableColumn<SavedItemHit>] = &[
    ("FOLDER", |hit| json!(hit.folder)),
    ("ITEM", |hit| json!(hit.item.number)),
    ("RECEIVED", |hit| json!(format_utc(hit.item.received.0))),
    ("FROM", |hit| json!(hit.item.from)),
    ("SUBJECT", |hit| json!(hit.item.subject)),
];

/// Commands for parts of a restore point.
#[derive(Debug, Subcommand)]
pub enum GranularRestoreCommand {
    /// List the mailboxes in a restore point, the folders of a mailbox, or its messages.
    Browse {
        /// Address of a mailbox.
        mailbox: Option<String>,
        /// List the items in this folder, calendar or address book.
        #[arg(long, requires = "mailbox")]
        folder: Option<String>,
        /// Search the sender and the subject or, if no mailbox is given, the address and name of
        /// each mailbox.
        #[arg(long)]
        search: Option<String>,
        /// Maximum number of results, up to 1000.
        #[arg(long, default_value_t = 100)]
        limit: usize,
        /// Number of results to skip.
        #[arg(long, default_value_t = 0)]
        offset: usize,
        #[command(flatten)]
        from: RestorePointSelector,
    },
    /// Preview and restore a message, folder, mailbox or domain into the running cluster.
    #[command(name = "restore-items")]
    Bring(RestoreArguments),
    /// List the groups, mailing lists and aliases that were deleted after a restore point.
    DeletedGroups(RestorePointSelector),
    /// Preview and restore a deleted group, mailing list or alias.
    RestoreGroup {
        /// Name or id, as listed by `posthouse backup deleted-groups`.
        name: String,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
        #[command(flatten)]
        from: RestorePointSelector,
    },
    /// List, inspect, start or cancel restore jobs.
    #[command(subcommand)]
    Restores(RestoreJobCommand),
}

/// Selects a restore point.
#[derive(Debug, Args)]
pub struct RestorePointSelector {
    /// Name of the backup job, if there are several.
    #[arg(long)]
    plan: Option<String>,
    /// Number of the restore point, as listed by `posthouse backup points`. Defaults to the newest.
    #[arg(long)]
    point: Option<u64>,
}

/// Selects what to restore.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  posthouse backup restore-items anna --folder Projects            into \"Restored <date>/Projects\"
  posthouse backup restore-items anna --folder INBOX --item 4711 --way missing
  posthouse backup restore-items anna --way replace --preview
  posthouse backup restore-items bob@example.test --to anna        even if bob was removed
  posthouse backup restore-items --domain example.test --way missing")]
pub struct RestoreArguments {
    /// Address of the mailbox.
    #[arg(required_unless_present = "domain")]
    mailbox: Option<String>,
    /// Restore all mailboxes of this domain.
    #[arg(long, conflicts_with_all = ["mailbox", "folder", "to"])]
    domain: Option<String>,
    /// Restore only this folder and its subfolders, or this calendar or address book.
    #[arg(long)]
    folder: Option<String>,
    /// Restore only this item of the folder, by the number that `browse` shows. Can be repeated.
    #[arg(long, requires = "folder")]
    item: Vec<u32>,
    /// The restore mode. `beside` restores into new folders. `missing` adds the missing items to
    /// each folder. `replace` reverts each folder to the restore point and moves all other items to
    /// the recoverable items.
    #[arg(long, default_value = "beside", value_parser = ["beside", "missing", "replace"])]
    way: String,
    /// Restore into this user's mailbox.
    #[arg(long)]
    to: Option<String>,
    /// Name of the new folder, instead of "Restored <date>".
    #[arg(long)]
    under: Option<String>,
    /// Show the preview without restoring anything.
    #[arg(long, conflicts_with = "yes")]
    preview: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    from: RestorePointSelector,
}

/// Returns the only key in `matches`. Fails with the message `none` if there is no key, or with
/// `many` if there are several.
pub(super) fn unique<K: ToString>(
    matches: impl Iterator<Item = K>,
    none: String,
    many: String,
) -> Result<K> {
    let mut keys: Vec<K> = matches.collect();
    if keys.len() > 1 {
        let names: Vec<_> = keys.iter().map(|key| sanitized(&key.to_string())).collect();
        bail!("{many}: {}", names.join(", "));
    }
    keys.pop().context(none)
}

/// A restore point, accessed through the admin API.
struct RestorePoint<'a> {
    session: &'a CliSession,
    plan: Uuid,
    id: u64,
}

impl<'a> RestorePoint<'a> {
    async fn resolve(session: &'a CliSession, from: &RestorePointSelector) -> Result<Self> {
        let plan = plans::find(session, from.plan.as_deref()).await?.id;
        let id = match from.point {
            Some(id) => id,
            None => {
                let newest = plans::list_points(session, plan).await?.first().map(|point| point.id);
                newest.context(
                    "no restore point exists yet: create one with `posthouse backup run`",
                )?
            }
        };
        Ok(Self { session, plan, id })
    }

    fn path(&self) -> String {
        format!("backup-plans/{}/points/{}", self.plan, self.id)
    }

    async fn get<T: DeserializeOwned>(&self, rest: &str) -> Result<ApiResponse<T>> {
        self.session.get_as(&format!("{}/mailboxes{rest}", self.path())).await
    }

    /// Looks up the id of a mailbox by the address that it had at the restore point, or by the
    /// local part of that address. If there is none, `name` is the current name of a user who was
    /// renamed.
    async fn mailbox(&self, name: &str) -> Result<Uuid> {
        if let Ok(id) = Uuid::parse_str(name) {
            return Ok(id);
        }
        let found = self
            .get::<SavedMailboxPage>(&format!("?limit=1000&search={}", percent::encode(name)))
            .await?;
        let is_match = |mailbox: &&SavedMailboxView| {
            let address = sanitized(&mailbox.address);
            let local = address.split('@').next().unwrap_or_default();
            name::is_same(&address, name) || name::is_same(local, name)
        };
        let none = format!(
            "restore point {} has no mailbox {name}: `posthouse backup browse` lists them",
            self.id
        );
        let many =
            format!("several mailboxes match {name}; specify the full address or one of these ids");
        let mut ids: Vec<_> = found.items.iter().filter(is_match).map(|one| one.id).collect();
        if ids.is_empty() {
            let current = self.session.id("users", name).await.ok();
            let saved = found.items.iter().map(|one| one.id);
            ids.extend(saved.filter(|id| Some(id.to_string()) == current));
        }
        unique(ids.into_iter(), none, many)
    }

    /// Looks up the path of a folder by its name.
    async fn folder(&self, mailbox: Uuid, name: &str) -> Result<String> {
        let all = self.get::<SavedFolders>(&format!("/{mailbox}/folders")).await?;
        let name = if name.eq_ignore_ascii_case("INBOX") { "INBOX" } else { name };
        // "./Tasks" selects the mail folder if a task list has the same name.
        let is_match = |folder: &&SavedFolderView| match name.strip_prefix("./") {
            Some(path) => folder.path == path,
            None => folder.path == name || folder.name == name,
        };
        let none = format!(
            "the restore point has no folder {name} in this mailbox: `posthouse backup browse \
             MAILBOX` lists them"
        );
        let many = format!(
            "several folders match {name}; specify one of these paths, prefixed with ./ for a \
             mail folder"
        );
        unique(all.items.iter().filter(is_match).map(|folder| folder.path.clone()), none, many)
    }
}

pub(super) async fn command(session: &CliSession, command: GranularRestoreCommand) -> Result<()> {
    match command {
        GranularRestoreCommand::DeletedGroups(from) => {
            deleted_groups::list(session, &RestorePoint::resolve(session, &from).await?.path())
                .await
        }
        GranularRestoreCommand::RestoreGroup { name, yes, from } => {
            let point = RestorePoint::resolve(session, &from).await?.path();
            deleted_groups::restore(session, &point, &name, yes).await
        }
        GranularRestoreCommand::Browse { mailbox, folder, search, limit, offset, from } => {
            let point = RestorePoint::resolve(session, &from).await?;
            let words = percent::encode(search.as_deref().unwrap_or_default());
            let mut query = format!("?limit={limit}&offset={offset}&search={words}");
            let Some(mailbox) = mailbox else {
                let page = point.get::<SavedMailboxPage>(&query).await?;
                return session.print_rows(&page.json, &page.items, Some(page.total), MAILBOXES);
            };
            let mailbox = point.mailbox(&mailbox).await?;
            if let Some(folder) = &folder {
                query +=
                    &format!("&folder={}", percent::encode(&point.folder(mailbox, folder).await?));
            } else if search.is_none() {
                let folders = point.get::<SavedFolders>(&format!("/{mailbox}/folders")).await?;
                return session.print_rows(&folders.json, &folders.items, None, FOLDERS);
            }
            let page = point.get::<SavedItemPage>(&format!("/{mailbox}/items{query}")).await?;
            session.print_rows(&page.json, &page.items, Some(page.total), ITEMS)
        }
        GranularRestoreCommand::Bring(arguments) => restore_items(session, arguments).await,
        GranularRestoreCommand::Restores(command) => restore_jobs::command(session, command).await,
    }
}

async fn restore_items(session: &CliSession, arguments: RestoreArguments) -> Result<()> {
    let point = RestorePoint::resolve(session, &arguments.from).await?;
    let mut request = RestoreRequest {
        plan: point.plan,
        point: point.id,
        domain: arguments.domain,
        items: arguments.item,
        way: serde_json::from_value(json!(arguments.way))?,
        under: arguments.under,
        ..RestoreRequest::default()
    };
    if let Some(mailbox) = &arguments.mailbox {
        let mailbox = point.mailbox(mailbox).await?;
        if let Some(folder) = &arguments.folder {
            request.folder = Some(point.folder(mailbox, folder).await?);
        }
        request.mailbox = Some(mailbox);
    }
    if let Some(to) = &arguments.to {
        request.to = Some(session.id("users", to).await?.parse()?);
    }
    let id = session.preview_as::<RestoreView>("restores", &request).await?.id;
    let restore = wait_until_idle(session, id).await?;
    if restore.state != RestoreState::Ready {
        return print_result(session, &restore);
    }
    if arguments.preview || !session.json {
        print_report(session, &restore)?;
    }
    if arguments.preview && !session.json {
        say!(
            "`posthouse backup restores changes {id}` lists each item; `… start {id}` starts the \
             restore."
        );
    }
    if arguments.preview {
        return Ok(());
    }
    ensure!(arguments.yes || confirm("Start the restore?", session.json)?, "nothing was restored");
    start(session, id).await
}
