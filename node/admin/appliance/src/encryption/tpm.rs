//! Sends the one TPM 2.0 command that no tool in the image provides.

use std::{
    fs,
    io::{Read, Write},
    path::Path,
};

use anyhow::{Context, Result, ensure};

/// The kernel's TPM resource manager, which isolates its clients from each other.
const DEVICE: &str = "/dev/tpmrm0";
/// TPM2_DictionaryAttackLockReset (TPM 2.0 Part 3, 25.2), authorised by the lockout hierarchy with
/// its empty password.
const RESET: [u8; 27] = [
    0x80, 0x02, 0, 0, 0, 27, 0, 0, 0x01, 0x39, // TPM_ST_SESSIONS, length and command code
    0x40, 0, 0, 0x0a, // TPM_RH_LOCKOUT
    0, 0, 0, 9, 0x40, 0, 0, 0x09, 0, 0, 0, 0,
    0, // TPM_RS_PW without nonce, attributes and password
];
/// The size of a response's tag, length and response code.
const HEADER: usize = 10;

/// Resets the dictionary attack counter. The TPM counts each power failure as a failed
/// authorisation, and after a few (three for an emulated TPM) it refuses to release keys for a
/// while. The appliance uses no TPM password that could be guessed.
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
        // This is the length of the authorisation area that follows the handle.
        assert_eq!(usize::from(RESET[17]), RESET.len() - 18);
    }
}
