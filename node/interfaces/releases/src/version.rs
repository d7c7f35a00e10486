//! Release versions. A release is `X.Y.Z`, and its rebuilds with newer system packages are
//! `X.Y.Z-1`, `X.Y.Z-2` and so on.

/// Returns whether a version is safe in a file name. It excludes `+`, which starts the boot counter
/// of systemd-boot.
pub fn is_valid_version(version: &str) -> bool {
    version.starts_with(|c: char| c.is_ascii_digit())
        && version.len() <= 64
        && version.chars().all(|c| c.is_ascii_alphanumeric() || ".-~".contains(c))
}

/// Compares versions: digit runs numerically, and other text lexically. `~` sorts before the end of
/// the string.
pub fn compare_versions(a: &str, b: &str) -> std::cmp::Ordering {
    let key = |text: &str| -> Vec<(u8, u64, String)> {
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some(first) = rest.chars().next() {
            let digits = first.is_ascii_digit();
            let end = rest.find(|c: char| {
                c.is_ascii_digit() != digits || (!digits && c == '~' && first != '~')
            });
            let (part, after) = rest.split_at(end.unwrap_or(rest.len()).max(1));
            parts.push(match (digits, first) {
                (true, _) => (3, part.parse().unwrap_or(u64::MAX), String::new()),
                (false, '~') => (0, 0, part.to_owned()),
                (false, _) => (2, 0, part.to_owned()),
            });
            rest = after;
        }
        // The end of the string sorts after `~` and before everything else.
        parts.push((1, 0, String::new()));
        parts
    };
    key(a).cmp(&key(b))
}

#[cfg(test)]
mod tests {
    use std::cmp::Ordering;

    use super::*;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        let cases = [
            ("1.0.0", "1.0.0", Ordering::Equal),
            ("1.10.0", "1.9.0", Ordering::Greater),
            ("1.0.1", "1.0", Ordering::Greater),
            ("1.0~rc1", "1.0", Ordering::Less),
            ("1.0-2", "1.0-10", Ordering::Less),
            ("0.1.0-1", "0.1.0", Ordering::Greater),
            ("0.1.0-10", "0.1.1", Ordering::Less),
        ];
        for (a, b, expected) in cases {
            assert_eq!(compare_versions(a, b), expected, "{a} {b}");
            assert_eq!(compare_versions(b, a), expected.reverse(), "{b} {a}");
        }
    }
}
