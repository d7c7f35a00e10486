//! Asks the administrator for confirmations and passwords.

use std::{
    io::{BufRead, IsTerminal},
    path::PathBuf,
};

use anyhow::{Context, Result, bail};
use clap::Args;
use zeroize::Zeroizing;

/// Asks a yes-or-no question. Returns an error if the session is not interactive.
pub(super) fn confirm(question: &str, json: bool) -> Result<bool> {
    if json || !std::io::stdin().is_terminal() {
        bail!("nothing was changed: add --yes to skip the confirmation");
    }
    ask(question)
}

/// Asks the administrator whether to continue. Returns an error if the session is not interactive.
pub(super) fn prompt_to_continue(json: bool) -> Result<bool> {
    if json || !std::io::stdin().is_terminal() {
        bail!("nothing was changed: add --yes to skip the confirmation, or --dry-run to preview");
    }
    ask("Continue?")
}

fn ask(question: &str) -> Result<bool> {
    eprint!("{question} [y/N] ");
    let mut line = String::new();
    std::io::stdin().read_line(&mut line)?;
    Ok(matches!(line.trim().to_ascii_lowercase().as_str(), "y" | "yes"))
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
            let text = std::fs::read_to_string(path)
                .with_context(|| format!("cannot read {}", path.display()));
            let text = Zeroizing::new(text?);
            return Ok(Zeroizing::new(text.lines().next().unwrap_or_default().to_owned()));
        }
        if !self.password_stdin && std::io::stdin().is_terminal() {
            let typed = rpassword::prompt_password(format!("Password for {user}: "));
            return Ok(Zeroizing::new(
                typed.context("supply the password on standard input or with --password-file")?,
            ));
        }
        let mut line = Zeroizing::new(String::new());
        std::io::stdin().lock().read_line(&mut line)?;
        let line = Zeroizing::new(line.trim_end_matches(['\r', '\n']).to_owned());
        if line.is_empty() {
            bail!("supply the password for {user} on standard input or with --password-file");
        }
        Ok(line)
    }
}
