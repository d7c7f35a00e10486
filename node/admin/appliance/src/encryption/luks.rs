//! Manages the LUKS2 partition with `cryptsetup`, and its TPM key with `systemd-cryptenroll`.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use posthouse_datadir::write_file;
use serde::Deserialize;

use super::recovery_key::{KeyFile, RecoveryKey};
use crate::{STATE_DIR, system, update};

/// The name of the unlocked partition in `/dev/mapper`.
const MAPPER_NAME: &str = "posthouse-data";
/// The name of the unlocked data disk in `/dev/mapper`, and the file that holds its key.
const DATA_DISK_MAPPER_NAME: &str = "posthouse-mail";
const DATA_DISK_KEY_FILE: &str = "data-disk.key";
/// All keys are random and have 128 bits, so a slow key derivation would add no security.
const FAST_PBKDF_ARGS: [&str; 4] = ["--pbkdf", "pbkdf2", "--pbkdf-force-iterations", "1000"];
/// The type of the LUKS token in which systemd stores the TPM data.
const TPM_TOKEN: &str = "systemd-tpm2";
const TPM_TOKEN_ARGS: [&str; 3] = ["--token-only", "--token-type", TPM_TOKEN];
/// The TPM releases the key while PCR 7 is unchanged. That register depends on the Secure Boot
/// state and keys, but not on the release.
const TPM_PCRS_ARG: &str = "--tpm2-pcrs=7";
/// The kernel modules for disk encryption, which are not loaded automatically during early boot.
/// Load failures are ignored, because the modules for AES instructions may be unavailable.
const DRIVERS: [&str; 5] = ["dm-crypt", "xts", "ecb", "aesni-intel", "algif_skcipher"];

fn cryptsetup(parts: &[&[&str]]) -> Result<String> {
    system::output("cryptsetup", &parts.concat())
}

/// Loads the required kernel modules.
pub(super) fn load_drivers() {
    for driver in DRIVERS {
        let _ = system::run("modprobe", &["--quiet", driver]);
    }
}

/// Creates an encrypted partition with an empty file system. Only the TPM has its key.
pub(super) fn format(device: &str) -> Result<()> {
    // This temporary key is used only until the TPM has been enrolled.
    let first = KeyFile::new(&RecoveryKey::generate()?)?;
    let kind = ["luksFormat", "--batch-mode", "--type", "luks2", "--key-file", first.path()];
    cryptsetup(&[&kind, &FAST_PBKDF_ARGS, &[device]])?;
    enrol_tpm(device, &first)?;
    wipe_slots(device, "password")?;
    open_with_tpm(device)?;
    let options = ["-q", "-L", MAPPER_NAME, "-m", "0", "-E", "lazy_itable_init=1"];
    let made = system::run("mkfs.ext4", &[&options[..], &[&mapper_path()]].concat());
    cryptsetup(&[&["close", MAPPER_NAME]])?;
    made
}

/// Encrypts the data disk. Its key is stored on the encrypted data partition, so the TPM and the
/// recovery key of that partition unlock both.
pub(crate) fn format_data_disk(device: &str, uuid: &str) -> Result<()> {
    let key = data_disk_key_path();
    write_file(Path::new(&key), RecoveryKey::generate()?.text().as_bytes(), true)?;
    let kind =
        ["luksFormat", "--batch-mode", "--type", "luks2", "--uuid", uuid, "--key-file", &key];
    cryptsetup(&[&kind, &FAST_PBKDF_ARGS, &[device]]).map(drop)
}

/// Unlocks the data disk and returns the path of the unlocked device.
pub(crate) fn open_data_disk(device: &str) -> Result<String> {
    cryptsetup(&[&["open", "--key-file", &data_disk_key_path(), device, DATA_DISK_MAPPER_NAME]])?;
    Ok(format!("/dev/mapper/{DATA_DISK_MAPPER_NAME}"))
}

/// Locks the data disk if it is unlocked and not mounted.
pub(crate) fn close_data_disk() {
    let _ = cryptsetup(&[&["close", DATA_DISK_MAPPER_NAME]]);
}

fn data_disk_key_path() -> String {
    format!("{STATE_DIR}/{DATA_DISK_KEY_FILE}")
}

/// Returns the device path of the unlocked partition.
fn mapper_path() -> String {
    format!("/dev/mapper/{MAPPER_NAME}")
}

/// Unlocks the partition with the key that the TPM holds.
pub(super) fn open_with_tpm(device: &str) -> Result<()> {
    cryptsetup(&[&["open"], &TPM_TOKEN_ARGS, &[device, MAPPER_NAME]]).map(drop)
}

