//! Keeps the sign-outs that could not be replicated across a restart. The file is allocated in
//! advance and overwritten in place, so that it can be written while the disk is full.

use std::{fs::File, io, os::unix::fs::FileExt, path::Path};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::AccountId;
use uuid::Uuid;

use super::local::TokenHash;

const FILE: &str = "sign-outs";
/// The number of records. Beyond it, the one that expires first is replaced.
const SLOTS: usize = 4_096;
/// A record is the token's hash, the account id and the expiry time. An unused one is all zeros.
const RECORD_LEN: usize = 32 + 16 + 8;

/// A session that has been ended on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SignOut {
    pub(super) key: TokenHash,
    pub(super) account: AccountId,
    pub(super) expires: Timestamp,
}

impl SignOut {
    fn decode(record: &[u8; RECORD_LEN]) -> Option<Self> {
        let (key, rest) = record.split_first_chunk()?;
        let (account, expires) = rest.split_first_chunk()?;
        Some(Self {
            key: *key,
            account: AccountId(Uuid::from_bytes(*account)),
            expires: Timestamp(u64::from_be_bytes(expires.try_into().ok()?)),
        })
    }

    fn encode(&self) -> Vec<u8> {
        [&self.key[..], self.account.0.as_bytes(), &self.expires.0.to_be_bytes()].concat()
    }
}

pub(super) struct SignOutJournal(Mutex<File>);

impl SignOutJournal {
    /// Opens or allocates the file, and returns its records, including the expired ones.
    pub(super) fn open(folder: &Path) -> io::Result<(Self, Vec<SignOut>)> {
        let path = folder.join(FILE);
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let length = file.metadata()?.len();
        let lacking = (SLOTS * RECORD_LEN).saturating_sub(length as usize);
        file.write_all_at(&vec![0; lacking], length)?;
        let records = read_records(&file)?;
        Ok((Self(Mutex::new(file)), records))
    }

    /// Stores a record durably. This call blocks.
    pub(super) fn add(&self, sign_out: &SignOut) -> io::Result<()> {
        let file = self.0.lock();
        let records = read_records(&file)?.into_iter().enumerate();
        let slot = records.min_by_key(|(_, record)| record.expires).map_or(0, |(slot, _)| slot);
        file.write_all_at(&sign_out.encode(), (slot * RECORD_LEN) as u64)?;
        file.sync_data()
    }
}

fn read_records(file: &File) -> io::Result<Vec<SignOut>> {
    let mut bytes = vec![0; SLOTS * RECORD_LEN];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes.as_chunks().0.iter().filter_map(SignOut::decode).collect())
}
