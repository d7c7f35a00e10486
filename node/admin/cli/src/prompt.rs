//! Asks the administrator for confirmations and passwords.

use std::{io::IsTerminal, path::PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use zeroize::Zeroizing;

use crate::input_file::read_secret;

/// Returns whether somebody can answer a question.
pub(super) fn is_interactive(json: bool) -> bool {
    !json && std::io::stdin().is_terminal()
}

/// Reads a line of standard input, which is empty at its end.
pub(super) fn read_line() -> Result<Zeroizing<String>> {
    Ok(posthouse_text::read_stdin_line().context("cannot read standard input")?.unwrap_or_default())
}

/// Asks a yes-or-no question. Returns an error if the session is not interactive.
pub(super) fn confirm(question: &str, json: bool) -> Result<bool> {
    if !is_interactive(json) {
        bail!("nothing was changed: add --yes to skip the confirmation");
    }
    ask(question)
}

/// Asks the administrator whether to continue. Returns an error if the session is not interactive.
pub(super) fn prompt_to_continue(json: bool) -> Result<bool> {
    if !is_interactive(json) {
        bail!("nothing was changed: add --yes to skip the confirmation, or --dry-run to preview");
    }
    ask("Continue?")
}

/// Asks before data is erased for good, and returns an error unless the answer is yes. `loss` is a
/// sentence that says how much, which a script gets in the error.
pub(super) fn confirm_erasure(loss: &str, json: bool) -> Result<()> {
    ensure!(is_interactive(json), "{loss} Nothing was changed: add --yes to confirm.");
    ensure!(ask(&format!("{loss} Continue?"))?, "nothing was changed");
    Ok(())
}

/// Returns the words that precede a count in the question of [`confirm_erasure`].
pub(super) const fn at_least(is_incomplete: bool) -> &'static str {
    if is_incomplete { "At least " } else { "" }
}

pub(super) fn ask(question: &str) -> Result<bool> {
    eprint!("{question} [y/N] ");
    Ok(matches!(read_line()?.trim().to_ascii_lowercase().as_str(), "y" | "yes"))
}

#[derive(Debug, Args)]
pub struct PasswordArguments {
    /// Read the password from the first line of this file. By default, it is prompted for or read
    /// from standard input.
    #[arg(long)]
    password_file: Option<PathBuf>,
    /// Read the password from standard input.
    #[arg(long, conflicts_with = "password_file")]
    password_stdin: bool,
}

impl PasswordArguments {
    /// Returns whether a source for the password was given.
    pub(super) const fn is_given(&self) -> bool {
        self.password_file.is_some() || self.password_stdin
    }

    /// Reads the password of `user` from the file, the terminal or standard input.
    pub(super) fn read(&self, user: &str) -> Result<Zeroizing<String>> {
        if let Some(path) = &self.password_file {
            return read_secret(path);
        }
        if !self.password_stdin && std::io::stdin().is_terminal() {
            let typed = rpassword::prompt_password(format!("Password for {user}: "));
            return Ok(Zeroizing::new(
                typed.context("supply the password on standard input or with --password-file")?,
            ));
        }
        let line = read_line()?;
        if line.is_empty() {
            bail!("supply the password for {user} on standard input or with --password-file");
        }
        Ok(line)
    }
}
