//! `posthouse bin`: the recoverable items and the audit log of a mailbox.

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use hyper::Method;
use jiff::{Span, Timestamp, ZonedDateTime, civil::DateTime, tz::TimeZone};
use posthouse_net::percent;
use serde_json::{Value, json};

use super::{CliSession, output::Column, sharing::text, system::format_timestamp};

const ITEMS: &[Column] = &[
    ("ID", "id"),
    ("DELETED", "time"),
    ("BY", "deleted_by"),
    ("FOLDER", "title"),
    ("SENDER", "sender"),
    ("SUBJECT", "subject"),
];
const FOLDERS: &[Column] = &[
    ("FOLDER", "title"),
    ("KIND", "kind"),
    ("ITEMS", "items"),
    ("LAST DELETED", "time"),
    ("FOLDER DELETED", "gone"),
];
const AUDIT_COLUMNS: &[Column] = &[
    ("WHEN", "time"),
    ("WHO", "who"),
    ("CLIENT", "client"),
    ("ACTION", "action"),
    ("FROM", "from"),
    ("TO", "to"),
    ("WHAT", "what"),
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
    /// Item ids, as shown by `posthouse bin list`.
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
    #[command(after_help = "Example:\n  posthouse bin list anna invoice --since 3d")]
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
  posthouse bin recover anna 12-345
  posthouse bin recover anna --folder Projects
  posthouse bin recover anna --since 2h --to Recovered")]
    Recover {
        #[command(flatten)]
        choice: ItemSelection,
        /// Recover into this folder instead of the original one.
        #[arg(long, value_name = "FOLDER")]
        to: Option<String>,
    },
    /// Permanently erase recoverable items. Backups and the archive are not affected.
    #[command(after_help = "Example:\n  posthouse bin erase anna 12-345 --yes")]
    Erase {
        #[command(flatten)]
        choice: ItemSelection,
        /// Confirm the erasure, which cannot be undone.
        #[arg(long)]
        yes: bool,
    },
    /// Show who moved or deleted messages in the last 30 days, and with which client. The access is
    /// recorded in the audit log.
    #[command(after_help = "Example:\n  posthouse bin trail info \"order 4711\"")]
    Trail {
        #[command(flatten)]
        looking: ListFilter,
    },
}

/// Parses an absolute time, or a duration before now, into milliseconds since the Unix epoch.
fn parse_time(text: &str) -> Result<u64, String> {
    let ago = || ZonedDateTime::now().checked_sub(text.parse::<Span>().ok()?).ok();
    let local = || text.parse::<DateTime>().ok()?.to_zoned_datetime(TimeZone::system()).ok();
    let at = text.parse::<Timestamp>().ok().or_else(|| Some(local().or_else(ago)?.timestamp()));
    let at = at.ok_or("give a time such as 2h, 3d, 2026-05-04 or 2026-05-04T14:30")?;
    Ok(u64::try_from(at.as_millisecond()).unwrap_or(0))
}

async fn user_path(session: &CliSession, user: &str) -> Result<String> {
    match user.parse::<uuid::Uuid>() {
        Ok(id) => Ok(format!("users/{id}")),
        Err(_) => Ok(format!("users/{}", session.id("users", user).await?)),
    }
}

/// Fetches pages until the limit is reached. Returns the last page, with the items of all pages.
async fn fetch_all_pages(
    session: &CliSession,
    filter: &ListFilter,
    what: &str,
    more: &str,
) -> Result<Value> {
    let search = percent::encode(filter.search.as_deref().unwrap_or_default());
    let mut path =
        format!("{}/{what}?search={search}{more}", user_path(session, &filter.user).await?);
    path.extend(filter.since.map(|since| format!("&since={since}")));
    let (mut items, mut after) = (Vec::new(), String::new());
    loop {
        let limit = filter.limit.saturating_sub(items.len()).min(1000);
        let mut page = session.get(&format!("{path}&limit={limit}{after}")).await?;
        items.extend(page["items"].as_array().into_iter().flatten().cloned());
        after = match &page["next"] {
            Value::String(next) if items.len() < filter.limit => format!("&after={next}"),
            Value::Number(next) if items.len() < filter.limit => format!("&after={next}"),
            _ => {
                page["items"] = items.into();
                return Ok(page);
            }
        };
    }
}

