//! `posthouse recoverable-items`: the recoverable items and the audit log of a mailbox.

use anyhow::Result;
use clap::{Args, Subcommand};
use jiff::{Span, ZonedDateTime};
use posthouse_api_types::{
    ErasurePreview, ItemSelectionInput, MailboxAuditAction, MailboxAuditEntryView,
    MailboxAuditList, RecoverableFolderList, RecoverableFolderView, RecoverableItemList,
    RecoverableItemView, RecoveryResultView,
};
use posthouse_net::percent;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::{
    CliSession, format_utc,
    output::{TableColumn, sanitized},
    prompt::confirm_erasure,
    time::parse_instant,
};

const ITEMS: &[TableColumn<RecoverableItemView>] = &[
    ("ID", |item| json!(item.id)),
    ("DELETED", |item| json!(format_utc(item.deleted))),
    ("BY", |item| json!(item.deleted_by)),
    ("FOLDER", |item| json!(item.folder.title)),
    ("SENDER", |item| json!(item.sender)),
    ("SUBJECT", |item| json!(item.subject)),
];
const FOLDERS: &[TableColumn<RecoverableFolderView>] = &[
    ("FOLDER", |row| json!(row.folder.title)),
    ("KIND", |row| json!(row.folder.kind)),
    ("ITEMS", |row| json!(row.items)),
    ("LAST DELETED", |row| json!(format_utc(row.deleted))),
    ("FOLDER DELETED", |row| json!(row.folder.gone)),
];
const AUDIT_COLUMNS: &[TableColumn<MailboxAuditEntryView>] = &[
    ("TIME", |entry| json!(format_utc(entry.at))),
    ("ACTOR", |entry| json!(entry.who)),
    ("CLIENT", |entry| json!(format_client(entry))),
    ("ACTION", |entry| json!(entry.action)),
    ("FROM", |entry| json!(entry.from)),
    ("TO", |entry| json!(entry.to)),
    ("ITEMS", |entry| json!(format_affected_items(entry))),
];

/// Filters a list.
#[derive(Debug, Args)]
pub struct ListFilter {
    /// User name or address, or the id of a retained mailbox.
    user: String,
    /// Show only entries that contain this text.
    search: Option<String>,
    /// Show only entries since this time: `2h`, `3d`, `2026-05-04` or `2026-05-04T14:30` (local
    /// time).
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    since: Option<u64>,
    /// Maximum number of entries.
    #[arg(long, default_value_t = 50)]
    limit: usize,
}

/// Selects the items that match all given criteria.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("chosen").required(true).multiple(true))]
pub struct ItemSelection {
    /// User name or address, or the id of a retained mailbox.
    user: String,
    /// Item ids, as shown by `posthouse recoverable-items list`.
    #[arg(group = "chosen")]
    ids: Vec<String>,
    /// Select items deleted from this folder, calendar or address book, including its deleted
    /// subfolders.
    #[arg(long, group = "chosen")]
    folder: Option<String>,
    /// Select items deleted since this time: `2h`, `3d`, `2026-05-04` or `2026-05-04T14:30` (local
    /// time).
    #[arg(long, group = "chosen", value_name = "TIME", value_parser = parse_time)]
    since: Option<u64>,
    /// Select all items.
    #[arg(long, group = "chosen")]
    all: bool,
}

