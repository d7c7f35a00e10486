//! Validates folder names, which are Unicode with `/` as the hierarchy separator.

use crate::Refusal;

/// The name of the folder that always exists.
pub(crate) const INBOX: &str = "INBOX";
/// The maximum length of one hierarchy level.
const MAX_LEVEL_BYTES: usize = 255;

/// The limits on the length and depth of a new folder name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NameLimits {
    bytes: usize,
    levels: usize,
    /// Whether a refusal names the exceeded limit. Legacy requests return the same refusal in every
    /// case.
    detailed_errors: bool,
}

impl NameLimits {
    /// The limits for replayed requests and for [`crate::Request::TransferMailbox`].
    pub(crate) const LEGACY: Self = Self { bytes: 1000, levels: 16, detailed_errors: false };
    /// The limits for [`crate::Request::ChangeFolder`], which exceed any realistic folder
    /// hierarchy.
    pub(crate) const CURRENT: Self = Self { bytes: 2000, levels: 64, detailed_errors: true };

    /// Validates a new name and returns its stored form.
    pub(crate) fn validate(self, name: &str) -> Result<String, Refusal> {
        let refuse = |text: String| match self.detailed_errors {
            true => Err(Refusal::Limit(text)),
            false => Err(Refusal::BadName),
        };
        if name.split('/').count() > self.levels {
            return refuse(format!("{} levels in a folder name", self.levels));
        }
        if name.len() > self.bytes {
            return refuse(format!("{} bytes in a folder name", self.bytes));
        }
        if name.split('/').any(|level| level.len() > MAX_LEVEL_BYTES) {
            return refuse(format!("{MAX_LEVEL_BYTES} bytes between two / of a folder name"));
        }
        normalise(name).ok_or(Refusal::BadName)
    }
}

/// Returns the stored form of a name, with a leading INBOX in upper case, or `None` if the name is
/// invalid.
pub(crate) fn normalise(name: &str) -> Option<String> {
    let allowed = |level: &str| {
        !level.is_empty() && level.len() <= MAX_LEVEL_BYTES && !level.chars().any(char::is_control)
    };
    if name.len() > NameLimits::CURRENT.bytes || !name.split('/').all(allowed) {
        return None;
    }
    match name.split_once('/') {
        None if name.eq_ignore_ascii_case(INBOX) => Some(INBOX.into()),
        Some((first, rest)) if first.eq_ignore_ascii_case(INBOX) => Some(format!("{INBOX}/{rest}")),
        _ => Some(name.into()),
    }
}

/// Returns the names of all ancestors of a folder, starting at the top level.
pub(crate) fn parents(name: &str) -> impl DoubleEndedIterator<Item = &str> {
    name.match_indices('/').map(|(at, _)| name.get(..at).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_names_are_validated_and_normalised() {
        let long = "x".repeat(256);
        let deep = ["a"; 17].join("/");
        let wide = vec!["abcdefgh".repeat(30); 5].join("/");
        for (name, expected) in [
            ("Work", Some("Work")),
            ("inbox", Some("INBOX")),
            ("iNbOx/Work", Some("INBOX/Work")),
            ("Work/inbox", Some("Work/inbox")),
            ("Größe/日本", Some("Größe/日本")),
            ("", None),
            ("/a", None),
            ("a/", None),
            ("a//b", None),
            ("a\u{0}", None),
            ("a\nb", None),
            (&long, None),
            (&deep, None),
            (&wide, None),
        ] {
            assert_eq!(NameLimits::LEGACY.validate(name).ok().as_deref(), expected, "{name:?}");
        }
        assert_eq!(parents("a/b/c").collect::<Vec<_>>(), ["a", "a/b"]);
    }

    #[test]
    fn refusal_names_the_exceeded_limit() {
        let levels = |count| vec!["a"; count].join("/");
        for (name, refusal) in [
            (levels(17), None),
            (levels(64), None),
            (levels(65), Some("limit exceeded: 64 levels in a folder name")),
            ("x".repeat(256), Some("limit exceeded: 255 bytes between two / of a folder name")),
            (
                vec!["x".repeat(200); 10].join("/"),
                Some("limit exceeded: 2000 bytes in a folder name"),
            ),
            ("a//b".into(), Some("the folder name is not allowed")),
        ] {
            let refused =
                NameLimits::CURRENT.validate(&name).err().map(|refusal| refusal.to_string());
            assert_eq!(refused.as_deref(), refusal, "{name}");
        }
    }
}
