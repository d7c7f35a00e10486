//! The password policy. One baseline applies to setup, the web UI, the API and the CLI, and
//! settings can tighten it.

use std::collections::HashSet;

use posthouse_directory::key;

use crate::directory_access::DirectoryAccess;

/// The minimum length of a password, in characters.
pub const MIN_PASSWORD_CHARS: usize = 10;

/// The maximum length of a password, in bytes. Argon2 accepts more, but no typed password is
/// longer.
const MAX_BYTES: usize = 1024;

/// The minimum number of distinct characters, ignoring case.
const MIN_DISTINCT_CHARS: usize = 5;

/// Returns why a new password fails the baseline policy, or `None` if it passes. The password must
/// not contain any of its owner's `names`.
pub fn password_problem(password: &str, names: &[&str]) -> Option<&'static str> {
    let folded = password.to_lowercase();
    let distinct: HashSet<char> = folded.chars().collect();
    if password.chars().count() < MIN_PASSWORD_CHARS {
        Some("the password needs at least 10 characters")
    } else if password.len() > MAX_BYTES {
        Some("the password is longer than 1,024 bytes")
    } else if password.chars().any(char::is_control) {
        Some("the password contains control characters")
    } else if distinct.len() < MIN_DISTINCT_CHARS {
        Some("the password has too few different characters")
    } else if names.iter().any(|name| name.len() > 3 && folded.contains(&name.to_lowercase())) {
        Some("the password contains the user's name")
    } else {
        None
    }
}

/// The configured policy for local users' passwords, in addition to [`password_problem`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PasswordPolicy {
    /// The minimum length in characters.
    pub min_length: u64,
    /// The minimum number of character classes among lower case, upper case, digits and other
    /// characters.
    pub classes: u64,
    /// The number of recent passwords that may not be reused, including the current one.
    pub history: u64,
    /// The maximum age in days. Zero disables expiry.
    pub max_age_days: u64,
}

impl PasswordPolicy {
    pub(crate) fn from_settings(directory: &dyn DirectoryAccess) -> Self {
        Self {
            min_length: directory.integer(key::PASSWORD_MIN_LENGTH).max(MIN_PASSWORD_CHARS as u64),
            classes: directory.integer(key::PASSWORD_CLASSES),
            history: directory.integer(key::PASSWORD_HISTORY),
            max_age_days: directory.integer(key::PASSWORD_MAX_AGE),
        }
    }

    /// Returns why a new password violates the policy, or `None` if it complies. The password
    /// history is not checked.
    pub fn problem(&self, password: &str, names: &[&str]) -> Option<String> {
        if (password.chars().count() as u64) < self.min_length {
            return Some(format!("the password needs at least {} characters", self.min_length));
        }
        if let Some(problem) = password_problem(password, names) {
            return Some(problem.to_owned());
        }
        (count_character_classes(password) < self.classes).then(|| {
            format!(
                "the password needs {} of these character types: {CHARACTER_CLASSES}",
                self.classes
            )
        })
    }

    /// Returns the requirements as phrases for a user who is choosing a password.
    pub fn requirements(&self) -> Vec<String> {
        let mut phrases = vec![
            format!("at least {} characters", self.min_length),
            "not containing your name".to_owned(),
        ];
        if self.classes > 1 {
            phrases.push(format!("{} of these character types: {CHARACTER_CLASSES}", self.classes));
        }
        match self.history {
            0 => {}
            1 => phrases.push("different from your current password".to_owned()),
            many => phrases.push(format!("different from your last {many} passwords")),
        }
        phrases
    }
}

const CHARACTER_CLASSES: &str = "lower-case letters, upper-case letters, digits, symbols";

/// Counts the character classes in a password. Letters of caseless scripts count as other
/// characters.
fn count_character_classes(password: &str) -> u64 {
    let kind = |c: char| match c {
        c if c.is_lowercase() => 0,
        c if c.is_uppercase() => 1,
        c if c.is_numeric() => 2,
        _ => 3,
    };
    password.chars().map(kind).collect::<HashSet<u8>>().len() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_can_tighten_policy() {
        let rules = |min_length, classes| PasswordPolicy {
            min_length,
            classes,
            history: 0,
            max_age_days: 0,
        };
        for (password, rules, expected) in [
            ("correct horse", rules(10, 1), None),
            ("correct horse", rules(14, 1), Some("at least 14 characters")),
            ("correct horse", rules(10, 2), None),
            ("correcthorse", rules(10, 2), Some("2 of these")),
            ("correct horse", rules(10, 3), Some("3 of these")),
            ("Correct horse", rules(10, 3), None),
            ("Correct horse", rules(10, 4), Some("4 of these")),
            ("Correct horse 7", rules(10, 4), None),
            ("größer als ÄÖÜ", rules(10, 3), None),
            ("anna is the best", rules(10, 1), Some("the user's name")),
        ] {
            let problem = rules.problem(password, &["anna"]);
            assert_eq!(problem.is_some(), expected.is_some(), "{password}: {problem:?}");
            let text = problem.unwrap_or_default();
            assert!(text.contains(expected.unwrap_or_default()), "{password}: {text}");
        }
    }

    #[test]
    fn weak_passwords_are_rejected() {
        for (password, weak) in [
            ("", true),
            ("123456789", true),
            ("1234567890\0", true),
            ("aaaaaaaaaaaa", true),
            ("Anna.Meier-2026", true),
            ("with\u{7}bell-and-more", true),
            ("correct horse battery", false),
            ("größer-als-zehn", false),
            ("1234567890", false),
        ] {
            assert_eq!(password_problem(password, &["anna", "x"]).is_some(), weak, "{password:?}");
        }
        assert!(password_problem(&"ab3de".repeat(300), &[]).is_some());
    }

    #[test]
    fn message_matches_minimum_length() {
        assert!(
            password_problem("", &[])
                .is_some_and(|text| text.contains(&MIN_PASSWORD_CHARS.to_string()))
        );
    }
}
