//! Encryption of the data partition. The machine's TPM 2.0 holds the key, so the machine boots
//! unattended. A recovery key on paper unlocks the partition if the TPM cannot.
//!
//! Encryption is enabled at the console or in the answers file, before the node is set up and while
//! no data is stored. The machine then reboots, and the initramfs recreates the partition. See
//! docs/decisions/0014-encrypted-disk.md.

mod luks;
mod prompt;
mod recovery_key;
mod tpm;

use std::{fs, path::Path, time::Duration};

use anyhow::{Result, bail, ensure};

use self::recovery_key::RecoveryKey;
use super::{RUNTIME_DIR, STATE_DIR, data_disk, system, update};

pub(super) use luks::{close_data_disk, format_data_disk, open_data_disk};

/// A file that exists once the administrator has confirmed writing down the recovery key.
const RECOVERY_KEY_MARKER: &str = "recovery-key";
/// A file that explains why the initramfs failed to encrypt the partition.
const ERROR_FILE: &str = "encryption-problem";
/// The TPM may be briefly busy, so unlocking is retried.
const TPM_ATTEMPTS: u32 = 3;
const TPM_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The timeout of the recovery key prompt during the trial boot of a new release. The prompt must
/// not block a rollback, because the new release may be the reason why the TPM cannot be used.
const TRIAL_PROMPT_TIMEOUT: Duration = Duration::from_secs(300);

/// Returns the device of the data partition if it is encrypted.
pub(super) fn device() -> Option<String> {
    system::boot_info("encrypted")
}

/// Returns whether the disk is encrypted and only this machine's TPM can unlock it.
pub(super) fn lacks_recovery_key() -> bool {
    device().is_some() && !Path::new(STATE_DIR).join(RECOVERY_KEY_MARKER).exists()
}

fn has_tpm() -> bool {
    fs::read_dir("/sys/class/tpmrm").is_ok_and(|mut all| all.next().is_some())
}

/// Returns whether this machine is an appliance whose disk is not encrypted, but could be. It needs
/// no privileges.
pub fn can_encrypt_disk() -> bool {
    let runtime = Path::new(RUNTIME_DIR);
    let is_appliance = fs::File::open(runtime.join("boot")).is_ok();
    is_appliance && device().is_none() && has_tpm() && !runtime.join(ERROR_FILE).exists()
}

/// Reboots the machine so that the data partition is recreated with encryption.
pub(super) fn enable(data: &Path) -> Result<()> {
    if let Ok(problem) = fs::read_to_string(Path::new(RUNTIME_DIR).join(ERROR_FILE)) {
        bail!("the disk cannot be encrypted: {}", problem.trim());
    }
    ensure!(
        has_tpm(),
        "the disk cannot be encrypted: this machine has no TPM 2.0 to store the key. On a \
         physical machine, check that the TPM is enabled in the firmware; on a virtual machine, \
         add one in the hypervisor"
    );
    data_disk::erase(data)?;
    system::recreate_data_partition("encrypted")
}

/// Creates a new recovery key. `confirm` displays it and returns whether it was written down. The
/// previous key stays valid until then.
pub(super) fn new_recovery_key(confirm: impl FnOnce(&str, &str) -> Result<bool>) -> Result<bool> {
    let Some(device) = device() else { bail!("the disk of this machine is not encrypted") };
    let key = RecoveryKey::generate()?;
    if !confirm(key.text(), key.last_group())? {
        return Ok(false);
    }
    luks::replace_recovery_key(&device, &key)?;
    posthouse_datadir::write_file(&Path::new(STATE_DIR).join(RECOVERY_KEY_MARKER), b"", true)?;
    Ok(true)
}

/// Creates an encrypted partition that the TPM unlocks. The initramfs calls this.
pub(super) fn encrypt(device: &str) -> Result<()> {
    prepare();
    luks::format(device)
}

fn prepare() {
    luks::load_drivers();
    if let Err(error) = tpm::reset_lockout_counter() {
        eprintln!("cannot reset the TPM lockout counter: {error:#}");
    }
}

/// Unlocks the partition with the TPM, or else prompts for the recovery key. The initramfs calls
/// this.
pub(super) fn unlock(device: &str) -> Result<()> {
    prepare();
    for _ in 0..TPM_ATTEMPTS {
        match luks::open_with_tpm(device) {
            Ok(()) => return Ok(()),
            Err(error) => eprintln!("the TPM did not release the key: {error:#}"),
        }
        std::thread::sleep(TPM_RETRY_DELAY);
    }
    let timeout = update::on_trial().then_some(TRIAL_PROMPT_TIMEOUT);
    prompt::until_unlocked(prompt::terminals(), timeout, |key| {
        Ok(match luks::open(device, key)? {
            Ok(()) if update::on_trial() => "The disk is unlocked.".to_owned(),
            Ok(()) => {
                "The disk is unlocked. Its key is now stored in the TPM of this machine.".to_owned()
            }
            Err(error) => format!(
                "The disk is unlocked. The TPM of this machine cannot store its key, so the\n\
                 recovery key is required at every boot:\n\
                 {error:#}"
            ),
        })
    })
}
