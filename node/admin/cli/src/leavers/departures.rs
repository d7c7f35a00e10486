//! `posthouse leavers`: the timelines of the users whom the directory has disabled or removed.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{
    LeaverConfirmation, LeaverExemptionInput, LeaverPage, LeaverStatus, LeaverStepState,
    LeaverStepView, LeaverView, format_utc,
};
use posthouse_net::percent;
use serde_json::{Value, json};

use crate::{
    CliSession,
    output::{TableColumn, sanitized},
};

const LEAVERS: &[TableColumn<LeaverView>] = &[
    ("USER", |leaver| json!(leaver.mail)),
    ("STATUS", |leaver| json!(describe_status(leaver.status))),
    ("LEFT", |leaver| json!(leaver.since.map(format_utc))),
    ("MANAGER", |leaver| json!(leaver.manager)),
    ("NEXT STEP", |leaver| json!(next_step(leaver).map(|next| next.step))),
    ("DUE", |leaver| json!(next_step(leaver).and_then(|next| next.at).map(format_utc))),
];

const STEPS: &[TableColumn<LeaverStepView>] = &[
    ("STEP", |step| json!(step.step)),
    ("DAY", |step| json!(step.after_days)),
    ("DATE", |step| json!(step.at.map(format_utc))),
    ("STATE", |step| json!(describe_state(step.state))),
];

#[derive(Debug, Subcommand)]
pub enum LeaversCommand {
    /// List the leavers, with those who wait for confirmation first.
    List {
        /// Show only leavers whose name or address contains this text.
        #[arg(long, default_value = "")]
        search: String,
        /// Number of leavers to skip.
        #[arg(long, default_value_t = 0)]
        offset: usize,
    },
    /// Show a user's timeline or, if the user has not left, what would happen.
    Show {
        /// Login name or address.
        name: String,
    },
    /// Confirm a mass change, or the steps that were turned on after users had left.
    #[command(
        after_help = "Examples:\n  posthouse leavers confirm --dry-run\n  posthouse leavers confirm"
    )]
    Confirm {
        /// Login names or addresses. Defaults to all who wait for confirmation.
        names: Vec<String>,
        /// Show whom the command would confirm, without changing anything.
        #[arg(long)]
        dry_run: bool,
    },
    /// Exempt a user from the leaver policy, for example during parental leave.
    Exempt {
        /// Login name or address.
        name: String,
        /// End the exemption.
        #[arg(long)]
        off: bool,
    },
}

pub(crate) async fn run(session: &CliSession, command: LeaversCommand) -> Result<()> {
    match command {
        LeaversCommand::List { search, offset } => {
            let path = format!("leavers?search={}&offset={offset}", percent::encode(&search));
            let page = session.get_as::<LeaverPage>(&path).await?;
            print_page(session, &page.json, &page.body, None)
        }
        LeaversCommand::Show { name } => show(session, &name).await,
        LeaversCommand::Confirm { names, dry_run } => confirm(session, &names, dry_run).await,
        LeaversCommand::Exempt { name, off } => {
            let path = format!("users/{}/leaver-exemption", session.id("users", &name).await?);
            let response = session.put(&path, &LeaverExemptionInput { exempt: !off }).await?;
            let verb = if off { "is not" } else { "is" };
            session.print_state(&format!("{name} {verb} exempt from the leaver policy."), &response)
        }
    }
}

async fn show(session: &CliSession, name: &str) -> Result<()> {
    let path = format!("users/{}/departure", session.id("users", name).await?);
    let leaver = session.get_as::<LeaverView>(&path).await?;
    if !session.json {
        say!("{}: {}", sanitized(&leaver.mail), describe_status(leaver.status));
        say!("Manager: {}", sanitized(leaver.manager.as_deref().unwrap_or("(none)")));
        let forward = posthouse_api_types::LeaverStepKind::ManagerForward;
        if leaver.steps.iter().any(|one| one.step == forward) {
            say!("The mail that is forwarded to the manager includes private messages.");
        }
    }
    session.print_rows(&leaver.json, &leaver.steps, None, STEPS)
}

async fn confirm(session: &CliSession, names: &[String], dry_run: bool) -> Result<()> {
    let mut users = Vec::new();
    for name in names {
        users.push(session.uuid("users", name).await?);
    }
    let input = LeaverConfirmation { users: (!users.is_empty()).then_some(users), dry_run };
    let page = session.preview_as::<LeaverPage>("leavers/confirm", &input).await?;
    // The node counts a dry run and an empty selection as changes, so the result decides.
    session.client.note_changed((!dry_run).then_some(page.total > 0));
    let summary = match (page.total, dry_run) {
        (0, _) if !names.is_empty() => {
            return session.print_state("None of these users waits for confirmation.", &page.json);
        }
        (0, _) => return session.print_state("Nothing waits for confirmation.", &page.json),
        (_, true) => "These departures would be confirmed. Nothing was changed (--dry-run).",
        (_, false) => "These departures are confirmed.",
    };
    print_page(session, &page.json, &page.body, Some(summary))
}

pub(super) fn print_page(
    session: &CliSession,
    response: &Value,
    page: &LeaverPage,
    summary: Option<&str>,
) -> Result<()> {
    session.print_rows(response, &page.items, Some(page.total), LEAVERS)?;
    if !session.json {
        if let Some(summary) = summary {
            say!("{summary}");
        }
        if page.unconfirmed > 0 {
            say!("Waiting for confirmation: {}. See posthouse leavers confirm.", page.unconfirmed);
        }
    }
    Ok(())
}

fn next_step(leaver: &LeaverView) -> Option<&LeaverStepView> {
    use LeaverStepState::{Planned, Unconfirmed};
    leaver.steps.iter().find(|step| matches!(step.state, Planned | Unconfirmed))
}

fn describe_status(status: LeaverStatus) -> &'static str {
    match status {
        LeaverStatus::NotLeft => "has not left",
        LeaverStatus::NotApplicable => "the policy does not apply",
        LeaverStatus::Exempt => "exempt",
        LeaverStatus::MassChange => "unconfirmed mass change",
        LeaverStatus::Unconfirmed => "unconfirmed steps",
        LeaverStatus::Running => "has left",
        LeaverStatus::Disconnected => "directory not connected",
        LeaverStatus::Removed => "mailbox retained",
    }
}

fn describe_state(state: LeaverStepState) -> &'static str {
    match state {
        LeaverStepState::Done => "done",
        LeaverStepState::Planned => "planned",
        LeaverStepState::Unconfirmed => "waits for confirmation",
        LeaverStepState::OnHold => "prevented by a legal hold",
        LeaverStepState::NoManager => "no eligible manager",
        LeaverStepState::Overridden => "the user's own setting applies",
        LeaverStepState::Transfer => "waits for a mailbox transfer",
        LeaverStepState::StillProvisioned => "waits for the deletion at the identity provider",
    }
}
