//! Maps errors to DAV responses.

use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_calendar::CalendarError;
use posthouse_directory::ChangeError;
use posthouse_groupware::{InvalidObjectError, itip};
use posthouse_store::{CallError, Refusal};

use crate::codec::{
    FailedCondition, RequestError,
    name::{CALDAV, CARDDAV, cal, dav},
};

/// An error that is returned to the client.
#[derive(Debug)]
pub(super) enum DavError {
    /// A status code without a body.
    Status(u16),
    Unauthenticated,
    RequestTooLarge,
    ResponseTooLarge,
    /// A malformed request or a failed condition.
    Rejected(RequestError),
    /// A rejection with a readable explanation.
    RejectedWithReason(RequestError, String),
    /// A retry may succeed. The reason is only logged.
    Transient(String),
}

impl From<RequestError> for DavError {
    fn from(refused: RequestError) -> Self {
        Self::Rejected(refused)
    }
}

impl From<FailedCondition> for DavError {
    fn from(condition: FailedCondition) -> Self {
        Self::Rejected(RequestError::FailedCondition(condition))
    }
}

impl From<InvalidObjectError> for DavError {
    fn from(invalid: InvalidObjectError) -> Self {
        let name = invalid.precondition();
        let namespace = if name == "valid-address-data" { CARDDAV } else { CALDAV };
        Self::RejectedWithReason((namespace, name).into(), invalid.to_string())
    }
}

impl From<itip::SchedulingError> for DavError {
    fn from(refused: itip::SchedulingError) -> Self {
        // This error is reported as `need-privileges`, because that is the only condition for which
        // DAVx5 reverts its local change.
        if matches!(refused, itip::SchedulingError::AttendeeRescheduled(_)) {
            let missing = vec![("/dav/".to_owned(), dav::WRITE_CONTENT)];
            let condition = RequestError::FailedCondition(FailedCondition::NeedPrivileges(missing));
            return Self::RejectedWithReason(condition, refused.to_string());
        }
        Self::RejectedWithReason((CALDAV, refused.precondition()).into(), refused.to_string())
    }
}

/// Errors that must include an href are converted by [`super::view::DavCollection::to_dav_error`]
/// instead.
impl From<CalendarError> for DavError {
    fn from(error: CalendarError) -> Self {
        match error {
            CalendarError::Refused(refusal) => refusal.into(),
            CalendarError::Invalid(invalid) => invalid.into(),
            CalendarError::Scheduling(refused) => refused.into(),
            CalendarError::UnsupportedKind => {
                FailedCondition::Named(cal::SUPPORTED_CALENDAR_COMPONENT).into()
            }
            CalendarError::AccessDenied(_)
            | CalendarError::Private(_)
            | CalendarError::NotDelegate
            | CalendarError::SendDenied(_) => Self::Status(403),
            CalendarError::OrganizerNotOwner => Self::RejectedWithReason(
                (CALDAV, "organizer-allowed").into(),
                CalendarError::ORGANIZER_NOT_OWNER_TEXT.to_owned(),
            ),
            CalendarError::BookingConflict(error) => {
                Self::RejectedWithReason((CALDAV, "valid-calendar-object-resource").into(), error)
            }
            CalendarError::LimitExceeded => Self::ResponseTooLarge,
            CalendarError::Failed(error) => Self::Transient(error.to_string()),
            CalendarError::Directory(error) => error.into(),
            CalendarError::Transient(error) => Self::Transient(error),
        }
    }
}

impl From<CallError> for DavError {
    fn from(error: CallError) -> Self {
        CalendarError::from(error).into()
    }
}

impl From<ChangeError> for DavError {
    fn from(error: ChangeError) -> Self {
        Self::Transient(error.to_string())
    }
}

impl From<Refusal> for DavError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NoSuchFolder | Refusal::NotFound => Self::Status(404),
            Refusal::PreconditionFailed => Self::Status(412),
            Refusal::FolderExists => Self::Status(405),
            Refusal::BadName => Self::Status(400),
            Refusal::OverQuota(_) => {
                let full = "The mailbox is full. Delete some items to free space.".to_owned();
                Self::RejectedWithReason(dav::QUOTA_NOT_EXCEEDED.into(), full)
            }
            Refusal::StateTooOld => FailedCondition::Named(dav::VALID_SYNC_TOKEN).into(),
            Refusal::Limit(text) => {
                let text = format!("A storage limit was exceeded: {text}.");
                Self::RejectedWithReason(dav::QUOTA_NOT_EXCEEDED.into(), text)
            }
            other => Self::Transient(other.to_string()),
        }
    }
}

impl IntoResponse for DavError {
    fn into_response(self) -> Response {
        let status =
            |status: u16| StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        match self {
            Self::Status(code) => status(code).into_response(),
            Self::Unauthenticated => {
                let challenge = "Basic realm=\"Posthouse\", charset=\"UTF-8\"";
                (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, challenge)]).into_response()
            }
            Self::RequestTooLarge => {
                let refused = RequestError::FailedCondition(FailedCondition::Named((
                    CALDAV,
                    "max-resource-size",
                )));
                Self::Rejected(refused).into_response()
            }
            Self::ResponseTooLarge => {
                let (kind, body) = RequestError::from(dav::NUMBER_OF_MATCHES_WITHIN_LIMITS).body();
                (status(507), [(header::CONTENT_TYPE, kind)], body).into_response()
            }
            Self::Rejected(refused) => {
                let (kind, body) = refused.body();
                let code = match refused {
                    RequestError::FailedCondition(FailedCondition::Named(
                        dav::QUOTA_NOT_EXCEEDED,
                    )) => 507,
                    _ => refused.status(),
                };
                (status(code), [(header::CONTENT_TYPE, kind)], body).into_response()
            }
            Self::RejectedWithReason(refused, text) => {
                let mut response = Self::Rejected(refused).into_response();
                // The reason is sent in `X-Reason`, because that is the header that clients
                // display, if they display a reason at all.
                let plain: String = text.chars().filter(|c| (' '..='~').contains(c)).collect();
                if let Ok(value) = HeaderValue::from_str(&plain) {
                    response.headers_mut().insert("x-reason", value);
                }
                response
            }
            Self::Transient(reason) => {
                tracing::info!(target: "mail", reason, "DAV request failed temporarily");
                (StatusCode::SERVICE_UNAVAILABLE, [(header::RETRY_AFTER, "5")]).into_response()
            }
        }
    }
}
