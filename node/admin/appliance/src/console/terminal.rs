//! Input and output on the console's terminal.

use std::{
    io::{self, BufRead, Write},
    os::fd::AsFd,
    time::Duration,
};

use anyhow::{Context, Result};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::system;

/// The result of reading from the terminal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Line {
    /// A line without its line ending.
    Text(String),
    /// No input arrived before the timeout.
    None,
    /// The terminal was closed.
    End,
}

/// Sets the size to 80×24 if the terminal reports none. Serial terminals have no size, and programs
/// would otherwise guess.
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

/// Reads the next line, waiting at most `timeout` if one is given.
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

/// Prompts until the answer is valid. An empty answer selects the default.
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

/// Asks a yes/no question.
pub(super) fn yes(question: &str, suggestion: bool) -> Result<bool> {
    let hint = if suggestion { "yes" } else { "no" };
    let good = |answer: &str| {
        (!"yn".contains(answer.chars().next().unwrap_or('?').to_ascii_lowercase()))
            .then_some("yes or no")
    };
    Ok(ask(question, hint, good)?.to_ascii_lowercase().starts_with('y'))
}
