//! The console on the screen and the serial port. It shows the set-up URL, offers a text-based
//! set-up, and then shows a menu. It provides no shell and requires no login, because physical
//! access to the machine implies full control.
//!
//! The console uses only plain lines and single prompts, which work on any terminal at any speed
//! and can be read aloud.

mod data_disk;
mod encrypt;
mod install;
mod menu;
mod repair;
mod setup;
mod terminal;
mod view;

use std::{path::Path, time::Duration};

use anyhow::Result;

use self::{
    terminal::TerminalInput,
    view::{NodePhase, StatusScreen},
};

/// The interval at which the console checks whether its display is out of date.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// The height of a BIOS screen.
const SCREEN_LINES: usize = 25;

/// Runs the console until the terminal is closed.
pub fn run(data: &Path) -> Result<()> {
    terminal::prepare();
    setup::restart_after_aborted_setup(data);
    loop {
        let view = StatusScreen::capture(data);
        let entries = menu::available_entries(view.phase);
        terminal::clear();
        let (status, rows) = (view.lines(), menu::rows(&entries));
        let separator = if status.len() + rows.len() + 3 <= SCREEN_LINES { "\n" } else { "" };
        println!("{}\n{separator}{}", status.join("\n"), rows.join("\n"));
        terminal::prompt("\nChoice: ");
        match wait_for_input(data, &view)? {
            TerminalInput::Closed => return Ok(()),
            TerminalInput::Timeout => {}
            TerminalInput::Text(text) => {
                let chosen = text.trim().parse::<usize>().ok().and_then(|n| n.checked_sub(1));
                if let Some(entry) = chosen.and_then(|position| entries.get(position)) {
                    run_entry(*entry, data, view.phase)?;
                }
            }
        }
    }
}

fn run_entry(entry: menu::MenuEntry, data: &Path, phase: NodePhase) -> Result<()> {
    terminal::clear();
    println!("{}\n", entry.title());
    match entry.run(data) {
        Ok(()) => {}
        Err(error) => println!("\nError: {error:#}"),
    }
    if phase != StatusScreen::capture(data).phase {
        // The action changed the phase, so the next screen will be a different one.
        println!();
    }
    terminal::prompt("\nPress Enter to go back. ");
    terminal::read_line(None).map(drop)
}

/// Waits for a line of input, or until the display needs to be refreshed.
fn wait_for_input(data: &Path, shown: &StatusScreen) -> Result<TerminalInput> {
    loop {
        match terminal::read_line(Some(REFRESH_INTERVAL))? {
            TerminalInput::Timeout if StatusScreen::capture(data) == *shown => {}
            line => return Ok(line),
        }
    }
}
