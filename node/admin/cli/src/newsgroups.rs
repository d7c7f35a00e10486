//! `posthouse newsgroup`: serves public mail folders over NNTP.

use anyhow::{Result, ensure};
use clap::Subcommand;
use posthouse_api_types::{NewsgroupInput, NewsgroupList, NewsgroupView};
use serde_json::json;

use super::{CliSession, output::TableColumn};

const COLUMNS: &[TableColumn<NewsgroupView>] = &[
    ("NEWSGROUP", |group| json!(group.name)),
    ("FOLDER", |group| json!(group.folder)),
    ("ARTICLES", |group| json!(group.articles)),
    ("ANONYMOUS", |group| json!(group.anonymous)),
];

#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:
  posthouse setting set nntp.enabled true        opens the NNTP ports on all nodes
  posthouse newsgroup list
  posthouse newsgroup allow-anonymous example.com.announcements")]
pub enum NewsgroupCommand {
    /// List the newsgroups and their public folders.
    List,
    /// Let every client that can connect read a newsgroup without signing in.
    AllowAnonymous {
        /// The name of the newsgroup.
        name: String,
    },
    /// Restrict a newsgroup to the users who may read its folder.
    DenyAnonymous {
        /// The name of the newsgroup.
        name: String,
    },
}

pub(super) async fn newsgroup(session: &CliSession, command: NewsgroupCommand) -> Result<()> {
    let list = session.get_as::<NewsgroupList>("newsgroups").await?;
    if !list.body.enabled {
        eprintln!("NNTP is disabled. To enable it, run: posthouse setting set nntp.enabled true");
    }
    let (name, anonymous) = match command {
        NewsgroupCommand::List => {
            return session.print_rows(&list.json, &list.body.items, None, COLUMNS);
        }
        NewsgroupCommand::AllowAnonymous { name } => (name, true),
        NewsgroupCommand::DenyAnonymous { name } => (name, false),
    };
    let exists = list.body.items.iter().any(|group| group.name == name);
    ensure!(exists, "there is no newsgroup {name}: see posthouse newsgroup list");
    let (path, input) = (format!("newsgroups/{name}"), NewsgroupInput { anonymous });
    let saved = session.put_as::<NewsgroupView>(&path, &input).await?;
    let state = if anonymous { "allowed" } else { "denied" };
    session.print_state(&format!("Anonymous reading of {name} is {state}."), &saved.json)
}
