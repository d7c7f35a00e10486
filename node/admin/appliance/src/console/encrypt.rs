//! Console dialogues for disk encryption and the recovery key, which is shown once to be written
//! down.

use std::path::Path;

use anyhow::{Result, ensure};

use super::terminal;
use crate::{encryption, node_config};

const PLAIN: &str = "\
The disk of this machine is not encrypted. It can be, before the node is set up.

The TPM of this machine keeps the key, so that it starts without anybody. Taken
out of the machine, the disk is worth nothing without the recovery key, which you
write down.

The machine starts again and makes the disk anew: network, keyboard and time are
asked again.
";
const RECOVERY: &str = "\
The recovery key opens the disk when the TPM does not: in another machine, with
another mainboard, after the TPM was cleared. Write it down, and keep it away from
this machine. It is shown only now; one that was made before is worth nothing
afterwards.
";

/// Encrypts the disk of a node that is not set up. If the disk is already encrypted, creates a new
/// recovery key.
pub(super) fn choose(data: &Path) -> Result<()> {
    if encryption::device().is_some() {
        println!("The disk of this machine is encrypted.\n");
        return recovery_key();
    }
    println!("{PLAIN}");
    if !terminal::yes("Encrypt the disk", false)? {
        println!("\nNothing was changed.");
        return Ok(());
    }
    // The node may have been set up in the web UI while the prompt was waiting.
    let unset = node_config(data).is_ok_and(|config| config.host.is_empty());
    ensure!(unset, "this node has been set up: its disk cannot be encrypted any more");
    encryption::begin()?;
    println!("\nThe disk is encrypted at the next start, which is now.");
    Ok(())
}

/// Offers to create a recovery key if the encrypted disk has none. One should exist before any data
/// is stored.
pub(super) fn recovery_key_if_missing() -> Result<()> {
    match encryption::lacks_recovery_key() {
        true => recovery_key().map(|()| println!()),
        false => Ok(()),
    }
}

fn recovery_key() -> Result<()> {
    let written = encryption::new_recovery_key(|key, end| {
        println!("{RECOVERY}\n    {key}\n");
        let good = |answer: &str| {
            let good = answer.is_empty() || answer.eq_ignore_ascii_case(end);
            (!good).then_some("the end of the key above")
        };
        let question = "Its last four letters, when it is written down (empty: not now)";
        Ok(!terminal::ask(question, "", good)?.is_empty())
    })?;
    terminal::clear();
    let told =
        if written { "The recovery key is good from now on." } else { "Nothing was changed." };
    println!("{told}");
    Ok(())
}
