//! How a node comes to life: answers, checks, and the steps that make a domain out of them.
//!
//! Three doors fill the same [`Answers`] and run the same steps: an answers file
//! ([`Answers::from_toml`]), the terminal ([`terminal`]), and web pages ([`web`]). Either everything is
//! set up or nothing: the domain appears by one agreed command. With a code they make the node one of a cluster
//! instead ([`join`]), and with a backup the first one of the domain that was lost ([`posthouse_backup::file`]).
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
