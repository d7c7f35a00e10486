//! Console dialogues for disk encryption and the recovery key, which is shown once to be written
//! down.

use std::path::Path;

use anyhow::{Result, ensure};

use super::terminal;
use crate::{encryption, node_config};

const UNENCRYPTED_TEXT: &str = "\
The disk of this machine is not encrypted. You can encrypt it only before the
node is set up.

The key is stored in the TPM of this machine, so the machine boots unattended.
Outside this machine, the disk can be read only with the recovery key, which you
must write down.

The machine restarts and reformats the data partition. You must then enter the
network, keyboard and time settings again, and choose any data disk again.
";
const RECOVERY_KEY_TEXT: &str = "\
The recovery key unlocks the disk when the TPM cannot: in another machine, after
a mainboard replacement, or after the TPM was cleared. Write it down and store
it away from this machine. It is shown only once, and it replaces any earlier
recovery key.
";

/// Encrypts the disk of a node that is not set up. If the disk is already encrypted, creates a new
/// recovery key.
pub(super) fn configure(data: &Path) -> Result<()> {
    if encryption::device().is_some() {
        println!("The disk of this machine is encrypted.\n");
        return create_recovery_key();
    }
    if !offer(data)? {
        println!("\nNothing was changed.");
    }
    Ok(())
}

/// Asks whether to encrypt the disk, and returns true if the machine is restarting to do so. There
/// is no default, because the choice cannot be changed later.
pub(super) fn offer(data: &Path) -> Result<bool> {
    println!("{UNENCRYPTED_TEXT}");
    if !terminal::decide("Encrypt the disk (yes or no)", "")? {
        return Ok(false);
    }
    // The node may have been set up in the web UI while the prompt was waiting.
    let is_unconfigured = node_config(data).is_ok_and(|config| config.host.is_empty());
    ensure!(is_unconfigured, "the disk cannot be encrypted after the node has been set up");
    encryption::enable(data)?;
    println!("\nRestarting now to encrypt the disk.");
    Ok(true)
}

/// Offers to create a recovery key if the encrypted disk has none. One should exist before any data
/// is stored.
pub(super) fn ensure_recovery_key() -> Result<()> {
    match encryption::lacks_recovery_key() {
        true => create_recovery_key().map(|()| println!()),
        false => Ok(()),
    }
}

fn create_recovery_key() -> Result<()> {
    let confirmed = encryption::new_recovery_key(|key, end| {
        println!("{RECOVERY_KEY_TEXT}\n    {key}\n");
        let validate = |answer: &str| {
            let validate = answer.is_empty() || answer.eq_ignore_ascii_case(end);
            (!validate).then_some("the last four letters of the key above")
        };
        let question = "Write down the key, then enter its last four letters (empty: skip)";
        Ok(!terminal::ask(question, "", validate)?.is_empty())
    })?;
    terminal::clear();
    let message =
        if confirmed { "The new recovery key is now active." } else { "Nothing was changed." };
    println!("{message}");
    Ok(())
}
