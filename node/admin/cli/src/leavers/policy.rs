//! `posthouse domain leaver-policy`.

use anyhow::Result;
use clap::Args;
use posthouse_api_types::{DomainLeaverPolicy, LeaverPage, LeaverStepKind, ScheduledLeaverStep};
use serde_json::json;

use super::departures::print_page;
use crate::{
    CliSession,
    output::{TableColumn, sanitized},
};

const STEPS: &[TableColumn<ScheduledLeaverStep>] =
    &[("STEP", |step| json!(step.step)), ("DAY", |step| json!(step.after_days))];

/// The number of days from a departure until a step starts, or `None` if the step is off.
#[derive(Clone, Copy, Debug)]
struct Period(Option<u16>);

fn parse_period(text: &str) -> Result<Period, &'static str> {
    match text {
        "off" => Ok(Period(None)),
        days => {
            days.parse().map(|days| Period(Some(days))).or(Err("expected a number of days, or off"))
        }
    }
}

#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  posthouse domain leaver-policy example.com --reply 0 --manager-access 0 --reject 90 --remove 180\n\nEach step takes the number of days after the departure, or off."
)]
pub struct PolicyArguments {
    /// Domain name.
    name: String,
    /// Send an automatic reply.
    #[arg(long, value_name = "DAYS", value_parser = parse_period)]
    reply: Option<Period>,
    /// Text of the reply, with {name}, {manager} and {manager_address}. Empty for the standard text.
    #[arg(long, value_name = "TEXT")]
    reply_text: Option<String>,
    /// Let the manager read the mailbox.
    #[arg(long, value_name = "DAYS", value_parser = parse_period)]
    manager_access: Option<Period>,
    /// Forward a copy of new mail to the manager, including private messages.
    #[arg(long, value_name = "DAYS", value_parser = parse_period)]
    manager_forward: Option<Period>,
    /// Suspend the user's shares and published calendars.
    #[arg(long, value_name = "DAYS", value_parser = parse_period)]
    end_shares: Option<Period>,
    /// Reject new mail.
    #[arg(long, value_name = "DAYS", value_parser = parse_period)]
    reject: Option<Period>,
    /// Cancel the future meetings that the user organises.
    #[arg(long, value_name = "DAYS", value_parser = parse_period)]
    cancel_meetings: Option<Period>,
    /// Wipe the account from the user's devices.
    #[arg(long, value_name = "DAYS", value_parser = parse_period)]
    wipe_devices: Option<Period>,
    /// Remove the user and retain the mailbox. This includes the two previous steps.
    #[arg(long, value_name = "DAYS", value_parser = parse_period)]
    remove: Option<Period>,
    /// Show which leavers the change would affect, without saving it.
    #[arg(long)]
    dry_run: bool,
}

impl PolicyArguments {
    fn apply_to(&self, mut policy: DomainLeaverPolicy) -> DomainLeaverPolicy {
        for (step, period) in [
            (LeaverStepKind::Reply, self.reply),
            (LeaverStepKind::ManagerAccess, self.manager_access),
            (LeaverStepKind::ManagerForward, self.manager_forward),
            (LeaverStepKind::EndShares, self.end_shares),
            (LeaverStepKind::Reject, self.reject),
            (LeaverStepKind::CancelMeetings, self.cancel_meetings),
            (LeaverStepKind::WipeDevices, self.wipe_devices),
            (LeaverStepKind::Remove, self.remove),
        ] {
            let Some(Period(days)) = period else { continue };
            policy.steps.retain(|other| other.step != step);
            policy.steps.extend(days.map(|after_days| ScheduledLeaverStep { step, after_days }));
        }
        DomainLeaverPolicy {
            reply_text: self.reply_text.clone().unwrap_or(policy.reply_text),
            ..policy
        }
    }
}

pub(crate) async fn run(session: &CliSession, arguments: &PolicyArguments) -> Result<()> {
    let path = format!("domains/{}/leaver-policy", session.id("domains", &arguments.name).await?);
    let mut policy = session.get_as::<DomainLeaverPolicy>(&path).await?;
    let input = arguments.apply_to(policy.body.clone());
    let mut affected = None;
    if arguments.dry_run || input != policy.body {
        let page = session.post_as::<LeaverPage>(&format!("{path}/preview"), &input).await?;
        if arguments.dry_run {
            let summary = "The change would affect these leavers. Nothing was changed (--dry-run).";
            return print_page(session, &page.json, &page.body, Some(summary));
        }
        policy = session.put_as(&path, &input).await?;
        affected = Some(page).filter(|page| page.total > 0 && !session.json);
    }
    session.print_rows(&policy.json, &policy.steps, None, STEPS)?;
    if !session.json {
        for line in policy.reply_text.lines() {
            say!("> {}", sanitized(line));
        }
    }
    let summary = Some("The change affects these leavers.");
    affected.map_or(Ok(()), |page| print_page(session, &page.json, &page.body, summary))
}
