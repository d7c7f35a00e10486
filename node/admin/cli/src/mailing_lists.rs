//! `posthouse mailing-list`: mailing lists, their members and their held posts.

mod import;

use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::Subcommand;
use posthouse_api_types::{
    AccountInput, GroupFolderForm, HeldMessageList, HeldMessagePreview, ListMemberChange,
    ListMemberPage, ListMemberTable, ListMemberView, MailingListInput, MailingListPage,
    MailingListView, ModerationInput,
};
use posthouse_net::percent;
use serde_json::{Value, json};

use super::{
    CliSession,
    accounts::set_fields,
    groups::member_summary,
    input_file::read_bytes,
    output::{TableColumn, sanitized},
    quarantine,
};

const KIND: &str = "mailing-lists";

const LISTS: &[TableColumn<MailingListView>] = &[
    ("ADDRESS", |list| json!(list.account.mail)),
    ("NAME", |list| json!(list.account.display_name)),
    ("MEMBERS", |list| json!(list.member_count)),
    ("SUBSCRIPTION", |list| json!(list.options.subscription)),
];

const MEMBERS: &[TableColumn<ListMemberView>] = &[
    ("ADDRESS", |member| json!(member.address)),
    ("NAME", |member| json!(member.name)),
    ("STATUS", |member| json!(member.status)),
];

#[derive(Debug, Subcommand)]
pub enum MailingListCommand {
    /// List mailing lists.
    List,
    /// Show a mailing list and its options.
    Show {
        /// Name or address of the list.
        name: String,
    },
    /// Add a mailing list.
    Add {
        /// Address of the list, or its local part in the primary domain.
        name: String,
        /// Take the address from the account that has it.
        #[arg(long)]
        take_over: bool,
        /// Options, as for `set`.
        #[arg(value_name = "OPTION=VALUE")]
        options: Vec<String>,
    },
    /// Change options: `subscription=open non_member_posts=moderated display_name=News
    /// 'moderators=["anna@example.com"]'`.
    Set {
        /// Name or address of the list.
        name: String,
        /// The options that `show` lists, `display_name`, `description` or `published`.
        #[arg(required = true, value_name = "OPTION=VALUE")]
        options: Vec<String>,
    },
    /// Remove a mailing list and its members. Its archive folder stays.
    Remove {
        /// Name or address of the list.
        name: String,
    },
    /// List the members, or add and remove members.
    Members {
        /// Name or address of the list.
        name: String,
        /// Add this address, resume it or approve its subscription. Can be repeated.
        #[arg(long, value_name = "ADDRESS")]
        add: Vec<String>,
        /// Remove this address or reject its subscription. Can be repeated.
        #[arg(long, value_name = "ADDRESS")]
        remove: Vec<String>,
        /// Add the members in this CSV file.
        #[arg(long, value_name = "FILE")]
        import: Option<PathBuf>,
        /// Character encoding of the file, such as windows-1252 or macintosh. Guessed by default.
        #[arg(long, value_name = "NAME", value_parser = posthouse_text::charset, requires = "import")]
        charset: Option<&'static posthouse_text::Encoding>,
        /// Show the result for each line of the file without importing anything.
        #[arg(long, requires = "import", conflicts_with_all = ["add", "remove"])]
        dry_run: bool,
        /// Import the other lines if some lines of the file are invalid.
        #[arg(long, requires = "import")]
        skip_invalid: bool,
    },
    /// Write the members to a CSV file.
    Export {
        /// Name or address of the list.
        name: String,
        /// The file to create.
        file: PathBuf,
    },
    /// List the posts that await moderation, or show one.
    Posts {
        /// Name or address of the list.
        name: String,
        /// Id of the post to show.
        post: Option<String>,
    },
    /// Distribute a held post.
    Approve {
        /// Name or address of the list.
        name: String,
        /// Id of the post.
        post: String,
    },
    /// Delete a held post and tell its author.
    Reject {
        /// Name or address of the list.
        name: String,
        /// Id of the post.
        post: String,
    },
    /// Show or set the public folder that archives the posts.
    Archive {
        /// Name or address of the list.
        name: String,
        /// Name of the public folder. An empty name turns the archive off.
        folder: Option<String>,
    },
}

