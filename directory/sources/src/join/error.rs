//! Errors from joining a domain and maintaining the machine account, with their remedies.

use crate::{SourceError, result_codes::SignInRefusal};

/// An error from a join or a related operation. The message states the cause, and
/// [`JoinError::remedy`] says what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    /// The domain could not be found or reached.
    #[error(transparent)]
    Source(#[from] SourceError),
    /// The administrator's name or password is wrong.
    #[error("the directory rejected the name or password of {0}")]
    WrongPassword(String),
    /// The administrator's account is not allowed to log in.
    #[error("the directory does not allow {user} to sign in: {cause}")]
    AccountRefused { user: String, cause: SignInRefusal },
    /// The clock skew is so large that Kerberos would reject all requests.
    #[error("the clock of this node is {} {} that of {host}", format_duration(.seconds.unsigned_abs()), if *.seconds > 0 { "ahead of" } else { "behind" })]
    ClockSkew {
        host: String,
        /// This node's clock minus the domain controller's.
        seconds: i64,
    },
    /// The name is not a valid computer name.
    #[error("{0:?} is not a valid computer name")]
    BadName(String),
    /// The container does not exist.
    #[error("{0} does not exist in the directory")]
    NoSuchContainer(String),
    /// The account already exists, and taking it over was not requested.
    #[error("the computer account {account} already exists: {dn}")]
    AccountExists {
        /// The sAMAccountName.
        account: String,
        dn: String,
    },
    /// The existing account is not a member computer, so it is never taken over.
    #[error("{account} is not the account of a member computer: {dn}")]
    NotComputer {
        /// The sAMAccountName.
        account: String,
        dn: String,
    },
    /// Other accounts hold SPNs that the cluster needs.
    #[error("{}", format_conflicts(.0))]
    DuplicateSpns(Vec<SpnConflict>),
    /// The administrator lacks a permission.
    #[error("{user} is not permitted to {operation}: {text}")]
    AccessDenied {
        user: String,
        operation: String,
        /// The server's diagnostic message.
        text: String,
    },
    /// An ordinary user has reached the domain's quota of computer accounts.
    #[error("{0} has reached the limit on creating computer accounts (ms-DS-MachineAccountQuota)")]
    QuotaExceeded(String),
    #[error("the machine account {0} is no longer in the directory")]
    AccountNotFound(String),
    /// The services already have keys in the realm, and replacing them was not requested.
    #[error("keys already exist for {}", .0.join(", "))]
    KeysExist(Vec<String>),
    /// The user account has no SPNs, so no client can request a ticket for it.
    #[error("{0} has no service principal names")]
    NoSpns(String),
    /// The KDC created no keys.
    #[error("no keys were created: {0}")]
    NoKeys(String),
    /// The search base or the user filter of the join cannot be used.
    #[error("{0}")]
    Scope(SourceError),
    /// A join has failed, and the account that it created could not be deleted.
    #[error("{cause}; the new computer account {account} could not be deleted")]
    AccountLeftBehind { account: String, cause: String },
    /// The domain controller returned an error result.
    #[error("the domain controller rejected the request to {operation}: {text} (result {code})")]
    Refused {
        operation: String,
        /// The LDAP result code (RFC 4511 §4.1.9).
        code: u32,
        /// The diagnostic message.
        text: String,
    },
}

/// An SPN that another account holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpnConflict {
    /// The SPN, such as `imap/mail.example.test`.
    pub principal: String,
    /// The sAMAccountName of the other account.
    pub account: String,
    /// The DN of the other account.
    pub dn: String,
}

fn format_conflicts(all: &[SpnConflict]) -> String {
    let Some(first) = all.first() else {
        return "the service principal names are already in use".to_owned();
    };
    let names: Vec<&str> = all
        .iter()
        .filter(|conflict| conflict.dn == first.dn)
        .map(|conflict| conflict.principal.as_str())
        .collect();
    let others = all.len() - names.len();
    let more = if others > 0 {
        format!("; {others} more are held by other accounts")
    } else {
        String::new()
    };
    format!(
        "{} has the service principal name {} ({}){more}",
        first.account,
        names.join(", "),
        first.dn
    )
}

fn format_duration(seconds: u64) -> String {
    match (seconds / 3_600, seconds / 60 % 60) {
        (0, 0) => format!("{seconds} seconds"),
        (0, minutes) => format!("{minutes} min {} s", seconds % 60),
        (hours, minutes) => format!("{hours} h {minutes} min"),
    }
}

