//! The encrypted partition (LUKS2), by the system's tools: cryptsetup, and systemd's for the part of the TPM.

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use super::key::{KeyFile, RecoveryKey};
use crate::{system, update};

/// Name of the opened partition below `/dev/mapper`.
const NAME: &str = "posthouse-data";
/// Every key here is random and has 128 bits: nobody guesses it, so nothing is gained by a slow derivation.
const QUICK: [&str; 4] = ["--pbkdf", "pbkdf2", "--pbkdf-force-iterations", "1000"];
/// How systemd calls what it keeps in the partition about the TPM.
const TPM_TOKEN: &str = "systemd-tpm2";
const BY_TPM: [&str; 3] = ["--token-only", "--token-type", TPM_TOKEN];
/// The TPM gives the key while this register is the same: it changes with the state and the keys of Secure Boot, and
/// not with a release.
const REGISTERS: &str = "--tpm2-pcrs=7";
/// Before the system runs, the kernel finds no driver by itself. Those for processors with AES may be missing.
const DRIVERS: [&str; 5] = ["dm-crypt", "xts", "ecb", "aesni-intel", "algif_skcipher"];

fn cryptsetup(parts: &[&[&str]]) -> Result<String> {
    system::output("cryptsetup", &parts.concat())
}

/// Loads what the kernel needs.
pub(super) fn load_drivers() {
    for driver in DRIVERS {
        let _ = system::run("modprobe", &["--quiet", driver]);
    }
}

/// Makes an encrypted partition with an empty file system; only the TPM has its key.
pub(super) fn format(device: &str) -> Result<()> {
    // for the few steps until the TPM has taken its own
    let first = KeyFile::new(&RecoveryKey::generate()?)?;
    let kind = ["luksFormat", "--batch-mode", "--type", "luks2", "--key-file", first.path()];
    cryptsetup(&[&kind, &QUICK, &[device]])?;
    seal(device, &first)?;
    forget(device, "password")?;
    open_by_tpm(device)?;
    let options = ["-q", "-L", NAME, "-m", "0", "-E", "lazy_itable_init=1"];
    let made = system::run("mkfs.ext4", &[&options[..], &[&opened()]].concat());
    cryptsetup(&[&["close", NAME]])?;
    made
}

/// Where the opened partition is.
fn opened() -> String {
    format!("/dev/mapper/{NAME}")
}

/// Opens the partition with the key that the TPM keeps.
pub(super) fn open_by_tpm(device: &str) -> Result<()> {
    cryptsetup(&[&["open"], &BY_TPM, &[device, NAME]]).map(drop)
}

/// Opens it with a recovery key, and lets the TPM of this machine keep a key from now on. The inner error says why that
/// is not possible.
pub(super) fn open(device: &str, key: &RecoveryKey) -> Result<Result<()>> {
    let file = KeyFile::new(key)?;
    // otherwise it would ask the TPM first
    let by_key = ["open", "--disable-external-tokens", "--key-file", file.path()];
    cryptsetup(&[&by_key, &[device, NAME]])?;
    if update::on_trial() {
        // if it is this release that cannot talk to the TPM, the one before it shall still find its key there
        return Ok(Ok(()));
    }
    // first, since the tool does nothing while there is a key for the same registers, be it another TPM's
    Ok(forget(device, "tpm2").and_then(|()| seal(device, &file)))
}

/// Gives the TPM a key of its own.
fn seal(device: &str, authority: &KeyFile) -> Result<()> {
    let unlock = format!("--unlock-key-file={}", authority.path());
    system::run("systemd-cryptenroll", &["--tpm2-device=auto", REGISTERS, &unlock, device])
}

/// Removes the keys of one kind: `tpm2`, or `password` for all others. The last key of a disk always stays.
fn forget(device: &str, kind: &str) -> Result<()> {
    system::run("systemd-cryptenroll", &[&format!("--wipe-slot={kind}"), device])
}

/// Adds a recovery key and removes the ones before. The TPM must give its key.
pub(super) fn replace_recovery_key(device: &str, key: &RecoveryKey) -> Result<()> {
    let before = Slots::of(device)?;
    let file = KeyFile::new(key)?;
    cryptsetup(&[&["luksAddKey", "--batch-mode"], &BY_TPM, &QUICK, &[device, file.path()]])
        .context("the TPM of this machine does not give its key")?;
    // the tool would remove the last one, too
    let after = Slots::of(device)?;
    let added = after.others.iter().any(|slot| !before.others.contains(slot));
    ensure!(added, "the new key was not added");
    for slot in before.others {
        cryptsetup(&[&["luksKillSlot", "--batch-mode", device, &slot]])?;
    }
    Ok(())
}

/// The places for keys that are in use, apart from the TPM's.
#[derive(Debug, PartialEq, Eq)]
struct Slots {
    others: Vec<String>,
}

/// What the partition says about itself, as far as it matters here.
#[derive(Deserialize)]
struct Header {
    keyslots: std::collections::BTreeMap<String, serde::de::IgnoredAny>,
    tokens: std::collections::BTreeMap<String, Token>,
}

#[derive(Deserialize)]
struct Token {
    #[serde(rename = "type")]
    kind: String,
    keyslots: Vec<String>,
}

impl Slots {
    fn of(device: &str) -> Result<Self> {
        Self::parse(&cryptsetup(&[&["luksDump", "--dump-json-metadata", device]])?)
    }

    fn parse(text: &str) -> Result<Self> {
        let header: Header = serde_json::from_str(text).context("the disk's header is damaged")?;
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
    fn keys_on_paper_are_told_from_that_of_the_tpm() {
        let token =
            r#"{"0":{"type":"systemd-tpm2","keyslots":["1"],"tpm2-pcrs":[7],"tpm2-pin":false}}"#;
        for (slots, tokens, others) in [
            (r#"{"1":{"type":"luks2"}}"#, token, vec![]),
            (r#"{"0":{"type":"luks2"},"1":{},"2":{}}"#, token, vec!["0", "2"]),
            (r#"{"0":{}}"#, "{}", vec!["0"]),
        ] {
            let text = format!(r#"{{"keyslots":{slots},"tokens":{tokens},"config":{{}}}}"#);
            assert_eq!(Slots::parse(&text).unwrap().others, others, "{text}");
        }
        assert!(Slots::parse("{}").is_err());
    }
}
