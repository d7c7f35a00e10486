//! Derives setup suggestions from the system's host name. Most machines are named `vm` or
//! `localhost`, which is not valid for a mail server, and an invalid name is never suggested.

use crate::answers::is_valid_host;

/// The suffixes that indicate that the machine has no real domain.
const PLACEHOLDER_DOMAINS: [&str; 3] = ["local", "localdomain", "localhost"];
/// The name that is suggested if the machine's own name is unusable.
const DEFAULT_COMPUTER_NAME: &str = "mail";

/// The suggestions derived from the system's host name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HostnameSuggestion {
    /// The fully qualified name, such as `mail.example.test`, or empty if there is none.
    pub(crate) host: String,
    /// The domain part of `host`.
    pub(crate) domain: String,
    /// The machine's short name within a domain.
    pub(crate) computer: String,
}

impl HostnameSuggestion {
    pub(crate) fn new(name: &str) -> Self {
        let name = name.trim().trim_end_matches('.').to_ascii_lowercase();
        let (computer, domain) = name.split_once('.').unwrap_or((&name, ""));
        let is_qualified =
            is_valid_host(&name) && !PLACEHOLDER_DOMAINS.iter().any(|none| domain.ends_with(none));
        let usable = computer != "localhost" && is_valid_host(&format!("{computer}.example.test"));
        Self {
            host: if is_qualified { name.clone() } else { String::new() },
            domain: if is_qualified { domain.to_owned() } else { String::new() },
            computer: if usable { computer } else { DEFAULT_COMPUTER_NAME }.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fully_qualified_name_is_suggested_as_host() {
        for (name, host, domain, computer) in [
            ("mail.example.test", "mail.example.test", "example.test", "mail"),
            ("MX1.Example.test.", "mx1.example.test", "example.test", "mx1"),
            ("vm", "", "", "vm"),
            ("VM", "", "", "vm"),
            ("annas-mac.local", "", "", "annas-mac"),
            ("localhost.localdomain", "", "", "mail"),
            ("localhost", "", "", "mail"),
            ("my_server", "", "", "mail"),
            ("", "", "", "mail"),
        ] {
            let expected = HostnameSuggestion {
                host: host.into(),
                domain: domain.into(),
                computer: computer.into(),
            };
            assert_eq!(HostnameSuggestion::new(name), expected, "{name}");
        }
    }
}
