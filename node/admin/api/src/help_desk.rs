//! The operations of the help desk role. The role has no [`crate::Permission`] beyond those of an
//! ordinary user, so an operation is denied until it is listed here. No listed operation may return
//! the contents of a mailbox, or change who receives or reads mail, and their responses pass
//! through [`redact`] if they hold notes about people.

use posthouse_api_types::{DomainView, FailureView, UserView};
use posthouse_auth::AuthError;
use posthouse_directory::{Rights, SourceState};

use crate::{Caller, Operation};

const OPERATIONS: &[(&str, &str)] = &[
    ("GET", "/users"),
    ("GET", "/users/{id}"),
    ("GET", "/accounts/{id}/permissions"),
    ("GET", "/users/{id}/applied-rules"),
    ("GET", "/users/{id}/devices"),
    ("GET", "/users/{id}/memberships"),
    // The account service rejects these two if the user is an administrator.
    ("GET", "/users/{id}/recoverable-items/summary"),
    ("GET", "/users/{id}/rules/summary"),
    ("GET", "/domains"),
    ("GET", "/sites"),
    // The account service rejects these four if the user is an administrator.
    ("PUT", "/users/{id}/password"),
    ("PUT", "/users/{id}/must-change-password"),
    ("POST", "/users/{id}/unlock"),
    ("POST", "/users/{id}/sign-out"),
    ("GET", "/failures"),
    ("GET", "/messages"),
    ("GET", "/queue"),
    ("GET", "/queue/search"),
    ("GET", "/queue/scheduled"),
    ("GET", "/queue/sending"),
    ("GET", "/api-tokens"),
    ("POST", "/api-tokens"),
    ("DELETE", "/api-tokens/{id}"),
];

pub(crate) fn allows(operation: &Operation) -> bool {
    OPERATIONS.contains(&(operation.method, operation.path))
}

/// A view with notes of administrators, or with personnel or legal matters.
pub(crate) trait Confidential {
    /// Removes what the help desk must not see.
    fn conceal(&mut self);
}

/// Returns the view as the caller may see it.
pub(crate) fn redact<T: Confidential>(caller: &Caller, mut view: T) -> T {
    if caller.rights == Rights::HelpDesk {
        view.conceal();
    }
    view
}

/// Returns whether the server has worded this reason for disabling an account.
fn is_standard_reason(reason: &str) -> bool {
    SourceState::from_reason(reason).is_some()
}

impl Confidential for UserView {
    fn conceal(&mut self) {
        if !is_standard_reason(&self.account.disabled_because) {
            self.account.disabled_because.clear();
        }
        self.account.description.clear();
        self.on_hold = None;
        self.successor = None;
    }
}

impl Confidential for DomainView {
    fn conceal(&mut self) {
        self.description.clear();
    }
}

impl Confidential for FailureView {
    // Other nodes send their failures as text, in which another error may quote this one.
    fn conceal(&mut self) {
        let lead = AuthError::Disabled(String::new()).to_string();
        for text in self.findings.iter_mut().chain([&mut self.reason]) {
            if let Some((before, reason)) = text.split_once(&lead)
                && !is_standard_reason(reason)
            {
                *text = format!("{before}{}", lead.trim_end_matches([':', ' ']));
            }
        }
    }
}
