//! Input and output on the console's terminal.

use std::{
    io::{self, Write},
    os::fd::AsFd,
    time::Duration,
};

use anyhow::{Context, Result};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::system;

/// The result of reading from the terminal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum TerminalInput {
    /// A line without its line ending.
    Text(String),
    /// No input arrived before the timeout.
    Timeout,
    /// The terminal was closed.
    Closed,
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
pub(super) fn read_line(timeout: Option<Duration>) -> Result<TerminalInput> {
    let stdin = io::stdin();
    if let Some(timeout) = timeout {
        let wait = PollTimeout::try_from(timeout).unwrap_or(PollTimeout::MAX);
        let mut wanted = [PollFd::new(stdin.as_fd(), PollFlags::POLLIN)];
        match poll(&mut wanted, wait) {
            Ok(0) | Err(nix::errno::Errno::EINTR) => return Ok(TerminalInput::Timeout),
            Ok(_) => {}
            Err(error) => return Err(error).context("cannot read from the terminal"),
        }
    }
    let line = posthouse_text::read_stdin_line()?;
    Ok(line.map_or(TerminalInput::Closed, |text| TerminalInput::Text(text.trim().to_owned())))
}

/// Prompts until the answer is valid. An empty answer selects the default.
pub(super) fn ask(
    question: &str,
    default: &str,
    validate: impl Fn(&str) -> Option<&'static str>,
) -> Result<String> {
    loop {
        match default {
            "" => prompt(&format!("{question}: ")),
            default => prompt(&format!("{question} [{default}]: ")),
        }
        let TerminalInput::Text(answer) = read_line(None)? else {
            anyhow::bail!("the terminal was closed")
        };
        let answer = if answer.is_empty() { default.to_owned() } else { answer };
        match validate(&answer) {
            None => return Ok(answer),
            Some(expected) => println!("  Enter {expected}."),
        }
    }
}

/// Asks a yes/no question.
pub(super) fn confirm(question: &str, default: bool) -> Result<bool> {
    decide(question, if default { "yes" } else { "no" })
}

/// Asks a yes/no question. If `default` is empty, an answer is required.
pub(super) fn decide(question: &str, default: &str) -> Result<bool> {
    let validate = |answer: &str| {
        (!"yn".contains(answer.chars().next().unwrap_or('?').to_ascii_lowercase()))
            .then_some("yes or no")
    };
    Ok(ask(question, default, validate)?.to_ascii_lowercase().starts_with('y'))
}
