//! Provisioning from an answers file. Until the node is set up, the first file found is imported,
//! and each distinct file is imported once.
//!
//! The sources are tried in this order: the systemd credential `posthouse.node` (SMBIOS or fw_cfg
//! from a hypervisor), a volume labelled `POSTHOUSE`, a cloud-init NoCloud volume, and the boot
//! partition (which can be edited on any PC after flashing). If the source is writable, the file is
//! overwritten and deleted afterwards because it may contain passwords.

use std::{
    fs,
    io::{Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use posthouse_datadir::{erase, notice::ANSWERS_FILE, write_file};
use posthouse_provisioning::Answers;

use super::{
    ESP, PROGRAM, STATE, encryption,
    machine::Machine,
    system::{self, Search, Volume},
};

/// The name of the systemd credential.
const CREDENTIAL: &str = "posthouse.node";
/// The name of the answers file on a volume.
const FILE: &str = "posthouse.toml";
/// The labels of volumes that may hold the answers file.
const LABELS: [&str; 1] = ["POSTHOUSE"];
/// The labels of cloud-init's NoCloud data source, and its user data file.
const NO_CLOUD: [&str; 2] = ["cidata", "CIDATA"];
const USER_DATA: &str = "user-data";
/// The time that a volume may take to appear.
const PATIENCE: Duration = Duration::from_secs(2);

struct Offer {
    source: String,
    text: String,
    wipe: Option<(Volume, PathBuf)>,
    file: Option<PathBuf>,
}

/// Imports an answers file if the node is not set up. Returns a description of its source.
pub(super) fn take_over(data: &Path) -> Result<Option<String>> {
    let done = Path::new(STATE).join("provisioned");
    let set_up = super::node_config(data).is_ok_and(|config| !config.host.is_empty());
    if set_up || Path::new(super::NO_DATA).exists() {
        return Ok(None);
    }
    let Some(offer) = find(&fs::read_to_string(&done).unwrap_or_default()) else { return Ok(None) };
    let source = offer.source.clone();
    let named = || format!("answers from {source}");
    let checked = check(&offer.text).with_context(named)?;
    if checked.machine.as_ref().is_some_and(|machine| machine.encrypt)
        && encryption::device().is_none()
    {
        // The file stays in place and is imported at the next boot.
        encryption::begin().with_context(named)?;
        println!("the disk is encrypted first: the machine starts again");
        return Ok(None);
    }
    accept(data, checked).with_context(named)?;
    write_file(&done, mark(&offer.text).as_bytes(), true)?;
    if let Err(error) = wipe(&offer) {
        println!("the offer stays where it was found: {error:#}");
    }
    Ok(Some(source))
}

/// Returns the first answers file other than the one already imported. The node has already
/// reported any errors in that one, and it may still be present, as a hypervisor credential is.
fn find(taken: &str) -> Option<Offer> {
    let fresh = |offer: &Offer| mark(&offer.text) != taken;
    let first = credential().filter(fresh).or_else(|| volumes().filter(fresh));
    first.or_else(|| boot_partition().filter(fresh))
}

/// Returns a hash that identifies an answers file without storing its content.
fn mark(text: &str) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

fn credential() -> Option<Offer> {
    let folder = std::env::var_os("CREDENTIALS_DIRECTORY")?;
    let text = read(&Path::new(&folder).join(CREDENTIAL))?;
    Some(Offer {
        source: "a credential of the hypervisor".to_owned(),
        text,
        wipe: None,
        file: None,
    })
}

fn volumes() -> Option<Offer> {
    let mut search = Search::default();
    one_volume(&mut search).or_else(|| {
        std::thread::sleep(PATIENCE);
        one_volume(&mut search)
    })
}

fn one_volume(search: &mut Search) -> Option<Offer> {
    let mut found = |labels: &[&str], name: &str| {
        let volume = search.find(labels)?;
        let path = volume.folder().join(name);
        let text = read(&path)?;
        Some((text, volume, path))
    };
    if let Some((text, volume, path)) = found(&LABELS, FILE) {
        let source = "the volume POSTHOUSE".to_owned();
        return Some(Offer { source, text, wipe: Some((volume, path)), file: None });
    }
    let (text, volume, path) = found(&NO_CLOUD, USER_DATA)?;
    let text = from_user_data(&text)?;
    let source = "the user-data of cloud-init".to_owned();
    Some(Offer { source, text, wipe: Some((volume, path)), file: None })
}

fn boot_partition() -> Option<Offer> {
    let path = Path::new(ESP).join("posthouse").join(FILE);
    let text = read(&path)?;
    let source = "the boot partition".to_owned();
    Some(Offer { source, text, wipe: None, file: Some(path) })
}

/// Reads a file up to the size limit for answers files.
fn read(path: &Path) -> Option<String> {
    let mut text = String::new();
    let file = fs::File::open(path).ok()?;
    file.take(Answers::MAX_FILE as u64 + 1).read_to_string(&mut text).ok()?;
    Some(text.trim_start_matches('\u{feff}').to_owned())
}

/// Extracts the answers from cloud-init user data: the whole text if its first line is
/// `#posthouse`, or the `posthouse` block of a `#cloud-config`. Other user data is ignored.
fn from_user_data(text: &str) -> Option<String> {
    match text.lines().next()?.trim_end() {
        "#posthouse" => Some(text.to_owned()),
        "#cloud-config" => {
            let before = text.lines().position(|line| line.trim_end() == "posthouse: |")? + 1;
            let block: Vec<&str> = text
                .lines()
                .skip(before)
                .take_while(|line| line.trim().is_empty() || line.starts_with([' ', '\t']))
                .map(str::trim_start)
                .collect();
            // Leading blank lines preserve the line numbers in error messages.
            Some("\n".repeat(before) + &block.join("\n"))
        }
        _ => None,
    }
}

/// Answers that have passed all checks that are possible before the node starts.
#[derive(Debug)]
struct Checked {
    machine: Option<Machine>,
    /// The answers for the node, if any.
    node: Option<String>,
}

fn check(text: &str) -> Result<Checked> {
    // Errors give the line and key but never quote the text, which may contain a password.
    let mut table: toml::Table = toml::from_str(text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let line = before.matches('\n').count() + 1;
        anyhow::anyhow!("line {line}: {}", without_values(error.message()))
    })?;
    let machine = Machine::take(&mut table)?;
    let node = match table.is_empty() {
        true => None,
        false => Some(toml::to_string(&table)?),
    };
    if let Some(text) = &node {
        typed(table)?;
        let answers = Answers::from_toml(text)?;
        let problems = answers.problems();
        let mut told: Vec<_> =
            problems.iter().map(|one| format!("{}: {}", one.field, one.message)).collect();
        told.extend(without_password(&answers).map(|field| {
            format!("{field}.password: it is needed here, since nobody would see one that is made")
        }));
        anyhow::ensure!(told.is_empty(), "{}", told.join("; "));
    }
    Ok(Checked { machine, node })
}

/// Stores the answers where the node reads them on its first start.
fn accept(data: &Path, answers: Checked) -> Result<()> {
    fs::create_dir_all(data)?;
    let user = nix::unistd::User::from_name("posthouse")?.context("there is no user posthouse")?;
    std::os::unix::fs::lchown(data, Some(user.uid.as_raw()), Some(user.gid.as_raw()))?;
    if let Some(machine) = answers.machine {
        machine.save()?;
        if !machine.ports.is_empty() {
            // The command runs as the owner of the data directory.
            let folder = data.to_str().context("the data folder has a strange name")?;
            let ports: Vec<&str> = machine.ports.iter().map(String::as_str).collect();
            system::run(PROGRAM, &[&["ports", "--data", folder], &ports[..]].concat())?;
        }
    }
    if let Some(text) = answers.node {
        let file = put(data, &text)?;
        std::os::unix::fs::fchown(&file, Some(user.uid.as_raw()), Some(user.gid.as_raw()))?;
    }
    Ok(())
}

/// Writes the answers file into the data directory. The node controls that directory, so a symbolic
/// link there is replaced, not followed.
fn put(data: &Path, text: &str) -> Result<fs::File> {
    let path = data.join(ANSWERS_FILE);
    if path.symlink_metadata().is_ok() {
        // A failure to overwrite an older file does not prevent writing the new one.
        let _ = erase(&path);
    }
    let mut file = fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&path)
        .with_context(|| format!("{} cannot be written", path.display()))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    Ok(file)
}

