//! The console on the screen and on the serial line: what to open to set the node up, the set-up as text, and
//! afterwards a menu. There is no shell behind it and no sign-on before it: whoever stands at the machine owns it.
//!
//! Lines and single questions only: that works on every terminal, at any speed, and can be read aloud.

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

/// How often the console looks whether what it shows has changed.
const LOOK: Duration = Duration::from_secs(2);

/// Shows the console until the terminal goes away.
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
        // nothing to read: what is shown has become another thing
        println!();
    }
    terminal::prompt("\nPress Return to go back. ");
    terminal::line(None).map(drop)
}

/// Waits for a line, or until something else is to be shown.
fn wait(data: &Path, shown: &View) -> Result<Line> {
    loop {
        match terminal::line(Some(LOOK))? {
            Line::None if View::now(data) == *shown => {}
            line => return Ok(line),
        }
    }
}
