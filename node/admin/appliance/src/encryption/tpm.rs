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
const LOCKOUT_RESET_COMMAND: [u8; 27] = [
    0x80, 0x02, 0, 0, 0, 27, 0, 0, 0x01, 0x39, // TPM_ST_SESSIONS, length and command code
    0x40, 0, 0, 0x0a, // TPM_RH_LOCKOUT
    0, 0, 0, 9, 0x40, 0, 0, 0x09, 0, 0, 0, 0,
    0, // TPM_RS_PW without nonce, attributes and password
];
/// The size of a response's tag, length and response code.
const RESPONSE_HEADER_LEN: usize = 10;

/// Resets the dictionary attack counter. The TPM counts each power failure as a failed
/// authorisation, and after a few (three for an emulated TPM) it refuses to release keys for a
/// while. The appliance uses no TPM password that could be guessed.
pub(super) fn reset_lockout_counter() -> Result<()> {
    reset(Path::new(DEVICE))
}

fn reset(device: &Path) -> Result<()> {
    let mut chip = fs::OpenOptions::new().read(true).write(true).open(device)?;
    chip.write_all(&LOCKOUT_RESET_COMMAND)?;
    let mut response = [0; 64];
    let length = chip.read(&mut response)?;
    let code = response
        .get(6..RESPONSE_HEADER_LEN)
        .filter(|_| length >= RESPONSE_HEADER_LEN)
        .context("incomplete response from the TPM")?;
    ensure!(code == [0; 4], "the TPM returned response code {code:02x?}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_length_fields_are_correct() {
        assert_eq!(usize::from(LOCKOUT_RESET_COMMAND[5]), LOCKOUT_RESET_COMMAND.len());
        // This is the length of the authorisation area that follows the handle.
        assert_eq!(usize::from(LOCKOUT_RESET_COMMAND[17]), LOCKOUT_RESET_COMMAND.len() - 18);
    }
}