impl JoinError {
    /// Returns the API request field that caused the error.
    pub const fn field(&self) -> Option<&'static str> {
        match self {
            Self::WrongPassword(_) => Some("password"),
            Self::AccountRefused { .. } | Self::AccessDenied { .. } | Self::QuotaExceeded(_) => {
                Some("user")
            }
            Self::BadName(_) | Self::AccountExists { .. } | Self::NotComputer { .. } => {
                Some("computer")
            }
            Self::NoSuchContainer(_) => Some("ou"),
            Self::Scope(SourceError::BadFilter(_)) => Some("user_filter"),
            Self::Scope(_) => Some("base"),
            _ => None,
        }
    }

    /// Returns advice for the administrator.
    pub fn remedy(&self) -> String {
        match self {
            Self::Source(error) | Self::Scope(error) => error.remedy().to_owned(),
            Self::WrongPassword(_) => {
                "Enter the name and password again. The name can be Administrator, user@domain \
                 or DOMAIN\\user."
                    .to_owned()
            }
            Self::AccountRefused { .. } => {
                "Fix the account in the directory, or use another account.".to_owned()
            }
            Self::ClockSkew { .. } => {
                "Synchronise both clocks with the same time servers (NTP). Kerberos rejects a \
                 clock skew of more than 5 minutes."
                    .to_owned()
            }
            Self::BadName(_) => {
                "Use at most 15 letters, digits and hyphens. The name must not consist only of \
                 digits."
                    .to_owned()
            }
            Self::NoSuchContainer(_) => {
                "Enter a name such as OU=Servers,DC=example,DC=test, or leave it empty to use \
                 the default container."
                    .to_owned()
            }
            Self::AccountExists { .. } => {
                "If this cluster created the account in an earlier attempt, take it over \
                 (--replace), which resets its password. Otherwise choose another name \
                 (--computer)."
                    .to_owned()
            }
            Self::NotComputer { .. } => "Choose another name (--computer).".to_owned(),
            Self::DuplicateSpns(all) => {
                let mut commands: Vec<String> = all
                    .iter()
                    .map(|c| format!("setspn -D {} {}", c.principal, c.account))
                    .collect();
                commands.dedup();
                format!(
                    "If that account no longer needs these names, remove them from it: {}",
                    commands.join("; ")
                )
            }
            Self::AccessDenied { .. } => {
                "Use an account that may create computers in this container, or ask a domain \
                 administrator to run the commands that `posthouse directory commands` prints."
                    .to_owned()
            }
            Self::QuotaExceeded(_) => {
                "Use an administrator account, or create the computer account in advance and \
                 take it over (--replace)."
                    .to_owned()
            }
            Self::AccountNotFound(_) => "Join the directory again.".to_owned(),
            Self::KeysExist(_) => {
                "Another server, such as a previous mail server, may be using them. If none is, \
                 replace them (--replace)."
                    .to_owned()
            }
            Self::NoSpns(_) => {
                "Set them on a domain controller with the commands that `posthouse directory \
                 commands` prints (setspn -S …)."
                    .to_owned()
            }
            Self::NoKeys(_) => {
                "Use an administrator account of the Kerberos realm, or run the commands that \
                 `posthouse directory commands` prints on the KDC and upload the keytab."
                    .to_owned()
            }
            Self::AccountLeftBehind { .. } => {
                "Delete the account in the directory, or take it over in the next attempt \
                 (--replace)."
                    .to_owned()
            }
            Self::Refused { .. } => "Check the domain controller's event log.".to_owned(),
        }
    }

    /// Returns the cause followed by the remedy.
    pub fn explain(&self) -> String {
        format!("{self}. {}", self.remedy())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_spn_error_names_the_owner_and_the_fix() {
        let conflict = |service: &str| SpnConflict {
            principal: format!("{service}/mail.test"),
            account: "old-mail".into(),
            dn: "CN=old-mail,DC=test".into(),
        };
        let error = JoinError::DuplicateSpns(vec![conflict("imap"), conflict("smtp")]);
        let text = error.explain();
        for part in
            ["old-mail has", "imap/mail.test, smtp/mail.test", "setspn -D imap/mail.test old-mail"]
        {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn clock_skew_is_formatted_as_a_duration() {
        let clock = |seconds| JoinError::ClockSkew { host: "dc1".into(), seconds }.to_string();
        assert_eq!(clock(601), "the clock of this node is 10 min 1 s ahead of that of dc1");
        assert_eq!(clock(-7_200), "the clock of this node is 2 h 0 min behind that of dc1");
    }
}
