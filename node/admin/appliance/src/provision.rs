//! Provisioning from an answers file. Until the node is set up, the first file found is imported,
//! and each distinct file is imported once.
//!
//! The sources are tried in this order: the systemd credential `posthouse.node` (SMBIOS or fw_cfg
//! from a hypervisor), a volume labelled `POSTHOUSE`, a cloud-init NoCloud volume, and the boot
//! partition (which can be edited on any PC after flashing). If the source is writable, the file is
//! overwritten and deleted afterwards because it may contain passwords, and so are the files with
//! the secrets of its configuration.

use std::{
    fs,
    io::{Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use data_encoding::HEXLOWER;
use posthouse_datadir::{erase, notice::ANSWERS_FILE, write_file};
use posthouse_provisioning::{
    Answers, ConfigurationAnswers, ConfigurationCheck, IncludedFiles, error_location,
};
use posthouse_text::Guess;

use super::{
    ESP, SERVER_BINARY, STATE_DIR, data_disk, encryption,
    machine::MachineSettings,
    system::{self, MountedVolume, VolumeScanner},
};

/// The name of the systemd credential.
const CREDENTIAL: &str = "posthouse.node";
/// The name of the answers file on a volume.
const SOURCE_FILE: &str = "posthouse.toml";
/// The labels of volumes that may hold the answers file.
const LABELS: [&str; 1] = ["POSTHOUSE"];
/// The labels of cloud-init's NoCloud data source, and its user data file.
const NO_CLOUD_LABELS: [&str; 2] = ["cidata", "CIDATA"];
const USER_DATA: &str = "user-data";
/// The delay before a second scan for volumes, which may be slow to appear during boot.
const VOLUME_SETTLE_DELAY: Duration = Duration::from_secs(2);

struct AnswersSource {
    source: String,
    text: String,
    wipe: Option<(MountedVolume, PathBuf)>,
    file: Option<PathBuf>,
}

impl AnswersSource {
    fn included_files(&self) -> IncludedFiles<'_> {
        let path = self.wipe.as_ref().map(|(_, path)| path).or(self.file.as_ref());
        path.and_then(|path| path.parent())
            .map_or(IncludedFiles::Unavailable, IncludedFiles::Within)
    }
}

/// Imports an answers file if the node is not set up. Returns a description of its source.
pub(super) fn import_answers(data: &Path, check: ConfigurationCheck) -> Result<Option<String>> {
    let done = Path::new(STATE_DIR).join("provisioned");
    let set_up = super::node_config(data).is_ok_and(|config| !config.host.is_empty());
    if set_up || Path::new(super::NO_DATA_MARKER).exists() {
        return Ok(None);
    }
    let Some(found) = find(&posthouse_text::read_file(&done).unwrap_or_default()) else {
        return Ok(None);
    };
    let source = found.source.clone();
    let named = || format!("answers file from {source}");
    let mut validated = validate(&found.text).with_context(named)?;
    let secret_files =
        validated.include_configuration(found.included_files(), check).with_context(named)?;
    if validated.wants_encryption(encryption::can_encrypt_disk()).with_context(named)?
        && encryption::device().is_none()
    {
        // Encrypting the disk requires a reboot, so the answers file is left in place and imported
        // at the next boot.
        encryption::enable(data).with_context(named)?;
        println!("restarting to encrypt the disk first");
        return Ok(None);
    }
    if validated.machine.as_ref().is_some_and(|machine| machine.data_disk) {
        data_disk::move_before_setup(data).with_context(named)?;
    }
    apply(data, validated).with_context(named)?;
    write_file(&done, content_hash(&found.text).as_bytes(), true)?;
    if let Err(error) = wipe(&found, &secret_files) {
        println!("cannot delete the answers or their secrets from the source: {error:#}");
    }
    Ok(Some(source))
}

/// Returns the first answers file whose hash differs from `applied_hash`. The file that was already
/// imported may still be present, as a hypervisor credential always is, and the node has already
/// reported any errors in it.
fn find(applied_hash: &str) -> Option<AnswersSource> {
    let fresh = |found: &AnswersSource| content_hash(&found.text) != applied_hash;
    let first = from_credential().filter(fresh).or_else(|| from_volumes().filter(fresh));
    first.or_else(|| from_boot_partition().filter(fresh))
}

/// Returns a hash that identifies an answers file without storing its content.
fn content_hash(text: &str) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    HEXLOWER.encode(hash.as_ref())
}

