//! The errors of the mailbox service, which each protocol maps to its own responses.

use posthouse_store::{Refusal, StoreError};

#[derive(Debug)]
pub enum MailboxError {
    /// The store refused the request.
    Refused(Refusal),
    /// The store could not execute the request.
    Failed(StoreError),
    /// The response of the store does not match the request.
    UnexpectedResponse,
}
