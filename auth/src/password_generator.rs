//! Generates random passwords.

use rand::RngExt;

/// The alphabet, which omits easily confused characters.
const ALPHABET: &[u8] = b"abcdefghijkmnpqrstuvwxyz23456789";

/// Generates a random password with nearly 100 bits of entropy, in groups that are easy to type. It
/// starts with an upper-case letter and contains a digit, because the password policy can require
/// every character class.
pub fn generate_password() -> String {
    loop {
        let mut text = random();
        let digit = text.bytes().any(|byte| byte.is_ascii_digit());
        if let Some(first) = text.get_mut(..1).filter(|_| digit)
            && first.bytes().all(|byte| byte.is_ascii_lowercase())
        {
            first.make_ascii_uppercase();
            return text;
        }
    }
}

fn random() -> String {
    let mut random = rand::rng();
    let mut text = String::new();
    for position in 0..20 {
        if position > 0 && position % 5 == 0 {
            text.push('-');
        }
        let at = random.random_range(0..ALPHABET.len());
        text.push(ALPHABET.get(at).copied().map_or('x', char::from));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_passwords_are_unique_and_use_all_character_classes() {
        let (a, b) = (generate_password(), generate_password());
        assert_eq!(crate::password_problem(&a, crate::PasswordOwner::default()), None);
        assert_eq!((a.len(), a != b), (23, true));
        let has = |kind: fn(&u8) -> bool| a.bytes().any(|byte| kind(&byte));
        assert!(has(u8::is_ascii_uppercase) && has(u8::is_ascii_lowercase), "{a}");
        assert!(has(u8::is_ascii_digit) && has(u8::is_ascii_punctuation), "{a}");
    }
}