fn from_credential() -> Option<AnswersSource> {
    let folder = std::env::var_os("CREDENTIALS_DIRECTORY")?;
    let text = read_limited(&Path::new(&folder).join(CREDENTIAL))?;
    Some(AnswersSource {
        source: "a hypervisor credential".to_owned(),
        text,
        wipe: None,
        file: None,
    })
}

fn from_volumes() -> Option<AnswersSource> {
    let mut search = VolumeScanner::default();
    scan_volumes(&mut search).or_else(|| {
        std::thread::sleep(VOLUME_SETTLE_DELAY);
        scan_volumes(&mut search)
    })
}

fn scan_volumes(search: &mut VolumeScanner) -> Option<AnswersSource> {
    let mut found = |labels: &[&str], name: &str| {
        let volume = search.find(labels)?;
        let path = volume.folder().join(name);
        let text = read_limited(&path)?;
        Some((text, volume, path))
    };
    if let Some((text, volume, path)) = found(&LABELS, SOURCE_FILE) {
        let source = "the volume POSTHOUSE".to_owned();
        return Some(AnswersSource { source, text, wipe: Some((volume, path)), file: None });
    }
    let (text, volume, path) = found(&NO_CLOUD_LABELS, USER_DATA)?;
    let text = from_user_data(&text)?;
    let source = "the cloud-init user data".to_owned();
    Some(AnswersSource { source, text, wipe: Some((volume, path)), file: None })
}

fn from_boot_partition() -> Option<AnswersSource> {
    let path = Path::new(ESP).join("posthouse").join(SOURCE_FILE);
    let text = read_limited(&path)?;
    let source = "the boot partition".to_owned();
    Some(AnswersSource { source, text, wipe: None, file: Some(path) })
}

/// Reads a file up to the size limit for answers files.
fn read_limited(path: &Path) -> Option<String> {
    let mut bytes = Vec::new();
    let file = fs::File::open(path).ok()?;
    // In UTF-16, a text over the limit must still exceed it after this cut.
    file.take(2 * (Answers::MAX_FILE_SIZE as u64 + 2)).read_to_end(&mut bytes).ok()?;
    let decoded = posthouse_text::decode(&bytes, None, "");
    if decoded.is_guessed {
        println!("{}: {}", path.display(), Guess::new(decoded.charset.name(), []));
    }
    Some(decoded.text.into_owned())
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
            // Pad the block with leading blank lines, so that line numbers in error messages match
            // the user data.
            Some("\n".repeat(before) + &block.join("\n"))
        }
        _ => None,
    }
}

/// Answers that have passed all checks that are possible before the node starts.
#[derive(Debug)]
struct ValidatedAnswers {
    machine: Option<MachineSettings>,
    /// The answers for the node, if any.
    node: Option<String>,
}

impl ValidatedAnswers {
    /// Copies the configuration and its secrets into the answers, because the node cannot read their
    /// source. Returns the files from which secrets were read.
    fn include_configuration(
        &mut self,
        files: IncludedFiles<'_>,
        check: ConfigurationCheck,
    ) -> Result<Vec<PathBuf>> {
        let mut table: toml::Table = toml::from_str(self.node.as_deref().unwrap_or_default())?;
        let Some(section) = table.get_mut("configuration") else { return Ok(Vec::new()) };
        let mut configuration: ConfigurationAnswers = section.clone().try_into()?;
        let secret_files = configuration.load(files, check)?;
        *section = toml::Value::try_from(&configuration)?;
        self.node = Some(toml::to_string(&table)?);
        Ok(secret_files)
    }

    /// Fails if the answers would set up the node without deciding on an encryption that is
    /// possible now, and never again.
    fn wants_encryption(&self, is_possible: bool) -> Result<bool> {
        let choice = self.machine.as_ref().and_then(|machine| machine.encrypt);
        anyhow::ensure!(
            choice.is_some() || !is_possible || self.node.is_none(),
            "this machine has a TPM, so [machine] must have encrypt = true or encrypt = false"
        );
        Ok(choice == Some(true))
    }
}

