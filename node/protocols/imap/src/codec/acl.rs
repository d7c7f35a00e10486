//! Parses the ACL commands (RFC 4314) and maps rights strings to access levels.

use posthouse_directory::Access;

use super::{
    command::Command,
    cursor::{Cursor, Result, bad},
};

/// Rights are tied (RFC 4314 §2.1.1): each access level consists of its own letters and those of
/// all lower levels.
const LEVELS: [(Access, &str); 3] =
    [(Access::Read, "lr"), (Access::Write, "swite"), (Access::Own, "kxa")];
/// The obsolete rights of RFC 2086 and the rights that each one expands to.
const VIRTUAL: [(char, &str); 2] = [('c', "kx"), ('d', "te")];
/// The post right is recognised but never granted, because mail is delivered to folders by rules.
const POST: char = 'p';

/// An operation on the ACL of a mailbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Acl {
    Get,
    Mine,
    /// LISTRIGHTS for an identifier.
    List(String),
    /// SETACL for an identifier. DELETEACL is represented as SETACL with empty rights.
    Set(String, Rights),
}

/// The rights argument of SETACL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rights {
    /// The `+` or `-` prefix, if any.
    sign: Option<char>,
    /// The rights, with virtual rights expanded.
    letters: String,
}

impl Rights {
    /// The groups of tied rights that LISTRIGHTS reports as grantable.
    pub const TIED: &str = "lr swited kxca";

    fn parse(text: &str) -> Result<Self> {
        let sign = text.chars().next().filter(|c| matches!(c, '+' | '-'));
        let mut letters = String::new();
        for letter in text.chars().skip(usize::from(sign.is_some())) {
            match VIRTUAL.iter().find(|(known, _)| *known == letter) {
                Some((_, real)) => letters.push_str(real),
                None if letter == POST || LEVELS.iter().any(|(_, all)| all.contains(letter)) => {
                    letters.push(letter);
                }
                None => return bad("rights are letters of lrswipkxteacd"),
            }
        }
        Ok(Self { sign, letters })
    }

    /// Returns whether the command is intended to grant at least one right.
    pub fn grants(&self) -> bool {
        self.sign != Some('-') && !self.letters.is_empty()
    }

    /// Returns the access level that results from applying these rights to `before`. A level
    /// requires all of its letters (RFC 4314 §2).
    pub fn applied(&self, before: Option<Access>) -> Option<Access> {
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
pub fn letters(access: Option<Access>) -> &'static str {
    match access {
        None | Some(Access::Busy) => "",
        Some(Access::Read) => "lr",
        Some(Access::Write) => "lrswited",
        Some(Access::Own) => "lrswitedkxca",
    }
}

pub(super) fn command(name: &str, c: &mut Cursor<'_>) -> Result<Command> {
    let word = |c: &mut Cursor<'_>| c.space().and_then(|()| c.astring());
    let is_alone = matches!(name, "GETACL" | "MYRIGHTS");
    let mailbox = if is_alone { c.last_mailbox()? } else { c.mailbox()? };
    let acl = match name {
        "GETACL" => Acl::Get,
        "MYRIGHTS" => Acl::Mine,
        "LISTRIGHTS" => Acl::List(word(c)?),
        "DELETEACL" => Acl::Set(word(c)?, Rights::parse("")?),
        _ => Acl::Set(word(c)?, Rights::parse(&word(c)?)?),
    };
    Ok(Command::Acl { mailbox, acl })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_needs_all_of_its_letters_rfc4314_section_2() {
        let [read, write, own] = [Access::Read, Access::Write, Access::Own].map(Some);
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
            assert_eq!(Rights::parse(text).unwrap().applied(before), want, "{before:?} {text}");
        }
        for access in [None, read, write, own] {
            assert_eq!(Rights::parse(letters(access)).unwrap().applied(None), access);
        }
        assert!(["LR", "lr9", "+-l", "lü"].iter().all(|text| Rights::parse(text).is_err()));
    }
}