/// Checks keys and types. Errors name the key, because line numbers are not available at this
/// stage.
fn typed(table: toml::Table) -> Result<()> {
    let checked: Result<Answers, toml::de::Error> = table.try_into();
    checked.map(drop).map_err(|error| anyhow::anyhow!("{}", without_values(error.message())))
}

/// Removes file content from a parser error. For an invalid value, only the expected value is
/// reported.
pub(super) fn without_values(message: &str) -> String {
    const QUOTING: [&str; 4] =
        ["invalid type", "invalid value", "invalid length", "unknown variant"];
    let Some(kind) = QUOTING.iter().find(|kind| message.starts_with(**kind)) else {
        return message.to_owned();
    };
    match message.rsplit_once(", expected ") {
        Some((_, right)) => format!("{kind}, expected {right}"),
        None => (*kind).to_owned(),
    }
}

/// Returns the users whose passwords would be generated and never shown to anyone.
fn without_password(answers: &Answers) -> impl Iterator<Item = String> {
    let users = answers.users.iter().enumerate();
    let users = users.map(|(position, user)| (format!("users[{position}]"), user));
    let all = std::iter::once(("administrator".to_owned(), &answers.administrator)).chain(users);
    let joins = answers.join.is_some();
    all.filter(move |(_, user)| !joins && user.password.is_none()).map(|(field, _)| field)
}

