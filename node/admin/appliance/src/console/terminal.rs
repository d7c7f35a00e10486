//! The terminal that the console was started on.

use std::{
    io::{self, BufRead, Write},
    os::fd::AsFd,
    time::Duration,
};

use anyhow::{Context, Result};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::system;

/// What came from the terminal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Line {
    /// A line, without its end.
    Text(String),
    /// Nothing in time.
    None,
    /// The terminal went away.
    End,
}

/// Serial lines know no size and programs in it would guess.
pub(super) fn prepare() {
    let size = system::output("stty", &["-F", "/dev/tty", "size"]).unwrap_or_default();
    if size.trim() == "0 0" || size.trim().is_empty() {
        let _ = system::run("stty", &["-F", "/dev/tty", "rows", "24", "cols", "80"]);
    }
}

pub(super) fn clear() {
    print!("\x1b[H\x1b[2J");
    let _ = io::stdout().flush();
}

pub(super) fn prompt(text: &str) {
    print!("{text}");
    let _ = io::stdout().flush();
}

/// The next line; `patience`: no longer than this.
pub(super) fn line(patience: Option<Duration>) -> Result<Line> {
    let stdin = io::stdin();
    if let Some(patience) = patience {
        let wait = PollTimeout::try_from(patience).unwrap_or(PollTimeout::MAX);
        let mut wanted = [PollFd::new(stdin.as_fd(), PollFlags::POLLIN)];
        match poll(&mut wanted, wait) {
            Ok(0) | Err(nix::errno::Errno::EINTR) => return Ok(Line::None),
            Ok(_) => {}
            Err(error) => return Err(error).context("the terminal failed"),
        }
    }
    let mut text = String::new();
    match stdin.lock().read_line(&mut text)? {
        0 => Ok(Line::End),
        _ => Ok(Line::Text(text.trim().to_owned())),
    }
}

/// Asks until the answer is one; an empty answer is the suggestion.
pub(super) fn ask(
    question: &str,
    suggestion: &str,
    good: impl Fn(&str) -> Option<&'static str>,
) -> Result<String> {
    loop {
        match suggestion {
            "" => prompt(&format!("{question}: ")),
            suggestion => prompt(&format!("{question} [{suggestion}]: ")),
        }
        let Line::Text(answer) = line(None)? else { anyhow::bail!("the terminal went away") };
        let answer = if answer.is_empty() { suggestion.to_owned() } else { answer };
        match good(&answer) {
            None => return Ok(answer),
            Some(right) => println!("  {right} is needed"),
        }
    }
}

/// A question with yes or no.
pub(super) fn yes(question: &str, suggestion: bool) -> Result<bool> {
    let hint = if suggestion { "yes" } else { "no" };
    let good = |answer: &str| {
        (!"yn".contains(answer.chars().next().unwrap_or('?').to_ascii_lowercase()))
            .then_some("yes or no")
    };
    Ok(ask(question, hint, good)?.to_ascii_lowercase().starts_with('y'))
}
