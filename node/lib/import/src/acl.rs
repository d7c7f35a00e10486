//! Folder permissions, as IMAP (RFC 4314) and the ACL files of Dovecot and Courier express them.
//! The sharees of calendars and address books are converted to the same form.

/// The files in which Dovecot and Courier store the ACL of a Maildir.
pub(crate) const ACL_FILES: [&str; 2] = ["dovecot-acl", "courierimapacl"];

/// The users to whom an ACL entry applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AclSubject {
    /// The owner of the folder.
    Owner,
    /// All authenticated users.
    Anyone,
    /// A group, by its name in the source.
    Group(String),
    /// A name without a group prefix. Some servers, such as Zimbra, also name groups in this way.
    /// `@domain` stands for all users of a domain.
    Name(String),
}

/// One entry of a folder's access control list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AclEntry {
    /// The identifier as the source spells it.
    pub identifier: String,
    /// The rights, as the letters of RFC 4314.
    pub rights: String,
    /// This is false for an invitation that the sharee has not accepted.
    pub is_accepted: bool,
}

impl AclEntry {
    /// The right to see the free/busy times of a calendar. RFC 4314 leaves digits to
    /// implementations, and Cyrus uses this one for the same purpose.
    pub const FREE_BUSY: &str = "9";

    /// Creates an entry that is in effect on the source.
    pub fn new(identifier: &str, rights: &str) -> Self {
        Self { identifier: identifier.to_owned(), rights: rights.to_owned(), is_accepted: true }
    }

    /// Returns whether the entry comes from Dovecot's global ACL file. GETACL marks it with `#`.
    pub fn is_global(&self) -> bool {
        self.identifier.trim_start_matches('-').starts_with('#')
    }

    /// Returns whether the entry denies its rights.
    pub fn is_negative(&self) -> bool {
        self.identifier.starts_with('-')
    }

    /// Interprets the identifier. Names are returned in lower case.
    pub fn subject(&self) -> AclSubject {
        const GROUP_PREFIXES: [&str; 5] = ["$", "!$", "group:", "group=", "group-override="];
        let name = self.identifier.trim_start_matches(['-', '#']).to_lowercase();
        if let Some(group) = GROUP_PREFIXES.iter().find_map(|prefix| name.strip_prefix(prefix)) {
            return AclSubject::Group(group.to_owned());
        }
        match name.as_str() {
            "owner" => AclSubject::Owner,
            "anyone" | "authenticated" | "authuser" => AclSubject::Anyone,
            // Kerio Connect grants rights to all users of a domain in this form.
            name if name.starts_with("authuser@") => {
                AclSubject::Name(name.trim_start_matches("authuser").to_owned())
            }
            name => AclSubject::Name(name.strip_prefix("user=").unwrap_or(name).to_owned()),
        }
    }
}

/// Parses an ACL file, whose lines have the form `identifier rights [:named rights]`. An identifier
/// that contains spaces is quoted.
pub(crate) fn parse_file(file: &[u8]) -> Vec<AclEntry> {
    let entry = |line: &str| {
        let (identifier, rest) = match line.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"'),
            None => line.split_once([' ', '\t']),
        }
        .unwrap_or((line, ""));
        let rights = rest.split(':').next().unwrap_or_default().trim();
        AclEntry::new(identifier, rights)
    };
    let text = posthouse_text::decode(file, None, "").text;
    let lines = text.lines().map(str::trim);
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(entry).collect()
}