fn validate(text: &str) -> Result<ValidatedAnswers> {
    anyhow::ensure!(text.len() <= Answers::MAX_FILE_SIZE, "the file is larger than 1 MiB");
    // Errors give the line and key but never quote the text, which may contain a password.
    let mut table: toml::Table = toml::from_str(text).map_err(|error| {
        anyhow::anyhow!("{}: {}", error_location(text, &error), redact_values(error.message()))
    })?;
    let machine = MachineSettings::extract(&mut table)?;
    let node = match table.is_empty() {
        true => None,
        false => Some(toml::to_string(&table)?),
    };
    if let Some(text) = &node {
        check_types(table)?;
        let answers = Answers::from_toml(text)?;
        let problems = answers.problems();
        let mut messages: Vec<_> =
            problems.iter().map(|one| format!("{}: {}", one.field, one.message)).collect();
        messages.extend(users_without_password(&answers).map(|field| {
            format!(
                "{field}.password is required, because a generated password cannot be displayed \
                 during unattended setup"
            )
        }));
        anyhow::ensure!(messages.is_empty(), "{}", messages.join("; "));
    }
    Ok(ValidatedAnswers { machine, node })
}

/// Stores the answers where the node reads them on its first start.
fn apply(data: &Path, answers: ValidatedAnswers) -> Result<()> {
    fs::create_dir_all(data)?;
    let user = nix::unistd::User::from_name("posthouse")?
        .context("the system user posthouse does not exist")?;
    std::os::unix::fs::lchown(data, Some(user.uid.as_raw()), Some(user.gid.as_raw()))?;
    if let Some(machine) = answers.machine {
        machine.save()?;
        if !machine.ports.is_empty() {
            // Change the ports through `posthouse ports`, which runs as the owner of the data
            // directory.
            let folder = system::utf8(data)?;
            let ports: Vec<&str> = machine.ports.iter().map(String::as_str).collect();
            system::run(SERVER_BINARY, &[&["ports", "--data", folder], &ports[..]].concat())?;
        }
    }
    if let Some(text) = answers.node {
        let file = write_answers(data, &text)?;
        std::os::unix::fs::fchown(&file, Some(user.uid.as_raw()), Some(user.gid.as_raw()))?;
    }
    Ok(())
}