/// Prints a list. `format_row` adds the columns that appear only in the table.
fn print(
    session: &CliSession,
    mut list: Value,
    columns: &[Column],
    format_row: fn(&mut Value),
) -> Result<()> {
    if session.json {
        return session.print_object(&list);
    }
    list["items"].as_array_mut().into_iter().flatten().for_each(format_row);
    session.print_list(&list, columns)?;
    if !list["next"].is_null() {
        say!("There may be more: narrow the search, or raise --limit.");
    }
    if list["days"] == 0 {
        say!("The domain keeps nothing that is deleted.");
    }
    Ok(())
}

fn format_deleted_row(line: &mut Value) {
    line["time"] = format_timestamp(&line["deleted"]).into();
    for key in ["title", "kind", "gone"] {
        line[key] = line["folder"][key].clone();
    }
}

fn format_audit_row(line: &mut Value) {
    line["time"] = format_timestamp(&line["at"]).into();
    let client = ["protocol", "program", "address"].map(|key| text(&line[key]));
    line["client"] = client.join(" ").split_whitespace().collect::<Vec<_>>().join(" ").into();
    line["what"] = match line["action"].as_str() {
        Some("folder_moved" | "folder_deleted" | "erased") => format!("{} items", line["items"]),
        _ => format!("{}: {}", text(&line["sender"]), text(&line["subject"])),
    }
    .into();
}

/// Repeats the request until no items remain. Completed batches persist, so running the command
/// again resumes the operation.
async fn run_in_batches(
    session: &CliSession,
    what: &str,
    choice: ItemSelection,
    to: Option<String>,
) -> Result<Value> {
    let ItemSelection { user, ids, folder, since, all } = choice;
    let path = format!("{}/bin/{what}", user_path(session, &user).await?);
    let ids = Some(ids).filter(|ids| !ids.is_empty());
    let body = json!({"items": ids, "folder": folder, "since": since, "all": all, "to": to});
    let (mut items, mut folders) = (0, Vec::new());
    loop {
        let mut outcome = session.client.call(Method::POST, &path, Some(&body)).await?;
        items += outcome["items"].as_u64().unwrap_or(0);
        for folder in outcome["folders"].as_array().into_iter().flatten() {
            if !folders.contains(folder) {
                folders.push(folder.clone());
            }
        }
        if outcome["more"] != true {
            (outcome["items"], outcome["folders"]) = (items.into(), folders.into());
            return Ok(outcome);
        }
        eprintln!("{items} so far");
    }
}

fn describe_recovery(outcome: &Value) -> String {
    let folders: Vec<_> = outcome["folders"].as_array().into_iter().flatten().map(text).collect();
    let mut message = match outcome["items"].as_u64().unwrap_or(0) {
        0 => "Nothing came back: see what the bin has with posthouse bin list.".to_owned(),
        items => format!("{items} came back, into: {}.", folders.join(", ")),
    };
    if let Some(left @ 1..) = outcome["in_the_way"].as_u64() {
        message += &format!(
            " {left} stay in the bin, as their folder has another version by now: name another calendar or address book with --to."
        );
    }
    message.chars().map(super::output::sanitize_char).collect()
}

pub(super) async fn run(session: &CliSession, command: RecoverableItemsCommand) -> Result<()> {
    match command {
        RecoverableItemsCommand::List { looking, folder, replaced } => {
            let mut more = format!("&replaced={replaced}");
            more.extend(folder.map(|folder| format!("&folder={}", percent::encode(&folder))));
            print(
                session,
                fetch_all_pages(session, &looking, "bin", &more).await?,
                ITEMS,
                format_deleted_row,
            )
        }
        RecoverableItemsCommand::Folders { user } => {
            let path = format!("{}/bin/folders", user_path(session, &user).await?);
            print(session, session.get(&path).await?, FOLDERS, format_deleted_row)
        }
        RecoverableItemsCommand::Trail { looking } => print(
            session,
            fetch_all_pages(session, &looking, "trail", "").await?,
            AUDIT_COLUMNS,
            format_audit_row,
        ),
        RecoverableItemsCommand::Recover { choice, to } => {
            let outcome = run_in_batches(session, "recover", choice, to).await?;
            session.print_success(&describe_recovery(&outcome), &outcome)
        }
        RecoverableItemsCommand::Erase { yes: false, .. } => {
            bail!("what is erased cannot be got back: add --yes if that is meant")
        }
        RecoverableItemsCommand::Erase { choice, .. } => {
            let outcome = run_in_batches(session, "erase", choice, None).await?;
            session.print_success(&format!("{} erased for good.", outcome["items"]), &outcome)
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
