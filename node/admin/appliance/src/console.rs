//! The console on the screen and the serial port. It shows the set-up URL, offers a text-based
//! set-up, and then shows a menu. It provides no shell and requires no login, because physical
//! access to the machine implies full control.
//!
//! The console uses only plain lines and single prompts, which work on any terminal at any speed
//! and can be read aloud.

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
    terminal::Line,
    view::{Phase, View},
};

/// The interval at which the console checks whether its display is out of date.
const LOOK: Duration = Duration::from_secs(2);

/// Runs the console until the terminal is closed.
pub fn run(data: &Path) -> Result<()> {
    terminal::prepare();
    setup::resume(data);
    loop {
        let view = View::now(data);
        let entries = menu::offered(view.phase);
        terminal::clear();
        for line in view.lines() {
            println!("{line}");
        }
        println!();
        for line in menu::rows(&entries) {
            println!("{line}");
        }
        terminal::prompt("\nChoice: ");
        match wait(data, &view)? {
            Line::End => return Ok(()),
            Line::None => {}
            Line::Text(text) => {
                let chosen = text.trim().parse::<usize>().ok().and_then(|n| n.checked_sub(1));
                if let Some(entry) = chosen.and_then(|position| entries.get(position)) {
                    act(*entry, data, view.phase)?;
                }
            }
        }
    }
}

fn act(entry: menu::Entry, data: &Path, phase: Phase) -> Result<()> {
    terminal::clear();
    println!("{}\n", entry.title());
    match entry.act(data) {
        Ok(()) => {}
        Err(error) => println!("\nThat did not work: {error:#}"),
    }
    if phase != View::now(data).phase {
        // The action changed the phase, so the next screen will be a different one.
        println!();
    }
    terminal::prompt("\nPress Return to go back. ");
    terminal::line(None).map(drop)
}

/// Waits for a line of input, or until the display needs to be refreshed.
fn wait(data: &Path, shown: &View) -> Result<Line> {
    loop {
        match terminal::line(Some(LOOK))? {
            Line::None if View::now(data) == *shown => {}
            line => return Ok(line),
        }
    }
}
