//! API errors as problem documents (RFC 9457), and the request extractors that produce them.

use axum::{
    Json,
    body::to_bytes,
    extract::{
        FromRequest, Request,
        rejection::{BytesRejection, JsonRejection, PathRejection, QueryRejection},
    },
    http::{HeaderValue, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use posthouse_accounts::{AccountError, Conflict};
use posthouse_api_types::{API_PREFIX, AddressOwnerView, InvalidField, MAX_BODY};
use posthouse_directory::{ChangeError, ChangeRefusedError, UnreadableDocument};
use posthouse_mailbox::{AccessError, MailboxError};
use posthouse_store::{CallError, Refusal, StoreError};
use serde::Serialize;
use utoipa::ToSchema;

pub(crate) use crate::path_params::PathParams;

/// An error response that says what failed and what to do. It never contains a secret.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Problem {
    /// HTTP status.
    pub status: u16,
    /// A stable, machine-readable error code.
    pub code: String,
    /// A description of the error.
    pub message: String,
    /// The suggested remedy; may be empty.
    pub remedy: String,
    /// The request field that caused the error, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// For the code `address_taken`, the accounts that have the addresses. If there are some and
    /// none has an `obstacle`, the request can be repeated with `take_over`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<AddressOwnerView>>)]
    pub owners: Option<Box<[AddressOwnerView]>>,
}

impl Problem {
    pub(crate) const NAME_TAKEN_REMEDY: &str =
        "Change the existing one, remove it first, or choose another name.";

    /// Creates a problem without a remedy.
    pub fn new(status: StatusCode, code: &str, message: impl Into<String>) -> Self {
        Self {
            status: status.as_u16(),
            code: code.to_owned(),
            message: message.into(),
            remedy: String::new(),
            field: None,
            owners: None,
        }
    }

    /// Sets the remedy.
    pub fn remedy(mut self, remedy: impl Into<String>) -> Self {
        self.remedy = remedy.into();
        self
    }

    /// Sets the request field that caused the error.
    pub fn field(mut self, field: &str) -> Self {
        self.field = Some(field.to_owned());
        self
    }

    /// Creates the error for a request body of more than `limit` bytes.
    pub(crate) fn too_large(limit: usize) -> Self {
        let remedy =
            format!("The limit is {} MiB. Split the data into several requests.", limit >> 20);
        Self::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", "the request is too large")
            .remedy(remedy)
    }

    /// Creates the error for an object that does not exist or is not visible to the caller.
    pub fn not_found(what: &str) -> Self {
        Self::new(StatusCode::NOT_FOUND, "not_found", format!("there is no such {what}"))
            .remedy("Reload the list: the item may have been deleted in the meantime.")
    }

    /// Creates the error for an invalid field value.
    pub fn invalid(field: &str, message: impl Into<String>) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", message).field(field)
    }

    pub(crate) fn unauthenticated() -> Self {
        Self::new(StatusCode::UNAUTHORIZED, "not_signed_on", "you are not signed in")
            .remedy("Sign in and try again.")
    }

    pub(crate) fn forbidden(message: &str) -> Self {
        Self::new(StatusCode::FORBIDDEN, "forbidden", message)
            .remedy("Ask a full administrator to do this or to grant you the permission.")
    }

    pub(crate) fn internal(cause: &str) -> Self {
        tracing::error!(target: "error", cause, "API request failed");
        Self::new(
            StatusCode::INTERNAL_SERVER_ERROR,
            "internal",
            "an internal server error occurred",
        )
        .remedy("See the node's error log for details.")
    }
}

/// Marks an error response to a request that may have taken effect nevertheless.
#[derive(Clone, Copy)]
pub(crate) struct UnknownOutcome;

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = (status, Json(&self)).into_response();
        let kind = HeaderValue::from_static("application/problem+json");
        response.headers_mut().insert(header::CONTENT_TYPE, kind);
        if matches!(self.code.as_str(), "unavailable" | "storage" | "internal") {
            response.extensions_mut().insert(UnknownOutcome);
        }
        response
    }
}

impl From<InvalidField> for Problem {
    fn from(error: InvalidField) -> Self {
        Self::invalid(&error.field, error.message).remedy(error.remedy)
    }
}