fn wipe(offer: &Offer) -> Result<()> {
    let path = match (&offer.wipe, &offer.file) {
        (Some((volume, path)), _) => {
            volume.make_writable().context("the volume cannot be written")?;
            path
        }
        (None, Some(path)) => path,
        (None, None) => return Ok(()),
    };
    erase(path)?;
    nix::unistd::sync();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_data_is_taken_only_when_it_is_meant_for_us() {
        let cases = [
            ("#posthouse\nhost = 'a.b'\n", Some("#posthouse\nhost = 'a.b'\n")),
            (
                "#cloud-config\nhostname: x\nposthouse: |\n  host = 'a.b'\n\n  domain = 'b.c'\nusers: []\n",
                Some("\n\n\nhost = 'a.b'\n\ndomain = 'b.c'"),
            ),
            ("#cloud-config\nhostname: x\n", None),
            ("#!/bin/sh\nreboot\n", None),
            ("", None),
        ];
        for (text, expected) in cases {
            assert_eq!(from_user_data(text).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn a_broken_offer_is_named_by_line_without_quoting_it() {
        let error = check("host = 'a.b'\npassword 'geheim'").unwrap_err();
        let told = format!("{error:#}");
        assert!(told.contains("line 2") && !told.contains("geheim"), "{told}");
        let error = check("host = 'nodots'").unwrap_err();
        assert!(error.to_string().contains("host:"), "{error}");
    }

    #[test]
    fn a_value_of_the_wrong_kind_is_never_quoted() {
        let head = "host = 'a.example.test'\ndomain = 'example.test'\n";
        for (wrong, told) in [
            ("users = 'geheim, expected'", "expected a sequence"),
            ("administrator = 'geheim'", "expected struct"),
            ("[administrator]\nname = 'a'\npassword = 4711", "expected"),
            ("[directory]\ndomain = 'a.b'\ntls = 'geheim'", "`ldaps`"),
            ("[machine]\nnetwork = 'geheim'", "[machine]"),
        ] {
            let error = check(&format!("{head}{wrong}")).unwrap_err();
            let error = format!("{error:#}");
            let quoted = ["geheim", "4711"].iter().any(|value| error.contains(value));
            assert!(error.contains(told) && !quoted, "{error}");
        }
    }

    #[test]
    fn answers_without_passwords_are_refused_since_nobody_would_see_those_that_are_made() {
        let head = "host = 'a.example.test'\ndomain = 'example.test'\n";
        for (wrong, field) in [
            ("administrator = { name = 'admin' }", "administrator.password"),
            (
                "administrator = { name = 'admin', password = 'a long password' }\n[[users]]\nname = 'b'",
                "users[0].password",
            ),
        ] {
            let error = check(&format!("{head}{wrong}")).unwrap_err();
            assert!(error.to_string().starts_with(field), "{error:#}");
        }
        let joining = Answers { join: Some(Default::default()), ..Answers::default() };
        assert_eq!(without_password(&joining).next(), None);
    }

    #[test]
    fn a_link_that_lies_where_answers_go_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let other = folder.path().join("other");
        fs::write(&other, "other").unwrap();
        std::os::unix::fs::symlink(&other, folder.path().join(ANSWERS_FILE)).unwrap();
        put(folder.path(), "host").unwrap();
        assert_eq!(fs::read_to_string(&other).unwrap(), "other");
        put(folder.path(), "again").unwrap();
        let path = folder.path().join(ANSWERS_FILE);
        assert_eq!(fs::read_to_string(&path).unwrap(), "again");
        let mode = std::os::unix::fs::PermissionsExt::mode(&path.metadata().unwrap().permissions());
        assert_eq!(mode & 0o777, 0o600);
    }
}
