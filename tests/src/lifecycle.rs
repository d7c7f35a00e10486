//! The lifecycle test, which `docs/testing.md` describes.
//!
//! [`generate()`] derives a [`script`] from a seed. [`run()`] applies each step to a model and to an
//! [`Installation`], and then compares whom each address reaches and who can sign in.

mod edits;
mod generate;
mod model;
mod run;
pub mod script;

use anyhow::Result;
use serde_json::Value;

pub use self::{
    generate::{generate, missing_verbs},
    model::applicable,
    run::{Finding, run},
};
use crate::{lab::AdminOp, lifecycle::script::Forest};

/// A login name and a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    pub login: String,
    pub password: String,
}

impl Credentials {
    /// Returns the IMAP command that signs in, without a tag.
    pub fn imap_command(&self) -> String {
        format!("LOGIN \"{}\" \"{}\"", self.login.replace('\\', "\\\\"), self.password)
    }
}

/// The Message-IDs in an inbox, or the response that refused the sign-in.
pub type Inbox = Result<Vec<String>, String>;

/// A node whose primary domain is `example.test`, and two forests to which it is not yet connected.
pub trait Installation {
    /// Returns the fields of `POST /sources` that say how to reach a forest.
    fn connection(&self, forest: Forest) -> Value;

    /// Changes a forest in one transaction.
    fn edit(&self, forest: Forest, operations: &[AdminOp]) -> Result<()>;

    /// Returns the objectSid of a user.
    fn sid(&self, forest: Forest, login: &str) -> Result<Vec<u8>>;

    /// Calls the API as a full administrator. Returns the status and the body.
    fn request(&self, method: &str, path: &str, body: Option<&Value>) -> Result<(u16, String)>;

    /// Lets the background job apply the account rules. `is_done` tells whether it has done so.
    fn await_rules(&self, is_done: &dyn Fn() -> bool) -> Result<()>;

    /// Sends a message by SMTP from outside, and returns the final reply.
    fn deliver(&self, to: &str, message: &str) -> Result<String>;

    /// Signs in by IMAP with all credentials at once, because each refusal takes about a second.
    fn inboxes(&self, credentials: &[Credentials]) -> Result<Vec<Inbox>>;
}
