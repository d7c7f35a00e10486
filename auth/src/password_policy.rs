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

/// The minimum number of guesses that zxcvbn must estimate. Its advice is a tenth of this, which
/// every common word with a year and two symbols reaches.
const MIN_GUESSES: u64 = 1_000_000_000;

/// The number of characters that zxcvbn examines, because its time grows steeply with the length.
const MAX_ESTIMATED_CHARS: usize = 64;

/// The usual first passwords in the other languages of webmail. The lists of zxcvbn are English.
#[rustfmt::skip]
const COMMON_WORDS: [&str; 16] = [
    "willkommen", "passwort", "kennwort", "bienvenue", "motdepasse", "bienvenido", "contraseña",
    "benvenuto", "welkom", "wachtwoord", "witamy", "hasło", "haslo", "vítejte", "vitejte", "heslo",
];

/// Shorter names occur in good passwords by chance.
const MIN_NAME_LEN: usize = 4;

/// The names that an attacker tries first for a user. They are empty if unknown.
#[derive(Clone, Copy, Debug, Default)]
pub struct PasswordOwner<'a> {
    pub name: &'a str,
    /// The user's mail domain.
    pub domain: &'a str,
}

impl PasswordOwner<'_> {
    /// Returns the labels of the domain except the last, each with and without its hyphens.
    fn domain_words(&self) -> Vec<String> {
        let labels = self.domain.rsplit('.').skip(1);
        labels.flat_map(|label| [label.to_owned(), label.replace('-', "")]).collect()
    }
}

/// Returns why a new password fails the baseline policy, or `None` if it passes. This can take a
/// second, so a server must call it on a blocking thread.
pub fn password_problem(password: &str, owner: PasswordOwner<'_>) -> Option<&'static str> {
    let folded = password.to_lowercase();
    let distinct: HashSet<char> = folded.chars().collect();
    let contains = |name: &str| name.len() >= MIN_NAME_LEN && folded.contains(&name.to_lowercase());
    if password.chars().count() < MIN_PASSWORD_CHARS {
        Some("the password needs at least 10 characters")
    } else if password.len() > MAX_BYTES {
        Some("the password is longer than 1,024 bytes")
    } else if password.chars().any(char::is_control) {
        Some("the password contains control characters")
    } else if distinct.len() < MIN_DISTINCT_CHARS {
        Some("the password has too few different characters")
    } else if contains(owner.name) {
        Some("the password contains the user's name")
    } else if owner.domain_words().iter().any(|word| contains(word)) {
        Some("the password contains the name of the mail domain")
    } else if is_guessable(password, owner) {
        Some("the password is too easy to guess: use several unrelated words, or a generated one")
    } else {
        None
    }
}

/// Returns whether a password consists of too few common passwords, words, names, dates, sequences
/// or keyboard patterns.
fn is_guessable(password: &str, owner: PasswordOwner<'_>) -> bool {
    let start: String = password.chars().take(MAX_ESTIMATED_CHARS).collect();
    let words = owner.domain_words();
    let names = words.iter().map(String::as_str).chain([owner.name, owner.domain]);
    let names: Vec<&str> = names.filter(|name| !name.is_empty()).chain(COMMON_WORDS).collect();
    zxcvbn::zxcvbn(&start, &names).guesses() < MIN_GUESSES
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
    pub fn problem(&self, password: &str, owner: PasswordOwner<'_>) -> Option<String> {
        if (password.chars().count() as u64) < self.min_length {
            return Some(format!("the password needs at least {} characters", self.min_length));
        }
        if let Some(problem) = password_problem(password, owner) {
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
            "not easy to guess".to_owned(),
            "not containing your name or that of your mail domain".to_owned(),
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

    const ANNA: PasswordOwner<'static> =
        PasswordOwner { name: "anna", domain: "blue-lake.ibx.test" };

    #[test]
    fn settings_can_tighten_policy() {
        let rules = |min_length, classes| PasswordPolicy {
            min_length,
            classes,
            history: 0,
            max_age_days: 0,
        };
        for (password, rules, expected) in [
            ("correct horse gravel", rules(10, 1), None),
            ("correct horse gravel", rules(21, 1), Some("at least 21 characters")),
            ("correct horse gravel", rules(10, 2), None),
            ("correcthorsegraveltulip", rules(10, 2), Some("2 of these")),
            ("correct horse gravel", rules(10, 3), Some("3 of these")),
            ("Correct horse gravel", rules(10, 3), None),
            ("Correct horse gravel", rules(10, 4), Some("4 of these")),
            ("Correct horse 7", rules(10, 4), None),
            ("größer als ÄÖÜ", rules(10, 3), None),
            ("anna is the best", rules(10, 1), Some("the user's name")),
        ] {
            let problem = rules.problem(password, ANNA);
            assert_eq!(problem.is_some(), expected.is_some(), "{password}: {problem:?}");
            let text = problem.unwrap_or_default();
            assert!(text.contains(expected.unwrap_or_default()), "{password}: {text}");
        }
    }

    #[test]
    fn weak_passwords_are_rejected() {
        let overlong = "ab3de".repeat(300);
        for (password, expected) in [
            ("", "at least 10"),
            ("123456789", "at least 10"),
            (overlong.as_str(), "longer than"),
            ("1234567890\0", "control characters"),
            ("with\u{7}bell-and-more", "control characters"),
            ("aaaaaaaaaaaa", "too few different"),
            ("Anna.Meier-2026", "user's name"),
            ("Blue-Lake2026", "mail domain"),
            ("BlueLake-2026!?", "mail domain"),
            ("1234567890", "easy to guess"),
            ("abcdefghijklm", "easy to guess"),
            ("qwertyuiop123", "easy to guess"),
            ("Password123", "easy to guess"),
            ("Willkommen1!", "easy to guess"),
            ("Wachtwoord2027", "easy to guess"),
            ("P@ssw0rd2026", "easy to guess"),
            ("Summer-2026!", "easy to guess"),
            ("IBX1234567", "easy to guess"),
            ("correct horse battery", ""),
            ("größer-als-zehn", ""),
            ("a test of tulip gravel", ""),
        ] {
            let problem = password_problem(password, ANNA).unwrap_or_default();
            assert!(problem.contains(expected), "{password:?}: {problem}");
            assert_eq!(problem.is_empty(), expected.is_empty(), "{password:?}: {problem}");
        }
    }

    #[test]
    fn message_matches_minimum_length() {
        assert!(
            password_problem("", ANNA)
                .is_some_and(|text| text.contains(&MIN_PASSWORD_CHARS.to_string()))
        );
    }
}
