//! Single-file backups: a whole domain in one encrypted file, from which a blank node can rebuild
//! the domain.
//!
//! A backup contains a copy of the directory database
//! ([`posthouse_directory::Directory::backup_to`]) and each mailbox as exported by its store. It
//! does not depend on nodes or Raft groups, and restoring it creates a new cluster (see decision
//! 18). A restore point can be read as the same sequence of records, so it is restored in the same
//! way.

mod early_bodies;
pub(crate) mod encryption;
pub(crate) mod point_reader;
mod reader;
pub(crate) mod record;
mod restore;
#[cfg(test)]
mod tests;
pub(crate) mod writer;

pub use encryption::passphrase_problem;
pub use record::{BackupHeader, BackupTotals};
pub use restore::FullRestore;
pub use writer::{ChunkSender, export_restore_point, write_backup};
