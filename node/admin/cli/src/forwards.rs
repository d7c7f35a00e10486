//! `posthouse forwards`: the forwards of all mailboxes.

use anyhow::Result;
use clap::Args;
use posthouse_api_types::{ForwardList, ForwardView};
use posthouse_net::percent;
use serde_json::json;

use super::{CliSession, output::TableColumn};

const FORWARDS: &[TableColumn<ForwardView>] = &[
    ("MAILBOX", |forward| json!(forward.from)),
    ("FORWARDS TO", |forward| json!(recipient(forward))),
    ("SOURCE", |forward| json!(json!(forward.source).as_str().map(|name| name.replace('_', " ")))),
    ("EXTERNAL", |forward| json!(forward.external)),
    ("SUSPENDED", |forward| json!(forward.suspended)),
];

pub(super) const INCOMPLETE: &str = "Forwards may be missing, because a store is unreachable.";

#[derive(Debug, Args)]
pub struct ForwardArguments {
    /// Text in the address of the mailbox or of the recipient.
    #[arg(default_value = "", hide_default_value = true)]
    search: String,
    /// Show only forwards that can leave the local domains.
    #[arg(long)]
    external: bool,
    /// The number of forwards to skip. At most 1,000 are shown.
    #[arg(long, default_value_t = 0)]
    offset: usize,
}

pub(super) fn recipient(forward: &ForwardView) -> String {
    let note = if forward.deleted { " (deleted account)" } else { "" };
    format!("{}{note}", forward.to)
}

pub(super) async fn list(session: &CliSession, arguments: ForwardArguments) -> Result<()> {
    let ForwardArguments { search, external, offset } = arguments;
    let search = percent::encode(&search);
    let path = format!("forwards?search={search}&external={external}&offset={offset}&limit=1000");
    let list = session.get_as::<ForwardList>(&path).await?;
    session.print_rows(&list.json, &list.items, Some(list.total), FORWARDS)?;
    if list.incomplete && !session.json {
        say!("{INCOMPLETE}");
    }
    Ok(())
}
