//! The arguments of the ACL commands (RFC 4314), and the mapping of rights strings to access
//! levels.

use posthouse_directory::ShareAccess;

use super::cursor::{Result, syntax_error};

/// The rights letters that each access level adds to the levels below it. The rights of a level are
/// tied (RFC 4314 §2.1.1), so they can only be granted together.
const LEVELS: [(ShareAccess, &str); 3] =
    [(ShareAccess::Read, "lr"), (ShareAccess::Write, "swite"), (ShareAccess::Own, "kxa")];
/// The obsolete rights of RFC 2086 and the rights that each one expands to.
const VIRTUAL_RIGHTS: [(char, &str); 2] = [('c', "kx"), ('d', "te")];
/// The post right is recognised but never granted, because mail is delivered to folders by rules.
const POST_RIGHT: char = 'p';

/// An operation on the ACL of a mailbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AclCommand {
    GetAcl,
    MyRights,
    /// LISTRIGHTS for an identifier.
    ListRights(String),
    /// SETACL for an identifier. DELETEACL is represented as SETACL with empty rights.
    SetAcl(String, AclRights),
}

/// The rights argument of SETACL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclRights {
    /// The `+` or `-` prefix, if any.
    sign: Option<char>,
    /// The rights, with virtual rights expanded.
    letters: String,
}

impl AclRights {
    /// The groups of tied rights that LISTRIGHTS reports as grantable.
    pub const TIED_GROUPS: &str = "lr swited kxca";

    pub(super) fn parse(text: &str) -> Result<Self> {
        let sign = text.chars().next().filter(|c| matches!(c, '+' | '-'));
        let mut letters = String::new();
        for letter in text.chars().skip(usize::from(sign.is_some())) {
            match VIRTUAL_RIGHTS.iter().find(|(known, _)| *known == letter) {
                Some((_, real)) => letters.push_str(real),
                None if letter == POST_RIGHT
                    || LEVELS.iter().any(|(_, all)| all.contains(letter)) =>
                {
                    letters.push(letter);
                }
                None => return syntax_error("invalid right; valid rights are lrswipkxteacd"),
            }
        }
        Ok(Self { sign, letters })
    }

    /// Returns whether the command is intended to grant at least one right.
    pub fn grants_any(&self) -> bool {
        self.sign != Some('-') && !self.letters.is_empty()
    }

    /// Returns the access level that results from applying these rights to `before`. A level
    /// requires all of its letters (RFC 4314 §2).
    pub fn apply_to(&self, before: Option<ShareAccess>) -> Option<ShareAccess> {
        let had = letters(before);
        let has = |letter: char| match self.sign {
            None => self.letters.contains(letter),
            Some('+') => self.letters.contains(letter) || had.contains(letter),
            Some(_) => !self.letters.contains(letter) && had.contains(letter),
        };
        let levels = LEVELS.iter().take_while(|(_, all)| all.chars().all(has));
        levels.last().map(|(access, _)| *access)
    }
}

/// Returns the rights string that responses report for an access level.
pub fn letters(access: Option<ShareAccess>) -> &'static str {
    match access {
        None | Some(ShareAccess::Busy) => "",
        Some(ShareAccess::Read) => "lr",
        Some(ShareAccess::Write) => "lrswited",
        Some(ShareAccess::Own) => "lrswitedkxca",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn access_level_requires_all_its_rights_rfc4314_section_2() {
        let [read, write, own] =
            [ShareAccess::Read, ShareAccess::Write, ShareAccess::Own].map(Some);
        for (before, text, want) in [
            (None, "lr", read),
            (None, "lrs", read),
            (own, "lrswi", read),
            (None, "lrswid", write),
            (None, "lrswipkxte", write),
            (None, "lrswipcda", own),
            (None, "swite", None),
            (read, "+swite", write),
            (own, "-a", write),
            (own, "-t", read),
            (own, "-r", None),
            (own, "", None),
        ] {
            assert_eq!(AclRights::parse(text).unwrap().apply_to(before), want, "{before:?} {text}");
        }
        for access in [None, read, write, own] {
            assert_eq!(AclRights::parse(letters(access)).unwrap().apply_to(None), access);
        }
        assert!(["LR", "lr9", "+-l", "lü"].iter().all(|text| AclRights::parse(text).is_err()));
    }
}