#[derive(Debug, Subcommand)]
pub enum RecoverableItemsCommand {
    /// List deleted items, newest first. The access is recorded in the audit log.
    #[command(after_help = "Example:\n  posthouse recoverable-items list anna invoice --since 3d")]
    List {
        #[command(flatten)]
        looking: ListFilter,
        /// Show only items from this folder, calendar or address book.
        #[arg(long)]
        folder: Option<String>,
        /// Include drafts that were replaced by newer versions.
        #[arg(long)]
        replaced: bool,
    },
    /// List the folders from which items were deleted.
    Folders {
        /// User name or address, or the id of a retained mailbox.
        user: String,
    },
    /// Recover items with their flags and dates. Invitations are not sent again. The command is
    /// safe to repeat.
    #[command(after_help = "\
Examples:
  posthouse recoverable-items recover anna 12-345
  posthouse recoverable-items recover anna --folder Projects
  posthouse recoverable-items recover anna --since 2h --to Recovered")]
    Recover {
        #[command(flatten)]
        choice: ItemSelection,
        /// Recover into this folder instead of the original one.
        #[arg(long, value_name = "FOLDER")]
        to: Option<String>,
    },
    /// Permanently delete recoverable items. Backups and the archive are not affected.
    #[command(after_help = "Example:\n  posthouse recoverable-items purge anna 12-345")]
    #[command(name = "purge")]
    Erase {
        #[command(flatten)]
        choice: ItemSelection,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Show who moved or deleted messages in the last 30 days, and with which client. The access is
    /// recorded in the audit log.
    #[command(after_help = "Example:\n  posthouse recoverable-items audit info \"order 4711\"")]
    #[command(name = "audit")]
    Trail {
        #[command(flatten)]
        looking: ListFilter,
    },
}

/// Parses an absolute time, or a duration before now, into milliseconds since the Unix epoch.
pub(super) fn parse_time(text: &str) -> Result<u64, String> {
    let ago = || ZonedDateTime::now().checked_sub(text.parse::<Span>().ok()?).ok();
    let at = parse_instant(text).ok().or_else(|| Some(ago()?.timestamp()));
    let at = at.ok_or("expected a time such as 2h, 3d, 2026-05-04 or 2026-05-04T14:30")?;
    Ok(u64::try_from(at.as_millisecond()).unwrap_or(0))
}

async fn user_path(session: &CliSession, user: &str) -> Result<String> {
    Ok(format!("users/{}", session.id("users", user).await?))
}

/// A list that the API returns in pages.
trait PagedList: DeserializeOwned {
    type Item;

    fn items(&mut self) -> &mut Vec<Self::Item>;

    /// Returns the `after` parameter for the next page, if there is one.
    fn cursor(&self) -> Option<String>;
}

impl PagedList for RecoverableItemList {
    type Item = RecoverableItemView;

    fn items(&mut self) -> &mut Vec<Self::Item> {
        &mut self.items
    }

    fn cursor(&self) -> Option<String> {
        self.next.clone()
    }
}

impl PagedList for MailboxAuditList {
    type Item = MailboxAuditEntryView;

    fn items(&mut self) -> &mut Vec<Self::Item> {
        &mut self.items
    }

