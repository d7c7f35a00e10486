//! `posthouse domain leaver-policy`.

use anyhow::{Result, ensure};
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
    fn periods(&self) -> [(LeaverStepKind, Option<Period>); 8] {
        [
            (LeaverStepKind::Reply, self.reply),
            (LeaverStepKind::ManagerAccess, self.manager_access),
            (LeaverStepKind::ManagerForward, self.manager_forward),
            (LeaverStepKind::EndShares, self.end_shares),
            (LeaverStepKind::Reject, self.reject),
            (LeaverStepKind::CancelMeetings, self.cancel_meetings),
            (LeaverStepKind::WipeDevices, self.wipe_devices),
            (LeaverStepKind::Remove, self.remove),
        ]
    }

    fn has_changes(&self) -> bool {
        self.reply_text.is_some() || self.periods().iter().any(|(_, period)| period.is_some())
    }

    fn apply_to(&self, mut policy: DomainLeaverPolicy) -> DomainLeaverPolicy {
        for (step, period) in self.periods() {
            let Some(Period(days)) = period else { continue };
            let wanted = days.map(|after_days| ScheduledLeaverStep { step, after_days });
            if wanted.is_none_or(|wanted| !policy.steps.contains(&wanted)) {
                policy.steps.retain(|other| other.step != step);
                policy.steps.extend(wanted);
            }
        }
        DomainLeaverPolicy {
            reply_text: self.reply_text.clone().unwrap_or(policy.reply_text),
            ..policy
        }
    }

    /// Refuses the options that the removal would override, because it includes their steps.
    fn check_against_removal(&self, policy: &DomainLeaverPolicy) -> Result<()> {
        let removal = policy.steps.iter().find(|one| one.step == LeaverStepKind::Remove);
        let Some(last) = removal.map(|one| one.after_days) else { return Ok(()) };
        for (option, period) in
            [("--cancel-meetings", self.cancel_meetings), ("--wipe-devices", self.wipe_devices)]
        {
            ensure!(
                period.is_none_or(|Period(days)| days.is_some_and(|days| days <= last)),
                "{option} must be at most {last}, because the removal includes this step"
            );
        }
        Ok(())
    }
}

pub(crate) async fn run(session: &CliSession, arguments: &PolicyArguments) -> Result<()> {
    let path = format!("domains/{}/leaver-policy", session.id("domains", &arguments.name).await?);
    let mut policy = session.get_as::<DomainLeaverPolicy>(&path).await?;
    let input = arguments.apply_to(policy.body.clone());
    arguments.check_against_removal(&input)?;
    let mut affected = None;
    if arguments.dry_run || input != policy.body {
        let page = session.post_as::<LeaverPage>(&format!("{path}/preview"), &input).await?;
        if arguments.dry_run {
            let summary = "The change would affect these leavers. Nothing was changed (--dry-run).";
            return print_page(session, &page.json, &page.body, Some(summary));
        }
        policy = session.put_as(&path, &input).await?;
        affected = Some(page).filter(|page| page.total > 0 && !session.json);
    } else if arguments.has_changes() {
        session.override_changed(false);
    }
    if policy.steps.is_empty() && !session.json {
        say!("{} has no leaver policy.", arguments.name);
    } else {
        session.print_rows(&policy.json, &policy.steps, None, STEPS)?;
    }
    if !session.json {
        for line in policy.reply_text.lines() {
            say!("> {}", sanitized(line));
        }
    }
    session.print_outcome("The policy was saved.");
    let summary = Some("The change affects these leavers.");
    affected.map_or(Ok(()), |page| print_page(session, &page.json, &page.body, summary))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        arguments: PolicyArguments,
    }

    #[test]
    fn option_that_the_removal_overrides_is_refused() {
        let stored = json!({"steps": [{"step": "remove", "after_days": 30}], "reply_text": ""});
        for (options, is_accepted) in [
            ("--wipe-devices 30", true),
            ("--wipe-devices off", false),
            ("--cancel-meetings 31", false),
            ("--cancel-meetings 31 --remove 60", true),
            ("--wipe-devices off --remove off", true),
        ] {
            let line = format!("leaver-policy example.com {options}");
            let Command { arguments } = Command::try_parse_from(line.split(' ')).unwrap();
            let policy = arguments.apply_to(serde_json::from_value(stored.clone()).unwrap());
            assert_eq!(arguments.check_against_removal(&policy).is_ok(), is_accepted, "{options}");
        }
    }
}
