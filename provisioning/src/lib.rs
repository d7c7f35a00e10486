//! Initial setup of a node: the answers, the preflight checks, and the steps that create a domain
//! from them.
//!
//! Three front ends fill in the same [`Answers`] and run the same steps: an answers file
//! ([`Answers::from_toml`]), the terminal ([`terminal`]) and the web UI ([`web`]). Setup is atomic,
//! because a single replicated command creates the domain. With an invitation code, the node joins
//! an existing cluster instead ([`join`]). With a backup, it becomes the first node of the restored
//! domain ([`posthouse_backup::file`]).
#![forbid(unsafe_code)]

mod answers;
mod apply;
mod check;
mod directory;
mod join;
mod machine_name;
mod password;
mod port;
pub mod terminal;
pub mod web;

pub use answers::{
    AliasAnswers, Answers, AnswersError, DirectoryAnswers, DirectoryJoinAnswers, DirectoryKind,
    GroupAnswers, Problem, Tls, UserAnswers,
};
pub use apply::{ApplyError, Generated, Opener, Outcome, apply, apply_telling, source_spec};
pub use check::{Check, CheckOutcome, Checker};
pub use directory::{Obstacle, look_at_directory};
pub use join::{JoinOutcome, Joiner, check_code, join};
pub use password::Password;
pub use port::PortProblem;
pub use posthouse_backup::Parts;