impl From<AccountError> for Problem {
    fn from(error: AccountError) -> Self {
        match error {
            AccountError::NotFound { what, field } => {
                Self { field: field.map(str::to_owned), ..Self::not_found(&what) }
            }
            AccountError::Forbidden(message) => Self::forbidden(&message),
            AccountError::Conflict { kind, message, remedy } => {
                let conflict = |code| Self::new(StatusCode::CONFLICT, code, message).remedy(remedy);
                match kind {
                    Conflict::Mapped => conflict("mapped"),
                    Conflict::BeingRemoved => conflict("being_removed"),
                    Conflict::TransferTarget => conflict("is_successor"),
                    Conflict::OverQuota => conflict("over_quota").field("mail_to"),
                    Conflict::HasAccessRule => conflict("has_access_rule"),
                    Conflict::DomainNameInUse => conflict("domain_name_in_use"),
                }
            }
            AccountError::AddressTaken { field, message, remedy, owners } => {
                let problem = Self::new(StatusCode::CONFLICT, "address_taken", message);
                Self { owners: Some(owners.into()), ..problem.remedy(remedy).field(field) }
            }
            AccountError::Invalid(error) => error.into(),
            AccountError::Unreadable(error) => error.into(),
            AccountError::Directory(error) => error.into(),
            AccountError::Store(error) => error.into(),
            AccountError::Retention(error) => error.into(),
        }
    }
}

impl From<ChangeError> for Problem {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::Refused(refusal) => refusal.into(),
            ChangeError::Unavailable(text) => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
                    .remedy("Check whether the change was applied, and try again if it was not.")
            }
            ChangeError::Storage(text) => storage_error(&text),
            ChangeError::DiskFull => storage_error("the disk is full"),
            read_only @ ChangeError::NoQuorum(_) => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "read_only",
                read_only.to_string(),
            )
            .remedy("Wait until the other nodes are reachable, or make the change on one of them."),
        }
    }
}

impl From<UnreadableDocument> for Problem {
    fn from(error: UnreadableDocument) -> Self {
        Self::new(StatusCode::CONFLICT, "unreadable_document", error.to_string())
            .remedy(UnreadableDocument::REMEDY)
    }
}

impl From<ChangeRefusedError> for Problem {
    fn from(refusal: ChangeRefusedError) -> Self {
        let message = refusal.to_string();
        let conflict = |code| Self::new(StatusCode::CONFLICT, code, message.clone());
        match refusal {
            ChangeRefusedError::AddressTaken { .. } => conflict("address_taken").remedy(
                "Choose another name or address, or remove it from its current owner first.",
            ),
            ChangeRefusedError::DomainTaken(_) => conflict("domain_taken").field("name"),
            ChangeRefusedError::BadName(_) => {
                Self::new(StatusCode::UNPROCESSABLE_ENTITY, "bad_name", message)
                    .remedy(
                        "Use letters, digits, dots, hyphens and underscores. Aliases and \
                         additional addresses can have international letters, but login names \
                         only a to z.",
                    )
                    .field("name")
            }
            ChangeRefusedError::NotFound(what) => Self::not_found(&what),
            ChangeRefusedError::DomainInUse(_) => conflict("domain_in_use")
                .remedy("Delete its users, groups, aliases and contacts first."),
            ChangeRefusedError::LastAdministrator => conflict("last_administrator")
                .remedy("Make another user a full administrator first."),
            ChangeRefusedError::PrimaryDomain => conflict("primary_domain"),
            ChangeRefusedError::Exists => conflict("exists"),
            ChangeRefusedError::NameTaken { .. } => {
                conflict("name_taken").remedy(Self::NAME_TAKEN_REMEDY).field("name")
            }
            ChangeRefusedError::NoEffect => Self::internal(&message),
            ChangeRefusedError::Invalid(_) => {
                Self::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", message)
            }
            ChangeRefusedError::InviteUnknown => conflict("invite_unknown"),
            ChangeRefusedError::InviteUsed(_) => conflict("invite_used"),
            ChangeRefusedError::InviteExpired => conflict("invite_expired"),
            ChangeRefusedError::InviteRevoked => conflict("invite_revoked"),
            ChangeRefusedError::InviteHost(_) => conflict("invite_host"),
            ChangeRefusedError::HostTaken { .. } => conflict("host_taken"),
            ChangeRefusedError::KeyTaken(_) => conflict("key_taken"),
            ChangeRefusedError::NodeRemoved(_) => conflict("node_removed"),
            ChangeRefusedError::WouldLoseMailboxes(_) => {
                conflict("would_lose").remedy("Move the mailboxes or add a replica first.")
            }
            ChangeRefusedError::LastNode => conflict("last_node"),
            ChangeRefusedError::LevelTooLow { .. } => conflict("level_too_low"),
            ChangeRefusedError::BadLevel { .. } => conflict("bad_level"),
            ChangeRefusedError::StoreInUse(_) => conflict("store_in_use"),
            ChangeRefusedError::MoveInProgress(_) => conflict("move_open"),
            ChangeRefusedError::InvalidMoveTransition { .. } => conflict("move_step"),
            ChangeRefusedError::ConcurrentModification => {
                conflict("changed_meanwhile").remedy("Reload the item and repeat your change.")
            }
        }
    }
}

