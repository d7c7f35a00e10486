//! The operations of the help desk role. The role has no [`crate::Permission`] beyond those of an
//! ordinary user, so an operation is denied until it is listed here. No listed operation may return
//! the contents of a mailbox, or change who receives or reads mail.

use crate::Operation;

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