/// Writes the answers file into the data directory. The node controls that directory, so a symbolic
/// link there is replaced, not followed.
fn write_answers(data: &Path, text: &str) -> Result<fs::File> {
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
fn check_types(table: toml::Table) -> Result<()> {
    let validated: Result<Answers, toml::de::Error> = table.try_into();
    validated.map(drop).map_err(|error| anyhow::anyhow!("{}", redact_values(error.message())))
}

/// Removes file content from a parser error. For an invalid value, only the expected value is
/// reported.
pub(super) fn redact_values(message: &str) -> String {
    const QUOTING: [&str; 4] =
        ["invalid type", "invalid value", "invalid length", "unknown variant"];
    let Some(kind) = QUOTING.iter().find(|kind| message.starts_with(**kind)) else {
        return message.to_owned();
    };
    match message.rsplit_once(", expected ") {
        Some((_, expected)) => format!("{kind}, expected {expected}"),
        None => (*kind).to_owned(),
    }
}

/// Returns the answers file keys of the users who have no password. Their passwords would be
/// generated and never shown to anyone.
fn users_without_password(answers: &Answers) -> impl Iterator<Item = String> {
    let users = answers.users.iter().enumerate();
    let users = users.map(|(position, user)| (format!("users[{position}]"), user));
    let all = std::iter::once(("administrator".to_owned(), &answers.administrator)).chain(users);
    let joins = answers.join.is_some();
    all.filter(move |(_, user)| !joins && user.password.is_none()).map(|(field, _)| field)
}

fn wipe(found: &AnswersSource, secret_files: &[PathBuf]) -> Result<()> {
    let path = match (&found.wipe, &found.file) {
        (Some((volume, path)), _) => {
            volume.make_writable().context("the volume cannot be written")?;
            path
        }
        (None, Some(path)) => path,
        (None, None) => return Ok(()),
    };
    // One failure must not spare the other files.
    let results: Vec<_> = secret_files.iter().chain([path]).map(|path| erase(path)).collect();
    nix::unistd::sync();
    results.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_data_is_used_only_if_addressed_to_posthouse() {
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
    fn answers_for_a_machine_with_a_tpm_must_decide_on_encryption() {
        let node = Some(String::new());
        for (encrypt, node, is_possible, expected) in [
            (None, node.clone(), true, None),
            (None, node.clone(), false, Some(false)),
            (None, None, true, Some(false)),
            (Some(false), node.clone(), true, Some(false)),
            (Some(true), node, true, Some(true)),
        ] {
            let machine = Some(MachineSettings { encrypt, ..MachineSettings::default() });
            let answers = ValidatedAnswers { machine, node };
            assert_eq!(answers.wants_encryption(is_possible).ok(), expected, "{answers:?}");
        }
    }

    #[test]
    fn syntax_error_reports_line_without_quoting_it() {
        let error = validate("host = 'a.b'\npassword 'geheim'").unwrap_err();
        let message = format!("{error:#}");
        assert!(message.contains("line 2") && !message.contains("geheim"), "{message}");
        let error = validate("host = 'nodots'").unwrap_err();
        assert!(error.to_string().contains("host:"), "{error}");
    }

    #[test]
    fn type_errors_never_quote_the_value() {
        let head = "host = 'a.example.test'\ndomain = 'example.test'\n";
        for (wrong, expected) in [
            ("users = 'geheim, expected'", "expected a sequence"),
            ("administrator = 'geheim'", "expected struct"),
            ("[administrator]\nname = 'a'\npassword = 4711", "expected"),
            ("[directory]\ndomain = 'a.b'\ntls = 'geheim'", "`ldaps`"),
            ("[machine]\nnetwork = 'geheim'", "[machine]"),
        ] {
            let error = validate(&format!("{head}{wrong}")).unwrap_err();
            let error = format!("{error:#}");
            let quoted = ["geheim", "4711"].iter().any(|value| error.contains(value));
            assert!(error.contains(expected) && !quoted, "{error}");
        }
    }

    #[test]
    fn answers_without_passwords_are_rejected() {
        let head = "host = 'a.example.test'\ndomain = 'example.test'\n";
        for (wrong, field) in [
            ("administrator = { name = 'admin' }", "administrator.password"),
            (
                "administrator = { name = 'admin', password = 'a good Passphrase 26' }\n[[users]]\nname = 'b'",
                "users[0].password",
            ),
        ] {
            let error = validate(&format!("{head}{wrong}")).unwrap_err();
            assert!(error.to_string().starts_with(field), "{error:#}");
        }
        let joining = Answers { join: Some(Default::default()), ..Answers::default() };
        assert_eq!(users_without_password(&joining).next(), None);
    }

    #[test]
    fn node_receives_a_large_configuration_with_its_secrets() {
        let volume = tempfile::tempdir().unwrap();
        let padding = "# \"a\" '''\r\n".repeat(Answers::MAX_FILE_SIZE / 10);
        let text = format!("[relay]\npassword = {{ file = 'secret' }}\n{padding}");
        fs::write(volume.path().join("mail.toml"), &text).unwrap();
        fs::write(volume.path().join("secret"), "geheim\n").unwrap();
        let mut answers = validate(
            "host = 'a.example.test'\ndomain = 'example.test'\n\
             administrator = { name = 'a', password = 'a good Passphrase 26' }\n\
             configuration = { file = 'mail.toml' }",
        )
        .unwrap();
        let files = IncludedFiles::Within(volume.path());
        let to_wipe = answers.include_configuration(files, |_| Vec::new()).unwrap();
        assert_eq!(to_wipe, [volume.path().join("secret").canonicalize().unwrap()]);
        let received = Answers::from_toml(&answers.node.unwrap()).unwrap().configuration.unwrap();
        assert!(received.text == text && received.file.is_none());
        assert_eq!(received.name.as_deref(), Some("mail.toml"));
        assert_eq!(received.secrets["file:secret"].expose(), "geheim");
    }

    #[test]
    fn symlink_at_answers_file_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let other = folder.path().join("other");
        fs::write(&other, "other").unwrap();
        std::os::unix::fs::symlink(&other, folder.path().join(ANSWERS_FILE)).unwrap();
        write_answers(folder.path(), "host").unwrap();
        assert_eq!(fs::read_to_string(&other).unwrap(), "other");
        write_answers(folder.path(), "again").unwrap();
        let path = folder.path().join(ANSWERS_FILE);
        assert_eq!(fs::read_to_string(&path).unwrap(), "again");
        let mode = std::os::unix::fs::PermissionsExt::mode(&path.metadata().unwrap().permissions());
        assert_eq!(mode & 0o777, 0o600);
    }

    #[test]
    fn answers_are_found_in_every_encoding() {
        let folder = tempfile::tempdir().unwrap();
        let (path, text) = (folder.path().join(SOURCE_FILE), "display_name = 'Jürgen Müller'");
        let marked = format!("\u{feff}{text}");
        for bytes in [
            marked.as_bytes().to_vec(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            b"display_name = 'J\xfcrgen M\xfcller'".to_vec(),
        ] {
            fs::write(&path, bytes).unwrap();
            assert_eq!(read_limited(&path).unwrap(), text);
        }
    }
}
