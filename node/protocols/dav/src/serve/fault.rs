//! Maps errors to DAV responses.

use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_calendar::Fault as Why;
use posthouse_directory::ChangeError;
use posthouse_groupware::{Invalid, itip};
use posthouse_store::{Refusal, StoreError};

use crate::codec::{
    Condition, Refused,
    name::{CALDAV, CARDDAV, cal, dav},
};

/// An error that is returned to the client.
#[derive(Debug)]
pub(super) enum Fault {
    /// A status code without a body.
    Status(u16),
    WhoAreYou,
    TooLarge,
    TooMuch,
    /// A malformed request or a failed condition.
    Refused(Refused),
    /// A rejection with a readable explanation.
    Because(Refused, String),
    /// A retry may succeed. The reason is only logged.
    Later(String),
}

impl From<Refused> for Fault {
    fn from(refused: Refused) -> Self {
        Self::Refused(refused)
    }
}

impl From<Condition> for Fault {
    fn from(condition: Condition) -> Self {
        Self::Refused(Refused::Condition(condition))
    }
}

impl From<Invalid> for Fault {
    fn from(invalid: Invalid) -> Self {
        let name = invalid.condition();
        let space = if name == "valid-address-data" { CARDDAV } else { CALDAV };
        Self::Because((space, name).into(), invalid.to_string())
    }
}

impl From<itip::Refused> for Fault {
    fn from(refused: itip::Refused) -> Self {
        // DAVx5 reverts a local change only for `need-privileges`.
        if matches!(refused, itip::Refused::NotYours(_)) {
            let missing = vec![("/dav/".to_owned(), dav::WRITE_CONTENT)];
            let condition = Refused::Condition(Condition::NeedPrivileges(missing));
            return Self::Because(condition, refused.to_string());
        }
        Self::Because((CALDAV, refused.condition()).into(), refused.to_string())
    }
}

/// Errors that must include an href are converted by [`super::view::DavCollection::to_dav_error`]
/// instead.
impl From<Why> for Fault {
    fn from(why: Why) -> Self {
        match why {
            Why::Refused(refusal) => refusal.into(),
            Why::Invalid(invalid) => invalid.into(),
            Why::Meeting(refused) => refused.into(),
            Why::OtherKind => Condition::Named(cal::SUPPORTED_CALENDAR_COMPONENT).into(),
            Why::Private(_) | Why::NoDeputy | Why::MayNotWrite(_) => Self::Status(403),
            Why::OtherOrganizer => {
                Self::Because((CALDAV, "organizer-allowed").into(), Why::ONLY_OWNER.to_owned())
            }
            Why::Taken(why) => {
                Self::Because((CALDAV, "valid-calendar-object-resource").into(), why)
            }
            Why::TooMuch => Self::TooMuch,
            Why::Later(why) => Self::Later(why),
        }
    }
}

impl From<StoreError> for Fault {
    fn from(error: StoreError) -> Self {
        Self::Later(error.to_string())
    }
}

impl From<ChangeError> for Fault {
    fn from(error: ChangeError) -> Self {
        Self::Later(error.to_string())
    }
}

impl From<Refusal> for Fault {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NoSuchFolder | Refusal::NotFound => Self::Status(404),
            Refusal::Changed => Self::Status(412),
            Refusal::FolderExists => Self::Status(405),
            Refusal::BadName => Self::Status(400),
            Refusal::OverQuota(_) => {
                let full = "The mailbox is full: remove something first.".to_owned();
                Self::Because(dav::QUOTA_NOT_EXCEEDED.into(), full)
            }
            Refusal::Forgotten => Condition::Named(dav::VALID_SYNC_TOKEN).into(),
            Refusal::Limit(text) => {
                let text = format!("This is more than is kept here: {text}.");
                Self::Because(dav::QUOTA_NOT_EXCEEDED.into(), text)
            }
            other => Self::Later(other.to_string()),
        }
    }
}

impl IntoResponse for Fault {
    fn into_response(self) -> Response {
        let status =
            |status: u16| StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        match self {
            Self::Status(number) => status(number).into_response(),
            Self::WhoAreYou => {
                let ask = "Basic realm=\"Posthouse\", charset=\"UTF-8\"";
                (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, ask)]).into_response()
            }
            Self::TooLarge => {
                let refused = Refused::Condition(Condition::Named((CALDAV, "max-resource-size")));
                Self::Refused(refused).into_response()
            }
            Self::TooMuch => {
                let (kind, body) = Refused::from(dav::NUMBER_OF_MATCHES_WITHIN_LIMITS).body();
                (status(507), [(header::CONTENT_TYPE, kind)], body).into_response()
            }
            Self::Refused(refused) => {
                let (kind, body) = refused.body();
                let number = match refused {
                    Refused::Condition(Condition::Named(dav::QUOTA_NOT_EXCEEDED)) => 507,
                    _ => refused.status(),
                };
                (status(number), [(header::CONTENT_TYPE, kind)], body).into_response()
            }
            Self::Because(refused, text) => {
                let mut response = Self::Refused(refused).into_response();
                // Clients that display a reason at all display this header.
                let plain: String = text.chars().filter(|c| (' '..='~').contains(c)).collect();
                if let Ok(value) = HeaderValue::from_str(&plain) {
                    response.headers_mut().insert("x-reason", value);
                }
                response
            }
            Self::Later(reason) => {
                tracing::info!(target: "mail", reason, "a calendar request has to come again");
                (StatusCode::SERVICE_UNAVAILABLE, [(header::RETRY_AFTER, "5")]).into_response()
            }
        }
    }
}