    fn cursor(&self) -> Option<String> {
        self.next.map(|next| next.to_string())
    }
}

/// Fetches pages until the limit is reached. Returns the last page, with the items of all pages.
async fn fetch_all_pages<L: PagedList>(
    session: &CliSession,
    filter: &ListFilter,
    what: &str,
    more: &str,
) -> Result<L> {
    let search = percent::encode(filter.search.as_deref().unwrap_or_default());
    let mut path =
        format!("{}/{what}?search={search}{more}", user_path(session, &filter.user).await?);
    path.extend(filter.since.map(|since| format!("&since={since}")));
    let (mut items, mut after) = (Vec::new(), String::new());
    loop {
        let limit = filter.limit.saturating_sub(items.len()).min(1000);
        let mut page = session.get_as::<L>(&format!("{path}&limit={limit}{after}")).await?.body;
        items.append(page.items());
        let Some(next) = page.cursor().filter(|_| items.len() < filter.limit) else {
            *page.items() = items;
            return Ok(page);
        };
        after = format!("&after={next}");
    }
}

/// Prints the notes below a table. `recovery_days` is how long the domain keeps deleted items.
fn print_notes(session: &CliSession, has_more: bool, recovery_days: Option<u32>) {
    if session.json {
        return;
    }
    if has_more {
        say!("There may be more results: narrow the search, or raise --limit.");
    }
    if recovery_days == Some(0) {
        say!("Deleted item retention is disabled for this domain.");
    }
}

fn format_client(entry: &MailboxAuditEntryView) -> String {
    let parts = [&entry.protocol, &entry.program, &entry.address];
    parts.iter().flat_map(|part| part.split_whitespace()).collect::<Vec<_>>().join(" ")
}

fn format_affected_items(entry: &MailboxAuditEntryView) -> String {
    match entry.action {
        MailboxAuditAction::FolderMoved
        | MailboxAuditAction::FolderDeleted
        | MailboxAuditAction::Erased => format!("{} items", entry.items),
        _ => format!("{}: {}", entry.sender, entry.subject),
    }
}

/// Returns the path of an operation on the selected items, and the body of its request.
async fn selection_request(
    session: &CliSession,
    what: &str,
    choice: ItemSelection,
    to: Option<String>,
) -> Result<(String, ItemSelectionInput)> {
    let ItemSelection { user, ids, folder, since, all } = choice;
    let path = format!("{}/recoverable-items/{what}", user_path(session, &user).await?);
    let items = Some(ids).filter(|ids| !ids.is_empty());
    Ok((path, ItemSelectionInput { items, folder, since, all, to }))
}

/// Repeats the request until no items remain. Completed batches persist, so running the command
/// again resumes the operation.
async fn run_in_batches(
    session: &CliSession,
    path: &str,
    body: &ItemSelectionInput,
) -> Result<RecoveryResultView> {
    let (mut items, mut folders) = (0, Vec::new());
    loop {
        let batch = session.post_as::<RecoveryResultView>(path, body).await?.body;
        items += batch.items;
        for folder in batch.folders {
            if !folders.contains(&folder) {
                folders.push(folder);
            }
        }
        if !batch.more {
            // The node does not report the writes to a mailbox.
            session.override_changed(items > 0 || !folders.is_empty());
            return Ok(RecoveryResultView { items, folders, ..batch });
        }
        eprintln!("{items} so far");
    }
}

fn describe_recovery(outcome: &RecoveryResultView) -> String {
    let mut message = match outcome.items {
        0 => "No items were recovered: see posthouse recoverable-items list.".to_owned(),
        items => format!("{items} items were recovered to: {}.", outcome.folders.join(", ")),
    };
    if let left @ 1.. = outcome.in_the_way {
        message += &format!(
            " {left} items were not recovered because their folder now contains another version: \
             specify another calendar or address book with --to."
        );
    }
    sanitized(&message)
}

pub(super) async fn run(session: &CliSession, command: RecoverableItemsCommand) -> Result<()> {
    match command {
        RecoverableItemsCommand::List { looking, folder, replaced } => {
            let mut more = format!("&replaced={replaced}");
            more.extend(folder.map(|folder| format!("&folder={}", percent::encode(&folder))));
            let list: RecoverableItemList =
                fetch_all_pages(session, &looking, "recoverable-items", &more).await?;
            session.print_rows(&json!(list), &list.items, None, ITEMS)?;
            print_notes(session, list.next.is_some(), Some(list.days));
            Ok(())
        }
        RecoverableItemsCommand::Folders { user } => {
            let path = format!("{}/recoverable-items/folders", user_path(session, &user).await?);
            let list = session.get_as::<RecoverableFolderList>(&path).await?;
            session.print_rows(&list.json, &list.items, None, FOLDERS)?;
            print_notes(session, false, Some(list.days));
            Ok(())
        }
        RecoverableItemsCommand::Trail { looking } => {
            let list: MailboxAuditList =
                fetch_all_pages(session, &looking, "mailbox-audit", "").await?;
            session.print_rows(&json!(list), &list.items, None, AUDIT_COLUMNS)?;
            print_notes(session, list.next.is_some(), None);
            Ok(())
        }
        RecoverableItemsCommand::Recover { choice, to } => {
            let (path, body) = selection_request(session, "recover", choice, to).await?;
            let outcome = run_in_batches(session, &path, &body).await?;
            session.print_state(&describe_recovery(&outcome), &json!(outcome))
        }
        RecoverableItemsCommand::Erase { choice, yes } => {
            let (path, body) = selection_request(session, "purge", choice, None).await?;
            if !yes {
                let preview_path = format!("{path}/preview");
                let preview = session.post_as::<ErasurePreview>(&preview_path, &body).await?;
                let count = preview.recoverable_items;
                let loss = format!("{count} items would be permanently deleted.");
                confirm_erasure(&loss, session.json)?;
            }
            let outcome = run_in_batches(session, &path, &body).await?;
            session.print_success(
                &format!("{} items were permanently deleted.", outcome.items),
                &json!(outcome),
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_time_accepts_absolute_and_relative_times() {
        assert_eq!(parse_time("1970-01-02T00:00:00Z"), Ok(86_400_000));
        assert_eq!(
            parse_time("2026-05-04T00:30").unwrap() - parse_time("2026-05-04").unwrap(),
            1_800_000
        );
        let (earlier, later) = (parse_time("3d").unwrap(), parse_time("2h").unwrap());
        assert!((69 * 3_600_000..72 * 3_600_000).contains(&(later - earlier)));
        assert!(parse_time("yesterday").is_err());
    }
}
