//! Single-file backups: a whole domain in one encrypted file, from which a blank node can rebuild
//! the domain.
//!
//! A backup contains a copy of the directory database
//! ([`posthouse_directory::Directory::backup_to`]) and each mailbox as exported by its store. It
//! does not depend on nodes or Raft groups, and restoring it creates a new cluster (see decision
//! 18). A restore point can be read as the same sequence of records, so it is restored in the same
//! way.

pub(crate) mod make;
pub(crate) mod of_point;
mod reader;
pub(crate) mod record;
mod restore;
pub(crate) mod seal;
#[cfg(test)]
mod tests;

pub use make::{Pieces, make, make_of_point};
pub use record::{Contents, Start};
pub use restore::Restore;
pub use seal::passphrase_problem;
