//! Everything of a domain in one encrypted file, from which a blank node makes the domain anew.
//!
//! A backup holds the directory as a file ([`posthouse_directory::Directory::copy_to`]) and each mailbox as its store shows it, wherever
//! that is. It knows nothing of nodes and groups: whoever restores it begins a new cluster. See decision 18 for why.
//! A restore point can be read as the same records, and so comes back the same way.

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
