//! The data partition can be encrypted. The machine's TPM 2.0 keeps the key, so a start needs nobody; a recovery key on
//! paper opens it where the TPM does not.
//!
//! It is chosen before the node is set up, while nothing is stored: at the console or by an answer. The machine then
//! starts again and the initial file system makes the partition anew. See docs/decisions/0014-encrypted-disk.md.

mod ask;
mod key;
mod luks;
mod tpm;

use std::{fs, path::Path, time::Duration};

use anyhow::{Result, bail, ensure};

use self::key::RecoveryKey;
use super::{RUNTIME, STATE, system, update};

/// There once somebody has written the recovery key down.
const WRITTEN_DOWN: &str = "recovery-key";
/// Why the initial file system could not encrypt, though it was asked to.
const PROBLEM: &str = "encryption-problem";
/// A TPM may be busy for a moment.
const TRIES: u32 = 3;
const PAUSE: Duration = Duration::from_secs(1);
/// How long a release on trial waits for a recovery key: it may be the release that cannot talk to the TPM.
const PATIENCE_ON_TRIAL: Duration = Duration::from_secs(300);

/// The encrypted partition of this machine, if it is encrypted.
pub(super) fn device() -> Option<String> {
    system::boot_fact("encrypted")
}

/// Whether the disk is encrypted and nobody could open it without this machine's TPM.
pub(super) fn lacks_recovery_key() -> bool {
    device().is_some() && !Path::new(STATE).join(WRITTEN_DOWN).exists()
}

/// Has the data partition made anew and encrypted, and starts the machine again for that.
pub(super) fn begin() -> Result<()> {
    if let Ok(problem) = fs::read_to_string(Path::new(RUNTIME).join(PROBLEM)) {
        bail!("the disk cannot be encrypted: {}", problem.trim());
    }
    let tpm = fs::read_dir("/sys/class/tpmrm").is_ok_and(|mut all| all.next().is_some());
    ensure!(
        tpm,
        "the disk cannot be encrypted: this machine has no TPM 2.0 to keep the key. In real machines the firmware may have it turned off; virtual ones get one from their hypervisor"
    );
    system::renew_data("encrypted")
}

/// Makes a new recovery key. `confirm` shows it, and says whether it was written down: until then an older one is good.
pub(super) fn new_recovery_key(confirm: impl FnOnce(&str, &str) -> Result<bool>) -> Result<bool> {
    let Some(device) = device() else { bail!("the disk of this machine is not encrypted") };
    let key = RecoveryKey::generate()?;
    if !confirm(key.text(), key.last_group())? {
        return Ok(false);
    }
    luks::replace_recovery_key(&device, &key)?;
    posthouse_datadir::write_file(&Path::new(STATE).join(WRITTEN_DOWN), b"", true)?;
    Ok(true)
}

/// For the initial file system: makes an encrypted partition that the TPM opens.
pub(super) fn encrypt(device: &str) -> Result<()> {
    prepare();
    luks::format(device)
}

fn prepare() {
    luks::load_drivers();
    if let Err(error) = tpm::forget_power_cuts() {
        eprintln!("the TPM goes on counting power cuts: {error:#}");
    }
}

/// For the initial file system: opens the partition, by the TPM or by whoever has the recovery key.
pub(super) fn unlock(device: &str) -> Result<()> {
    prepare();
    for _ in 0..TRIES {
        match luks::open_by_tpm(device) {
            Ok(()) => return Ok(()),
            Err(error) => eprintln!("the TPM does not give the key: {error:#}"),
        }
        std::thread::sleep(PAUSE);
    }
    let patience = update::on_trial().then_some(PATIENCE_ON_TRIAL);
    ask::until_open(ask::terminals(), patience, |key| {
        Ok(match luks::open(device, key)? {
            Ok(()) if update::on_trial() => "The disk is open.".to_owned(),
            Ok(()) => {
                "The disk is open. From now on the TPM of this machine has its key.".to_owned()
            }
            Err(error) => format!(
                "The disk is open. The TPM of this machine cannot keep its key, so every start will ask:\n{error:#}"
            ),
        })
    })
}
