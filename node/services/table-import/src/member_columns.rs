//! Recognises the column titles and the status values in a table of mailing list members.

use posthouse_directory::MemberStatus::{self, Pending, Subscribed, Suspended, Unsubscribed};

use super::columns::{Column, normalise_title};

/// The meaning of a column. The address columns come first, in order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MemberColumn {
    MemberAddress,
    EmailAddress,
    /// Beside a better address column, this one has postal addresses or aliases.
    Address,
    /// The list or group to which a row belongs.
    List,
    Name,
    FullName,
    GivenName,
    Surname,
    Status,
    /// Whether the person has agreed to receive posts.
    OptIn,
    /// Whether, or when, the person has left.
    OptOut,
    /// Whether, or when, the address became undeliverable.
    Bounced,
    Unknown,
}

impl MemberColumn {
    pub(super) fn from_title(title: &str) -> Self {
        match normalise_title(title).as_str() {
            "memberemail" | "memberaddress" | "subscriberemail" => Self::MemberAddress,
            "address" | "adresse" | "emailaddresses" | "proxyaddresses" => Self::Address,
            "groupemail" | "groupaddress" | "listaddress" => Self::List,
            "membername" | "realname" | "nickname" | "nom" | "nombre" | "nome" | "naam" => {
                Self::Name
            }
            "status"
            | "memberstatus"
            | "emailstatus"
            | "subscriptionstatus"
            | "subscription"
            | "emailmarketingstatus"
            | "statut"
            | "zustand" => Self::Status,
            "subscribed" | "active" | "enabled" | "optin" | "consent" | "newsletter" | "aktiv"
            | "angemeldet" | "einwilligung" => Self::OptIn,
            "unsubscribed" | "unsubscribe" | "unsubscribedat" | "unsubtime" | "optout"
            | "optedout" | "emailoptout" | "donotemail" | "nomail" | "inactive" | "disabled"
            | "abgemeldet" | "abgemeldetam" => Self::OptOut,
            "bounced" | "cleaned" | "cleantime" => Self::Bounced,
            _ => match Column::from_title(title) {
                Column::Addresses => Self::EmailAddress,
                Column::Name => Self::Name,
                Column::FullName => Self::FullName,
                Column::Person("given_name") => Self::GivenName,
                Column::Person("surname") => Self::Surname,
                _ => Self::Unknown,
            },
        }
    }

    pub(super) fn is_address(self) -> bool {
        self <= Self::Address
    }

    /// Returns the status that a cell of this column implies, or `None` if it is not understood.
    pub(super) fn status(self, cell: &str) -> Option<MemberStatus> {
        let subscribed_if = |yes| if yes { Subscribed } else { Unsubscribed };
        match self {
            Self::Status if cell.is_empty() => Some(Subscribed),
            Self::Status => parse_status(cell),
            Self::OptIn => parse_flag(cell).map(subscribed_if).or_else(|| parse_status(cell)),
            Self::OptOut | Self::Bounced if is_unset(cell) => Some(Subscribed),
            // Mailman marks the addresses that it disabled after bounces with `[B]`.
            Self::OptOut if cell == "[B]" => Some(Suspended),
            Self::OptOut => Some(Unsubscribed),
            Self::Bounced => Some(Suspended),
            // An opt-out counts under any title.
            Self::Unknown => parse_status(cell).or(Some(Subscribed)),
            _ => Some(Subscribed),
        }
    }
}

/// Whether a cell is a negative flag or a placeholder for a missing date.
fn is_unset(cell: &str) -> bool {
    const PLACEHOLDERS: &[&str] =
        &["-", "n/a", "never", "none", "null", "0000-00-00", "0000-00-00 00:00:00"];
    parse_flag(cell) == Some(false) || PLACEHOLDERS.contains(&cell.to_lowercase().as_str())
}

pub(super) fn parse_status(cell: &str) -> Option<MemberStatus> {
    // Unlike in a title, a remark in brackets can change the meaning.
    match cell.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "").as_str() {
        "subscribed" | "active" | "enabled" | "confirmed" | "angemeldet" | "abonniert"
        | "aktiv" => Some(Subscribed),
        "pending" | "ausstehend" => Some(Pending),
        "suspended" | "cleaned" | "bounced" | "bouncing" | "unzustellbar" => Some(Suspended),
        "unsubscribed" | "unsubscribe" | "nonsubscribed" | "unconfirmed" | "inactive"
        | "disabled" | "optout" | "optedout" | "nomail" | "removed" | "deleted" | "blocked"
        | "banned" | "complained" | "abgemeldet" | "ausgetragen" | "inaktiv" | "gesperrt" => {
            Some(Unsubscribed)
        }
        _ => None,
    }
}

pub(super) fn parse_flag(cell: &str) -> Option<bool> {
    match cell.to_lowercase().as_str() {
        "yes" | "y" | "true" | "on" | "1" | "x" | "ja" | "wahr" => Some(true),
        "" | "no" | "n" | "false" | "off" | "0" | "nein" | "falsch" => Some(false),
        _ => None,
    }
}
