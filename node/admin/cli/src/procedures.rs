//! `posthouse user secure` and `posthouse user offboard`.

use anyhow::{Result, bail, ensure};
use clap::Args;
use posthouse_api_types::{
    AccessEntry, AccessReview, OffboardInput, ProcedureResult, SecureAccountInput, SignInSummary,
    UncheckedPart,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    CliSession, format_utc,
    output::{TableColumn, sanitized},
    prompt::prompt_to_continue,
    users::{pending_notice, several::find_users, unreachable_sites},
};

const INCOMPLETE: &str = "the procedure is incomplete: remove the cause, and run the command again";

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
    /// Login names or addresses.
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Leave the entry with this ID as it is. Can be repeated, but needs a single user.
    #[arg(long, value_name = "ID")]
    keep: Vec<String>,
    /// Only check the arguments, and show the entries and the recent sign-ins.
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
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
        for name in &common.names {
            let id = session.id("users", name).await?;
            session.preview_as::<Value>(&format!("users/{id}/offboard"), &input).await?;
        }
    }
    input.dry_run = false;
    run(session, "offboard", &common, &input).await
}

/// Checks the entries to keep, and shows the review unless it has been confirmed with `--yes`.
async fn review(session: &CliSession, path: &str, arguments: &ProcedureArguments) -> Result<Value> {
    let review = session.get_as::<AccessReview>(path).await?;
    let is_known = |id: &&String| review.entries.iter().any(|entry| entry.id == **id);
    if let Some(id) = arguments.keep.iter().find(|id| !is_known(id)) {
        bail!("nothing was changed: no entry has the ID {id:?}; list the entries with --dry-run");
    }
    if !arguments.yes && !session.json {
        say!("Recent sign-ins:");
        session.print_rows(&review.json, &review.sign_ins, None, SIGN_INS)?;
        for node in &review.silent {
            say!("Not checked: the log of {}.", sanitized(node));
        }
        say!("\nThese entries are removed, disabled or cancelled, except those given with --keep:");
        session.print_rows(&review.json, &review.entries, None, ENTRIES)?;
        print_unchecked(&review.unchecked);
    }
    Ok(review.json)
}

/// The end of a procedure for one user.
struct Outcome {
    /// The result, or the review if the procedure did not run.
    json: Value,
    is_complete: bool,
}

async fn run(
    session: &CliSession,
    procedure: &str,
    arguments: &ProcedureArguments,
    input: &impl Serialize,
) -> Result<()> {
    let names = &arguments.names;
    if let [name] = names.as_slice() {
        let outcome = run_for(session, procedure, name, arguments, input).await?;
        if session.json {
            session.print_object(&outcome.json)?;
        }
        ensure!(outcome.is_complete, INCOMPLETE);
        return Ok(());
    }
    ensure!(arguments.keep.is_empty(), "nothing was changed: --keep needs a single user");
    let (mut reports, mut failed) = (Vec::new(), Vec::new());
    let users = find_users(session, names).await?;
    for name in users.iter().map(|user| &user.name) {
        if !session.json {
            say!("{name}:");
        }
        let (result, problem) = match run_for(session, procedure, name, arguments, input).await {
            Ok(one) => (one.json, (!one.is_complete).then(|| INCOMPLETE.to_owned())),
            Err(error) => (Value::Null, Some(format!("{error:#}"))),
        };
        if !session.json {
            say!(
                "{}",
                problem.as_ref().map(|text| format!("FAILED: {text}\n")).unwrap_or_default()
            );
        }
        let (done, changed) = (problem.is_none(), session.client.take_changed() == Some(true));
        failed.extend((!done).then_some(name.as_str()));
        reports.push(json!({
            "name": name, "done": done, "changed": changed, "problem": problem, "result": result,
        }));
    }
    if session.json {
        session.print_object(&json!(reports))?;
    }
    ensure!(failed.is_empty(), "the command failed for: {}", failed.join(", "));
    Ok(())
}

/// Reviews and runs a procedure for one user. With `--json`, it prints nothing.
async fn run_for(
    session: &CliSession,
    procedure: &str,
    name: &str,
    arguments: &ProcedureArguments,
    input: &impl Serialize,
) -> Result<Outcome> {
    let user = format!("users/{}", session.id("users", name).await?);
    let path = format!("{user}/access-review?procedure={procedure}");
    let json = review(session, &path, arguments).await?;
    if arguments.dry_run {
        return Ok(Outcome { json, is_complete: true });
    }
    if !arguments.yes && !prompt_to_continue(session.json)? {
        bail!("nothing was changed");
    }
    let result = session.post_as::<ProcedureResult>(&format!("{user}/{procedure}"), input).await?;
    if !session.json {
        say!("Removed, disabled or cancelled:");
        session.print_rows(&result.json, &result.done, None, ENTRIES)?;
        let notice = pending_notice(json!(null), &unreachable_sites(session).await);
        print_outcome(name, &result, &notice);
    }
    Ok(Outcome { is_complete: result.is_complete(), json: result.json })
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