impl From<MailboxError> for Problem {
    fn from(error: MailboxError) -> Self {
        match error {
            MailboxError::Refused(refusal) => refusal.into(),
            MailboxError::Failed(error) => error.into(),
            MailboxError::Directory(error) => error.into(),
            MailboxError::Denied | MailboxError::Protected => {
                Self::new(StatusCode::FORBIDDEN, "forbidden", error.to_string())
            }
            MailboxError::InvalidParent | MailboxError::TooManyShares => {
                Self::new(StatusCode::UNPROCESSABLE_ENTITY, "refused", error.to_string())
            }
        }
    }
}

impl From<AccessError> for Problem {
    fn from(error: AccessError) -> Self {
        let remedy = match error {
            AccessError::NotDelegate => return Self::not_found("delegate or member"),
            AccessError::Owner => "",
            AccessError::NotAnAccount | AccessError::SharedMailbox => {
                "Specify individual users or groups."
            }
            AccessError::TooManyShares => "Share it with a group instead of individual users.",
            AccessError::WholeMailbox => {
                "Grant at least that access to each folder, or reduce that share first."
            }
            AccessError::TooManyDelegates => "Add a group instead of individual users.",
        };
        Self::invalid("who", error.to_string()).remedy(remedy)
    }
}

impl From<CallError> for Problem {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Refused(refusal) => refusal.into(),
            CallError::Failed(error) => error.into(),
        }
    }
}

impl From<StoreError> for Problem {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Unavailable(text) | StoreError::Unreachable(text) => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
                    .remedy("Try again in a moment.")
            }
            StoreError::Storage(text) => storage_error(&text),
            StoreError::Damaged(text) => Self::internal(&text),
        }
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let status = match refusal {
            Refusal::NoSuchMailbox(_) | Refusal::NoSuchFolder | Refusal::NotFound => {
                StatusCode::NOT_FOUND
            }
            Refusal::FolderExists
            | Refusal::FolderInUse
            | Refusal::OverQuota(_)
            | Refusal::DocumentsFull(_) => StatusCode::CONFLICT,
            Refusal::BadName | Refusal::Limit(_) => StatusCode::UNPROCESSABLE_ENTITY,
            Refusal::Moving(_) | Refusal::Moved { .. } => StatusCode::SERVICE_UNAVAILABLE,
            Refusal::OutOfSequence(_)
            | Refusal::MoveFinished
            | Refusal::PreconditionFailed
            | Refusal::UidConflict(_)
            | Refusal::StateTooOld => StatusCode::CONFLICT,
        };
        Self::new(status, "refused", refusal.to_string())
    }
}

