//! The one command to a TPM 2.0 that no tool of the system has.

use std::{
    fs,
    io::{Read, Write},
    path::Path,
};

use anyhow::{Context, Result, ensure};

/// The TPM, by way of the kernel, which keeps its users apart.
const DEVICE: &str = "/dev/tpmrm0";
/// TPM2_DictionaryAttackLockReset (TPM 2.0 Part 3, 25.2) by the lockout hierarchy with its empty password.
const RESET: [u8; 27] = [
    0x80, 0x02, 0, 0, 0, 27, 0, 0, 0x01, 0x39, // with a session, length, command
    0x40, 0, 0, 0x0a, // TPM_RH_LOCKOUT
    0, 0, 0, 9, 0x40, 0, 0, 0x09, 0, 0, 0, 0,
    0, // TPM_RS_PW without nonce, attributes and password
];
/// Tag, length and code of an answer.
const HEADER: usize = 10;

/// Lets the TPM forget how often the power was cut. It counts that as guessed passwords, and after some (three, where it
/// is emulated) it gives nobody a key for a while. Here nothing has a password that could be guessed.
pub(super) fn forget_power_cuts() -> Result<()> {
    reset(Path::new(DEVICE))
}

fn reset(device: &Path) -> Result<()> {
    let mut chip = fs::OpenOptions::new().read(true).write(true).open(device)?;
    chip.write_all(&RESET)?;
    let mut answer = [0; 64];
    let length = chip.read(&mut answer)?;
    let code = answer.get(6..HEADER).filter(|_| length >= HEADER).context("no whole answer")?;
    ensure!(code == [0; 4], "it answers {code:02x?}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_length_in_the_command_is_its_own() {
        assert_eq!(usize::from(RESET[5]), RESET.len());
        // of the authorization behind the handle
        assert_eq!(usize::from(RESET[17]), RESET.len() - 18);
    }
}
