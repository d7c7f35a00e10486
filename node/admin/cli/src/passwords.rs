//! Reads or generates a new password for a user, and prints a generated one.

use anyhow::{Context, Result, bail};
use clap::Args;
use posthouse_provisioning::Password;
use serde_json::json;

use super::CliSession;

#[derive(Debug, Args)]
pub struct PasswordSource {
    /// Read the password from standard input.
    #[arg(long, conflicts_with = "generate_password")]
    password_stdin: bool,
    /// Generate a password and print it once.
    #[arg(long)]
    pub(super) generate_password: bool,
}

pub(super) fn report_password(
    session: &CliSession,
    text: &str,
    password: Option<&Password>,
) -> Result<()> {
    session.print_success(text, &json!({ "password": password.map(Password::expose) }))?;
    match password {
        Some(password) if !session.json => {
            say!("Password (shown only once): {}", password.expose());
        }
        _ => {}
    }
    Ok(())
}

pub(super) fn read_password(source: &PasswordSource) -> Result<(Password, bool)> {
    if source.generate_password {
        return Ok((Password::generate(), true));
    }
    let text = if source.password_stdin {
        crate::prompt::read_line()?.as_str().to_owned()
    } else {
        rpassword::prompt_password("Password (at least 10 characters): ").context(
            "cannot prompt for the password without a terminal: use --password-stdin or \
             --generate-password",
        )?
    };
    let password = Password::new(text);
    match password.problem() {
        Some(problem) => bail!("{problem}"),
        None => Ok((password, false)),
    }
}
