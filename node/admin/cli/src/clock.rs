//! `posthouse clock`: shows whether expiry is paused, and confirms the clock.

use anyhow::{Result, bail};
use clap::Subcommand;
use posthouse_api_types::{ClockConfirmation, ClockView};

use super::{CliSession, format_utc, prompt};

#[derive(Debug, Subcommand)]
pub enum ClockCommand {
    /// Compare the node's clock with the guarded time, by which data expires.
    Show,
    /// Confirm that the clock is correct, so that expiry resumes after a long shutdown.
    Confirm {
        /// Count the age of all existing data from now. Use this if the server was installed with a
        /// clock that was behind.
        #[arg(long)]
        restart_periods: bool,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}

pub(super) async fn clock(session: &CliSession, command: ClockCommand) -> Result<()> {
    let mut view = session.get_as::<ClockView>("clock").await?;
    if let ClockCommand::Confirm { restart_periods, yes } = command {
        let question = format!(
            "The clock shows {}. Data that has expired by then will be erased. Is the clock correct?",
            format_utc(view.now)
        );
        if !yes && !prompt::confirm(&question, session.json)? {
            bail!("nothing was changed");
        }
        let confirmation = ClockConfirmation { now: view.now, restart_periods };
        view = session.post_as("clock/confirm", &confirmation).await?;
    }
    let text = format!(
        "Expiry is {}.\nClock         {}\nGuarded time  {}",
        if view.paused { "paused" } else { "active" },
        format_utc(view.now),
        format_utc(view.guarded_time)
    );
    if session.json {
        return session.print_object(&view.json);
    }
    say!("{text}");
    session.print_outcome("The clock was confirmed.");
    Ok(())
}