/// Unlocks the partition with a recovery key and enrols this machine's TPM. The inner error is the
/// reason why the enrolment failed.
pub(super) fn open(device: &str, key: &RecoveryKey) -> Result<Result<()>> {
    let file = KeyFile::new(key)?;
    // Without this option, cryptsetup would try the TPM first.
    let by_key = ["open", "--disable-external-tokens", "--key-file", file.path()];
    cryptsetup(&[&by_key, &[device, MAPPER_NAME]])?;
    if update::on_trial() {
        // Do not replace the TPM key during a trial boot. If the new release is the reason why the
        // TPM fails, the previous release still needs the existing key after a rollback.
        return Ok(Ok(()));
    }
    // The old slot is wiped first, because `systemd-cryptenroll` does nothing while a key for the
    // same PCRs exists, even one from another TPM.
    Ok(wipe_slots(device, "tpm2").and_then(|()| enrol_tpm(device, &file)))
}

/// Adds a key slot that the TPM unlocks. `unlock_key` is an existing key that authorises the
/// change.
fn enrol_tpm(device: &str, unlock_key: &KeyFile) -> Result<()> {
    let unlock = format!("--unlock-key-file={}", unlock_key.path());
    system::run("systemd-cryptenroll", &["--tpm2-device=auto", TPM_PCRS_ARG, &unlock, device])
}

/// Wipes the key slots of one kind: `tpm2`, or `password` for all others. The last key of a disk is
/// never wiped.
fn wipe_slots(device: &str, kind: &str) -> Result<()> {
    system::run("systemd-cryptenroll", &[&format!("--wipe-slot={kind}"), device])
}

/// Adds a recovery key and removes the previous ones. The TPM must be able to release its key.
pub(super) fn replace_recovery_key(device: &str, key: &RecoveryKey) -> Result<()> {
    let before = KeySlots::read(device)?;
    let file = KeyFile::new(key)?;
    cryptsetup(&[
        &["luksAddKey", "--batch-mode"],
        &TPM_TOKEN_ARGS,
        &FAST_PBKDF_ARGS,
        &[device, file.path()],
    ])
    .context("the TPM of this machine did not release the key")?;
    // Verify that the new key slot exists before removing the old ones, because cryptsetup would
    // remove even the last key.
    let after = KeySlots::read(device)?;
    let added = after.others.iter().any(|slot| !before.others.contains(slot));
    ensure!(added, "the new key was not added");
    for slot in before.others {
        cryptsetup(&[&["luksKillSlot", "--batch-mode", device, &slot]])?;
    }
    Ok(())
}

/// The key slots in use, excluding the TPM's.
#[derive(Debug, PartialEq, Eq)]
struct KeySlots {
    others: Vec<String>,
}

/// The relevant parts of the LUKS2 header.
#[derive(Deserialize)]
struct LuksHeader {
    keyslots: std::collections::BTreeMap<String, serde::de::IgnoredAny>,
    tokens: std::collections::BTreeMap<String, LuksToken>,
}

#[derive(Deserialize)]
struct LuksToken {
    #[serde(rename = "type")]
    kind: String,
    keyslots: Vec<String>,
}

impl KeySlots {
    fn read(device: &str) -> Result<Self> {
        Self::parse(&cryptsetup(&[&["luksDump", "--dump-json-metadata", device]])?)
    }

    fn parse(text: &str) -> Result<Self> {
        let header: LuksHeader =
            serde_json::from_str(text).context("the LUKS header of the disk is damaged")?;
        let by_tpm = |slot: &String| {
            header.tokens.values().any(|one| one.kind == TPM_TOKEN && one.keyslots.contains(slot))
        };
        Ok(Self { others: header.keyslots.into_keys().filter(|slot| !by_tpm(slot)).collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_slots_are_distinguished_from_the_tpm_slot() {
        let token =
            r#"{"0":{"type":"systemd-tpm2","keyslots":["1"],"tpm2-pcrs":[7],"tpm2-pin":false}}"#;
        for (slots, tokens, others) in [
            (r#"{"1":{"type":"luks2"}}"#, token, vec![]),
            (r#"{"0":{"type":"luks2"},"1":{},"2":{}}"#, token, vec!["0", "2"]),
            (r#"{"0":{}}"#, "{}", vec!["0"]),
        ] {
            let text = format!(r#"{{"keyslots":{slots},"tokens":{tokens},"config":{{}}}}"#);
            assert_eq!(KeySlots::parse(&text).unwrap().others, others, "{text}");
        }
        assert!(KeySlots::parse("{}").is_err());
    }
}
