//! A random secret for each file system directory, from which the tags of the directory's files are
//! derived. Someone who controls only the data stored in those files cannot forge a tag.

use std::{io, path::Path};

use ring::hmac;

use crate::{Environment, env::OpenMode};

const FILE_NAME: &str = "secret";
/// The length of the secret in bytes. Its CRC-32 follows it in the file.
const SECRET_LEN: usize = 32;

/// The secret of a directory.
pub struct DirSecret(hmac::Key);

impl DirSecret {
    /// Reads the secret of `dir`, or durably creates a new one if it is missing or corrupt. If
    /// `used` is set, existing files depend on the secret, so a missing or corrupt secret is
    /// unrecoverable and the call fails with [`io::ErrorKind::InvalidData`]. This function blocks.
    pub fn open(env: &Environment, dir: &Path, used: bool) -> io::Result<Self> {
        let path = dir.join(FILE_NAME);
        let mut bytes = [0; SECRET_LEN + 4];
        let read = match env.disk.open(&path, OpenMode::Read) {
            Ok(file) => file.read_at(&mut bytes, 0)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
        let (secret, sum) = bytes.split_at_mut(SECRET_LEN);
        if read < SECRET_LEN + 4 || *sum != crc32fast::hash(secret).to_le_bytes() {
            if used {
                let what = format!("{} is missing or damaged", path.display());
                return Err(io::Error::new(io::ErrorKind::InvalidData, what));
            }
            env.random.fill(secret);
            sum.copy_from_slice(&crc32fast::hash(secret).to_le_bytes());
            let file = env.disk.open(&path, OpenMode::Create)?;
            file.write_at(&bytes, 0)?;
            file.sync_data()?;
            env.disk.sync_dir(dir)?;
        }
        let key = bytes.get(..SECRET_LEN).unwrap_or_default();
        Ok(Self(hmac::Key::new(hmac::HMAC_SHA256, key)))
    }

    /// Returns the tag of the file with this number.
    pub fn tag(&self, number: u64) -> [u8; 8] {
        let tag = hmac::sign(&self.0, &number.to_le_bytes());
        std::array::from_fn(|at| tag.as_ref().get(at).copied().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::{CrashKind, SimClock, SimDisk, environment};

    #[test]
    fn secret_is_stable_and_never_regenerated_after_use() {
        let dir = Path::new("/folder");
        let disk = SimDisk::new(1);
        let open = |disk: &SimDisk, used| {
            let env = environment(disk.operations(), disk, &SimClock::default());
            env.disk.create_dir_all(dir).unwrap();
            DirSecret::open(&env, dir, used)
        };
        assert_eq!(open(&disk, true).err().map(|e| e.kind()), Some(io::ErrorKind::InvalidData));
        let mark = open(&disk, false).unwrap().tag(7);
        let disk = disk.crash(CrashKind::Power);
        let again = open(&disk, true).unwrap();
        assert_eq!(again.tag(7), mark);
        assert_ne!(again.tag(8), mark);
        disk.flip_bits(&dir.join(FILE_NAME), 3, 1);
        assert!(open(&disk, true).is_err());
        assert_ne!(open(&disk, false).unwrap().tag(7), mark);
    }
}
