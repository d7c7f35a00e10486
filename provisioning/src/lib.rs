//! Initial setup of a node: the answers, the preflight checks, and the steps that create a domain
//! from them.
//!
//! Three front ends fill in the same [`Answers`] and run the same steps: an answers file
//! ([`Answers::from_toml`]), the terminal ([`terminal`]) and the web UI ([`web`]). Setup is atomic,
//! because a single replicated command creates the domain. With an invite code, the node joins
//! an existing cluster instead ([`join`]). With a backup, it becomes the first node of the restored
//! domain ([`posthouse_backup::file`]).
#![forbid(unsafe_code)]

mod answers;
mod apply;
mod check;
pub mod config_file;
mod directory;
mod hostname;
mod join;
mod password;
mod pending;
pub mod terminal;
pub mod web;

pub use answers::{
    AliasAnswers, Answers, AnswersError, ConfigurationAnswers, ConfigurationCheck,
    DirectoryAnswers, DirectoryJoinAnswers, DirectoryKind, DirectoryTls, GroupAnswers,
    IncludedFiles, InvalidAnswer, UserAnswers, error_location, parse_invite_code,
};
pub use apply::{
    ApplyError, GeneratedPassword, NodeOpener, SetupOutcome, apply, apply_with_progress,
    source_spec,
};
pub use check::{CheckOutcome, PreflightCheck, PreflightChecker};
pub use directory::{DirectoryJoinError, DirectoryPreview, preview_directory};
pub use join::{ClusterJoiner, JoinOutcome, join};
pub use password::Password;
pub use pending::PendingConfiguration;
pub use posthouse_jobs::NodeState;
