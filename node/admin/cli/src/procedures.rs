//! `posthouse user secure` and `posthouse user offboard`.

use anyhow::{Result, bail};
use clap::Args;
use posthouse_api_types::{
    AccessEntry, AccessReview, OffboardInput, ProcedureResult, SecureAccountInput, SignInSummary,
    UncheckedPart,
};
use serde::Serialize;
use serde_json::json;

use super::{
    CliSession, format_utc,
    output::{TableColumn, sanitized},
    prompt::prompt_to_continue,
    users::{pending_notice, unreachable_sites},
};

const ENTRIES: &[TableColumn<AccessEntry>] = &[
    ("ID", |entry| json!(entry.id)),
    ("TYPE", |entry| json!(entry.kind)),
    ("DETAILS", |entry| json!(details(entry))),
    ("CREATED", |entry| json!(entry.created.map(format_utc))),
    ("LAST USED", |entry| json!(entry.last_used.map(format_utc))),
    ("FROM", |entry| json!(entry.last_address)),
];

const SIGN_INS: &[TableColumn<SignInSummary>] = &[
    ("LAST", |one| json!(format_utc(one.last))),
    ("FIRST", |one| json!(format_utc(one.first))),
    ("ADDRESS", |one| json!(one.address)),
    ("SERVICE", |one| json!(one.service)),
    ("MECHANISM", |one| json!(one.mechanism)),
    ("COUNT", |one| json!(one.count)),
];

#[derive(Debug, Args)]
struct ProcedureArguments {
    /// Login name or address.
    name: String,
    /// Leave the entry with this ID as it is. Can be repeated.
    #[arg(long, value_name = "ID")]
    keep: Vec<String>,
    /// Only check the arguments, and show the entries and the recent sign-ins.
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

#[derive(Debug, Args)]
pub struct SecureArguments {
    #[command(flatten)]
    common: ProcedureArguments,
    /// Whether to disable the account too. By default, only a synchronised user is disabled.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    disable: Option<bool>,
}

#[derive(Debug, Args)]
pub struct OffboardArguments {
    #[command(flatten)]
    common: ProcedureArguments,
    /// Convert the mailbox to a shared mailbox with this user or group as a member. Can be repeated.
    #[arg(long, value_name = "MEMBER")]
    share_with: Vec<String>,
}

fn details(entry: &AccessEntry) -> String {
    let count = entry.count.map(|count| count.to_string()).unwrap_or_default();
    let external = if entry.external { "(external)" } else { "" };
    let parts = [&entry.name, &count, &entry.addresses.join(", "), external];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ")
}

fn print_unchecked(parts: &[UncheckedPart]) {
    for part in parts {
        match part {
            UncheckedPart::Mailbox => say!("Not checked: the mailbox is unreachable."),
            UncheckedPart::Queue => say!("Not checked: a part of the queue is unreachable."),
        }
    }
}

pub(super) async fn secure(session: &CliSession, arguments: SecureArguments) -> Result<()> {
    let SecureArguments { common, disable } = arguments;
    run(session, "secure", &common, &SecureAccountInput { keep: common.keep.clone(), disable })
        .await
}

pub(super) async fn offboard(session: &CliSession, arguments: OffboardArguments) -> Result<()> {
    let OffboardArguments { common, share_with } = arguments;
    let shared_with = (!share_with.is_empty()).then_some(share_with);
    let mut input = OffboardInput { keep: common.keep.clone(), shared_with, dry_run: true };
    if input.shared_with.is_some() {
        let id = session.id("users", &common.name).await?;
        session.post(&format!("users/{id}/offboard"), &input).await?;
    }
    input.dry_run = false;
    run(session, "offboard", &common, &input).await
}

/// Shows the review, and returns whether the procedure is to run.
async fn review(session: &CliSession, path: &str, arguments: &ProcedureArguments) -> Result<bool> {
    let review = session.get_as::<AccessReview>(path).await?;
    let is_known = |id: &&String| review.entries.iter().any(|entry| entry.id == **id);
    if let Some(id) = arguments.keep.iter().find(|id| !is_known(id)) {
        bail!("nothing was changed: no entry has the ID {id:?}; list the entries with --dry-run");
    }
    if arguments.yes {
        return Ok(true);
    }
    if !session.json {
        say!("Recent sign-ins:");
        session.print_rows(&review.json, &review.sign_ins, None, SIGN_INS)?;
        for node in &review.silent {
            say!("Not checked: the log of {}.", sanitized(node));
        }
        say!("\nThese entries are removed, disabled or cancelled, except those given with --keep:");
        session.print_rows(&review.json, &review.entries, None, ENTRIES)?;
        print_unchecked(&review.unchecked);
    } else if arguments.dry_run {
        session.print_object(&review.json)?;
    }
    Ok(!arguments.dry_run && prompt_to_continue(session.json)?)
}

async fn run(
    session: &CliSession,
    procedure: &str,
    arguments: &ProcedureArguments,
    input: &impl Serialize,
) -> Result<()> {
    let user = format!("users/{}", session.id("users", &arguments.name).await?);
    if !review(session, &format!("{user}/access-review?procedure={procedure}"), arguments).await? {
        return Ok(());
    }
    let result = session.post_as::<ProcedureResult>(&format!("{user}/{procedure}"), input).await?;
    if session.json {
        session.print_object(&result.json)?;
    } else {
        say!("Removed, disabled or cancelled:");
        session.print_rows(&result.json, &result.done, None, ENTRIES)?;
        let notice = pending_notice(json!(null), &unreachable_sites(session).await);
        print_outcome(&arguments.name, &result, &notice);
    }
    if !result.is_complete() {
        bail!("the procedure is incomplete: remove the cause, and run the command again");
    }
    Ok(())
}

fn print_outcome(name: &str, result: &ProcedureResult, notice: &str) {
    for failure in &result.failed {
        let text = format!("{} {}: {}", failure.entry.id, details(&failure.entry), failure.error);
        say!("Failed: {}", sanitized(&text));
    }
    print_unchecked(&result.unchecked);
    let state = match (result.converted, result.disabled) {
        (true, _) => " and converted to a shared mailbox",
        (false, true) => " and is disabled",
        (false, false) => "",
    };
    say!("{name} was signed out everywhere{state}.{notice}");
    if let Some(password) = &result.password {
        say!("Temporary password (shown only once): {password}");
    }
}
