//! Console dialogues for disk encryption and the recovery key, which is shown once to be written
//! down.

use std::path::Path;

use anyhow::{Result, ensure};

use super::terminal;
use crate::{encryption, node_config};

const UNENCRYPTED_TEXT: &str = "\
The disk of this machine is not encrypted. It can be, before the node is set up.

The TPM of this machine keeps the key, so that it starts without anybody. Taken
out of the machine, the disk is worth nothing without the recovery key, which you
write down.

The machine starts again and makes the disk anew: network, keyboard and time are
asked again.
";
const RECOVERY_KEY_TEXT: &str = "\
The recovery key opens the disk when the TPM does not: in another machine, with
another mainboard, after the TPM was cleared. Write it down, and keep it away from
this machine. It is shown only now; one that was made before is worth nothing
afterwards.
";

/// Encrypts the disk of a node that is not set up. If the disk is already encrypted, creates a new
/// recovery key.
pub(super) fn configure(data: &Path) -> Result<()> {
    if encryption::device().is_some() {
        println!("The disk of this machine is encrypted.\n");
        return create_recovery_key();
    }
    println!("{UNENCRYPTED_TEXT}");
    if !terminal::confirm("Encrypt the disk", false)? {
        println!("\nNothing was changed.");
        return Ok(());
    }
    // The node may have been set up in the web UI while the prompt was waiting.
    let is_unconfigured = node_config(data).is_ok_and(|config| config.host.is_empty());
    ensure!(is_unconfigured, "this node has been set up: its disk cannot be encrypted any more");
    encryption::enable()?;
    println!("\nThe disk is encrypted at the next start, which is now.");
    Ok(())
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
            (!validate).then_some("the end of the key above")
        };
        let question = "Its last four letters, when it is written down (empty: not now)";
        Ok(!terminal::ask(question, "", validate)?.is_empty())
    })?;
    terminal::clear();
    let message =
        if confirmed { "The recovery key is good from now on." } else { "Nothing was changed." };
    println!("{message}");
    Ok(())
}