pub(super) async fn run(session: &CliSession, command: MailingListCommand) -> Result<()> {
    use MailingListCommand::*;
    let path = async |name: &str| anyhow::Ok(format!("{KIND}/{}", session.id(KIND, name).await?));
    match command {
        List => {
            let page = session.get_as::<MailingListPage>(KIND).await?;
            session.print_rows(&page.json, &page.items, Some(page.total), LISTS)
        }
        Show { name } => session.print_object(&session.find(KIND, &name).await?),
        Add { name, take_over, options } => {
            let named = session.new_account(&name, None).await?;
            let account = AccountInput { take_over, ..named };
            let mut input =
                serde_json::to_value(MailingListInput { account, options: Default::default() })?;
            set_options(&mut input, &options)?;
            let created = session.post(KIND, &input).await?;
            session.print_success(&format!("The mailing list {name} was added."), &created)
        }
        Set { name, options } => {
            let changed = session.edit(KIND, &name, |list| set_options(list, &options)).await?;
            session.print_success(&format!("{name} was changed."), &changed)
        }
        Remove { name } => {
            let id = session.id(KIND, &name).await?;
            session.warn_of_rule_targets(&id).await;
            session.delete(&format!("groups/{id}")).await?;
            session.print_success(&format!("{name} was removed."), &Value::Null)
        }
        Members { name, add, remove, import, charset, dry_run, skip_invalid } => {
            let path = format!("{}/members", path(&name).await?);
            if add.is_empty() && remove.is_empty() && import.is_none() {
                let all = format!("{path}?limit={}", u32::MAX);
                let page = session.get_as::<ListMemberPage>(&all).await?;
                return session.print_rows(&page.json, &page.items, Some(page.total), MEMBERS);
            }
            let mut change = ListMemberChange {
                add,
                remove,
                csv: String::new(),
                skip_invalid: skip_invalid.then_some(true),
            };
            if let Some(file) = import {
                let table = crate::input_file::read_table(session, &file, charset, None).await?;
                import::preview(session, &path, &table, skip_invalid, dry_run).await?;
                change.csv = table.text;
            }
            if dry_run {
                return Ok(());
            }
            let list = session.post_as::<MailingListView>(&path, &change).await?;
            session.print_state(&member_summary(&name, list.member_count), &list.json)
        }
        Export { name, file } => {
            let path = format!("{}/members/export", path(&name).await?);
            let table = session.get_as::<ListMemberTable>(&path).await?;
            // Spreadsheets recognise UTF-8 only by its byte order mark.
            let csv = format!("\u{feff}{}", table.csv);
            let existing = file.canonicalize().ok().filter(|path| path.is_file());
            let is_current = existing
                .is_some_and(|path| read_bytes(&path).is_ok_and(|old| old == csv.as_bytes()));
            std::fs::write(&file, csv)
                .with_context(|| format!("cannot write {}", file.display()))?;
            session.override_changed(!is_current);
            session.print_success(&format!("{} was written.", file.display()), &Value::Null)
        }
        Posts { name, post: None } => {
            let path = format!("{}/posts", path(&name).await?);
            let held = session.get_as::<HeldMessageList>(&path).await?;
            session.print_rows(&held.json, &held.items, Some(held.total), quarantine::COLUMNS)
        }
        Posts { name, post: Some(post) } => {
            let path = format!("{}/posts/{}", path(&name).await?, percent::encode(&post));
            let preview = session.get_as::<HeldMessagePreview>(&path).await?;
            session.print_success(&quarantine::describe(&preview), &preview.json)
        }
        Approve { name, post } => moderate(session, &path(&name).await?, &post, true).await,
        Reject { name, post } => moderate(session, &path(&name).await?, &post, false).await,
        Archive { name, folder } => public_folder(session, KIND, &name, folder).await,
    }
}

/// Applies assignments to a list in its JSON form.
fn set_options(list: &mut Value, assignments: &[String]) -> Result<()> {
    for assignment in assignments {
        let name = assignment.split('=').next().unwrap_or_default();
        let target = match name {
            "display_name" | "description" | "published" => &mut *list,
            _ => list.get_mut("options").context("the list has no options")?,
        };
        set_fields(target, std::slice::from_ref(assignment))?;
    }
    Ok(())
}

async fn moderate(session: &CliSession, list: &str, post: &str, approve: bool) -> Result<()> {
    let path = format!("{list}/posts/{}", percent::encode(post));
    session.post(&path, &ModerationInput { approve }).await?;
    let verb = if approve { "approved" } else { "rejected" };
    session.print_success(&format!("The post was {verb}."), &Value::Null)
}

/// Shows or sets the public folder of a group or mailing list.
pub(super) async fn public_folder(
    session: &CliSession,
    kind: &str,
    name: &str,
    folder: Option<String>,
) -> Result<()> {
    let path = format!("groups/{}/public-folder", session.id(kind, name).await?);
    let form = match folder {
        Some(folder) => session.put_as(&path, &GroupFolderForm { folder }).await?,
        None => session.get_as::<GroupFolderForm>(&path).await?,
    };
    let text = match form.folder.as_str() {
        "" => format!("{name} has no public folder."),
        folder => format!("The public folder {} receives the mail of {name}.", sanitized(folder)),
    };
    session.print_state(&text, &form.json)
}