/// Converts API error responses in any other format to a [`Problem`]. These come from requests that
/// are rejected before they reach a handler.
pub(crate) async fn wrap_errors(request: Request, next: Next) -> Response {
    const PROBLEM_MEDIA_TYPE: &[u8] = b"application/problem+json";
    let is_api = request.uri().path().starts_with(API_PREFIX);
    let response = next.run(request).await;
    let (status, kind) = (response.status(), response.headers().get(header::CONTENT_TYPE));
    let is_error = status.is_client_error() || status.is_server_error();
    if !is_api
        || !is_error
        || kind.is_some_and(|kind| kind.as_bytes().starts_with(PROBLEM_MEDIA_TYPE))
    {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    let text = to_bytes(body, 4096).await.unwrap_or_default();
    let text = String::from_utf8_lossy(&text).trim().to_owned();
    let (code, default_message) = match status {
        StatusCode::METHOD_NOT_ALLOWED => ("no_such_operation", "there is no such operation"),
        StatusCode::REQUEST_TIMEOUT => ("too_slow", "the request was not received in time"),
        _ if status.is_server_error() => ("unavailable", "the request timed out"),
        _ => ("bad_request", "the request is malformed"),
    };
    let message = if text.is_empty() { default_message.to_owned() } else { text };
    let problem = match status {
        StatusCode::PAYLOAD_TOO_LARGE => Problem::too_large(MAX_BODY),
        _ => Problem::new(status, code, message),
    };
    let mut response = problem.into_response();
    parts.headers.remove(header::CONTENT_TYPE);
    parts.headers.remove(header::CONTENT_LENGTH);
    response.headers_mut().extend(parts.headers);
    response
}

fn storage_error(text: &str) -> Problem {
    tracing::error!(target: "error", cause = ?text, "storage error");
    Problem::new(StatusCode::INSUFFICIENT_STORAGE, "storage", "the node's disk failed or is full")
        .remedy("Free up space or replace the disk. See the node's error log for details.")
}

impl From<BytesRejection> for Problem {
    fn from(rejection: BytesRejection) -> Self {
        JsonRejection::from(rejection).into()
    }
}

impl From<JsonRejection> for Problem {
    fn from(rejection: JsonRejection) -> Self {
        if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE {
            return Self::too_large(MAX_BODY);
        }
        match &rejection {
            JsonRejection::JsonDataError(_) => unsuitable_json(&rejection.body_text()),
            _ => Self::new(rejection.status(), "bad_request", rejection.body_text()),
        }
    }
}

/// Removes the value of the wrong type that the parser quotes, which may be a password of digits.
fn without_value(reason: &str) -> &str {
    let expected = reason.rfind(", expected ").filter(|_| reason.starts_with("invalid type"));
    expected.map_or(reason, |comma| &reason[comma + 2..])
}

/// Rewords the parser's report of valid JSON that does not fit the operation. The report has the form
/// `introduction: field: reason at line 1 column 2`, in which the field is optional.
fn unsuitable_json(report: &str) -> Problem {
    let detail = report.split_once(": ").map_or(report, |(_, detail)| detail);
    let detail = detail.rsplit_once(" at line ").map_or(detail, |(detail, _)| detail);
    let located = detail.split_once(": ").filter(|(field, _)| !field.contains(' '));
    let (field, reason) = located.unwrap_or(("", detail));
    let reason = without_value(reason).replace('`', "\"");
    let (message, remedy) = match reason.split_once(", expected ") {
        Some((start, known)) if start.starts_with("unknown field") => {
            (format!("{start} in this operation"), format!("Remove it, or use {known}."))
        }
        _ if field.is_empty() => (format!("the request is invalid: {reason}"), String::new()),
        _ => (format!("the field {field:?} is invalid: {reason}"), String::new()),
    };
    let problem = Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "bad_request", message);
    Problem { field: (!field.is_empty()).then(|| field.to_owned()), ..problem.remedy(remedy) }
}

impl From<PathRejection> for Problem {
    fn from(rejection: PathRejection) -> Self {
        Self::new(rejection.status(), "bad_request", rejection.body_text())
    }
}

impl From<QueryRejection> for Problem {
    fn from(rejection: QueryRejection) -> Self {
        Self::new(rejection.status(), "bad_request", rejection.body_text())
    }
}

/// Extracts a JSON request body, and rejects an invalid one with a [`Problem`].
#[derive(FromRequest)]
#[from_request(via(Json), rejection(Problem))]
pub struct Input<T>(pub T);

/// Extracts query parameters.
#[derive(axum::extract::FromRequestParts)]
#[from_request(via(axum::extract::Query), rejection(Problem))]
pub(crate) struct Params<T>(pub(crate) T);

#[cfg(test)]
mod tests {
    use posthouse_calendar::CalendarError;

    use super::*;

    #[test]
    fn calendar_failures_keep_the_codes_of_their_causes() {
        let cases: [(CalendarError, u16, &str); 6] = [
            (StoreError::Storage("full".into()).into(), 507, "storage"),
            (StoreError::Damaged("checksum".into()).into(), 500, "internal"),
            (StoreError::Unreachable("node 2".into()).into(), 503, "unavailable"),
            (ChangeError::DiskFull.into(), 507, "storage"),
            (ChangeError::NoQuorum(String::new()).into(), 503, "read_only"),
            (CalendarError::contended(), 503, "unavailable"),
        ];
        for (error, status, code) in cases {
            let problem = Problem::from(error);
            assert_eq!((problem.status, &*problem.code), (status, code));
        }
    }

    #[test]
    fn account_conflicts_keep_their_public_codes() {
        for (kind, code, field) in [
            (Conflict::Mapped, "mapped", None),
            (Conflict::BeingRemoved, "being_removed", None),
            (Conflict::TransferTarget, "is_successor", None),
            (Conflict::OverQuota, "over_quota", Some("mail_to")),
            (Conflict::HasAccessRule, "has_access_rule", None),
        ] {
            let error =
                AccountError::Conflict { kind, message: "cause".into(), remedy: "remedy".into() };
            let problem = Problem::from(error);
            assert_eq!(
                (problem.status, &*problem.code, problem.field.as_deref()),
                (409, code, field)
            );
            assert_eq!((&*problem.message, &*problem.remedy), ("cause", "remedy"));
        }
    }
}
