//! Reads the files that a command names.

use std::{io::Read, path::Path};

use anyhow::{Context, Result, bail};
use clap::Args;
use posthouse_api_types::{MAX_BODY, TABLE_TOO_LARGE, TableText};
use posthouse_import::csv;
use posthouse_text::{Encoding, Guess};
use serde_json::Value;
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{CliSession, prompt};

/// The option of commands whose file may be in a code page.
#[derive(Clone, Copy, Debug, Args)]
pub struct CharsetArgument {
    /// Character encoding of the file, such as windows-1250 or macintosh. Guessed by default.
    #[arg(long, value_name = "NAME", value_parser = posthouse_text::charset)]
    pub(super) charset: Option<&'static Encoding>,
}

fn cannot_read(file: &Path) -> String {
    format!("cannot read {}", file.display())
}

/// Reads a file, or standard input if the path is `-`.
pub(super) fn read_bytes(file: &Path) -> Result<Vec<u8>> {
    if file.as_os_str() != "-" {
        return std::fs::read(file).with_context(|| cannot_read(file));
    }
    let mut bytes = Vec::new();
    std::io::stdin().read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Reads a PEM file, in which only comments depend on the charset.
pub(super) fn read_pem(file: &Path) -> Result<String> {
    posthouse_text::read_file(file).with_context(|| cannot_read(file))
}

/// Reads a file in UTF-8 or UTF-16, for a format that prescribes Unicode or has no preview.
pub(super) fn read_unicode(file: &Path) -> Result<String> {
    posthouse_text::decode_unicode(&read_bytes(file)?).with_context(|| cannot_read(file))
}

/// Reads the first line of a file that contains a secret.
pub(super) fn read_secret(file: &Path) -> Result<Zeroizing<String>> {
    posthouse_text::read_secret(file).with_context(|| cannot_read(file))
}

/// Reads a TOML file as a JSON value.
pub(super) fn read_toml_file(file: &Path) -> Result<Value> {
    let text = read_unicode(file)?;
    // The library's own message would quote the line, which can hold a password.
    let value: toml::Value = toml::from_str(&text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let line = before.matches('\n').count() + 1;
        anyhow::anyhow!("{}, line {line}: {}", file.display(), error.message())
    })?;
    Ok(serde_json::to_value(value)?)
}

pub(super) fn read_json_file(file: &Path) -> Result<Value> {
    let value = serde_json::from_str(&read_unicode(file)?);
    value.with_context(|| format!("{} is not valid JSON", file.display()))
}

/// Reads a file that contains no secrets, and has a guessed charset confirmed.
pub(super) fn read_text(
    session: &CliSession,
    file: &Path,
    charset: Option<&'static Encoding>,
) -> Result<String> {
    let bytes = read_bytes(file)?;
    let decoded = posthouse_text::decode(&bytes, charset, "");
    let guess = decoded.guess();
    let text = decoded.into_text().with_context(|| cannot_read(file))?;
    confirm_guess(session, guess, &text, false)?;
    Ok(text)
}

/// Reads a table. It can contain passwords, so the caller takes the names for [`confirm_table`]
/// from its preview.
pub(super) async fn read_table(
    session: &CliSession,
    file: &Path,
    charset: Option<&'static Encoding>,
    domain: Option<Uuid>,
) -> Result<TableText> {
    let bytes = read_bytes(file)?;
    let table = csv::decode(&bytes, charset, "").map_err(anyhow::Error::msg)?;
    if !table.is_guessed {
        return Ok(TableText { text: table.text, charset: table.charset, guessed: false });
    }
    // The node may close the connection before a much larger upload has ended.
    if bytes.len() > MAX_BODY {
        bail!(TABLE_TOO_LARGE);
    }
    // The node guesses better, because the name of the domain hints at the language.
    let query = domain.map(|id| format!("?domain={id}")).unwrap_or_default();
    Ok(session.upload_as::<TableText>(&format!("users/import/text{query}"), bytes).await?.body)
}

/// Has the guessed charset of a table confirmed. `names` are its cells that may be shown.
pub(super) fn confirm_table<'a>(
    session: &CliSession,
    table: &TableText,
    names: impl Iterator<Item = &'a String>,
    dry_run: bool,
) -> Result<()> {
    let guess = table.guessed.then(|| Guess::new(&table.charset, names.map(String::as_str)));
    confirm_guess(session, guess, &table.text, dry_run)
}

/// Returns whether a guess can be stored unseen. A file of a Mac or of DOS is often guessed as
/// Windows-1252 too, but its accented letters then read as other characters than these.
fn is_western(guess: &Guess, text: &str) -> bool {
    guess.charset == "windows-1252" && text.chars().all(|c| c.is_ascii() || matches!(c, 'À'..='ÿ'))
}

/// Names the guessed charset of `text` before anything is stored. At a terminal, the administrator
/// confirms it.
pub(super) fn confirm_guess(
    session: &CliSession,
    guess: Option<Guess>,
    text: &str,
    dry_run: bool,
) -> Result<()> {
    let Some(guess) = guess else { return Ok(()) };
    eprintln!("{guess}. To choose another, add an option such as --charset macintosh.");
    if dry_run {
        return Ok(());
    }
    let is_accepted = match prompt::is_interactive(session.json) {
        true => prompt::ask("Is the text correct?")?,
        false => is_western(&guess, text),
    };
    if !is_accepted {
        let guessed = guess.charset;
        bail!("nothing was changed: add --charset {guessed} or the file's real encoding");
    }
    Ok(())
}
