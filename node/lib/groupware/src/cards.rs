//! Contacts and contact groups in vCard 3 and 4.
//!
//! vCard has the same content line syntax as iCalendar, so one parser reads both.

use ical::tree::cst::IcalCst;
use posthouse_mime::{Facts, ObjectKind};

use crate::{
    calendar::{Invalid, MARK, trees},
    expand::{Selection, select},
    files::OBJECTS,
    lines::{Component, Edit, settle},
};

/// A parsed vCard. Unmodified content is preserved byte for byte.
#[derive(Clone, Debug)]
pub struct Card<'a> {
    tree: IcalCst<'a>,
}

/// Parses all cards in a file, so that they can be stored separately.
pub fn cards(text: &[u8]) -> Result<Vec<Card<'_>>, Invalid> {
    read(text, OBJECTS)
}

fn read(text: &[u8], times: usize) -> Result<Vec<Card<'_>>, Invalid> {
    let cards = trees(text.strip_prefix(MARK).unwrap_or(text), times)?.into_iter();
    let cards = cards.filter(|tree| Component(tree).is("VCARD"));
    let cards: Vec<_> = cards.map(|tree| Card { tree }).collect();
    if cards.is_empty() { Err(Invalid::NoCard) } else { Ok(cards) }
}

impl<'a> Card<'a> {
    /// Parses data that contains exactly one card.
    pub fn parse(text: &'a [u8]) -> Result<Self, Invalid> {
        let mut cards = read(text, 1)?;
        match (cards.pop(), cards.is_empty()) {
            (Some(card), true) => Ok(card),
            _ => Err(Invalid::SeveralCards),
        }
    }

    /// Returns the VCARD component.
    pub fn whole(&self) -> Component<'_> {
        Component(&self.tree)
    }

    /// Adds `uid` if the card has no UID.
    ///
    /// Returns whether the UID was added. In that case the stored data differs from the request
    /// body, and the client must not be sent an ETag.
    pub fn ensure_uid(&mut self, uid: &str) -> bool {
        let is_missing = self.whole().text("UID").is_none();
        if is_missing {
            settle(&mut self.tree);
            self.tree.drop("UID");
            self.tree.put("UID", uid);
        }
        is_missing
    }
    /// Returns the metadata that the store indexes.
    pub fn facts(&self) -> Result<Facts, Invalid> {
        let ident = self.whole().text("UID").ok_or(Invalid::NoUid)?.trim().to_owned();
        // Apple clients write vCard 3, which has no groups, and mark a group with an extension
        // property.
        let kinds = ["KIND", "X-ADDRESSBOOKSERVER-KIND"];
        let is_group = kinds.iter().any(|name| self.whole().says(name, "group"));
        let kind = if is_group { ObjectKind::Group } else { ObjectKind::Contact };
        Ok(Facts { ident, kind, first: i64::MIN, last: i64::MAX, flags: 0 })
    }

    /// Serialises the card without leading blank lines.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut text = self.tree.to_bytes();
        let empty = text.iter().take_while(|byte| byte.is_ascii_whitespace()).count();
        text.drain(..empty);
        text
    }

    /// Serialises only the selected properties (`CARDDAV:address-data`).
    pub fn written_as(&self, only: &Selection) -> Vec<u8> {
        let mut tree = self.whole().copy();
        select(&mut tree, only);
        tree.to_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANNA: &str = "BEGIN:VCARD\r\nVERSION:3.0\r\nFN:Anna\r\nitem1.EMAIL:anna@example.org\r\nitem1.X-ABLabel:post\r\nEND:VCARD\r\n";
    const TEAM: &str =
        "BEGIN:VCARD\nVERSION:3.0\nFN:Team\nUID:team\nX-ADDRESSBOOKSERVER-KIND:group\nEND:VCARD\n";

    #[test]
    fn a_file_has_one_card_after_another() {
        let file = format!("\u{feff}{ANNA}\r\n{TEAM}");
        let found = cards(file.as_bytes()).unwrap();
        let texts: Vec<_> =
            found.iter().map(|card| String::from_utf8(card.to_bytes()).unwrap()).collect();
        assert_eq!(texts, [ANNA, TEAM]);
        assert_eq!(Card::parse(file.as_bytes()).unwrap_err(), Invalid::SeveralCards);
        assert_eq!(Card::parse(b"FN:Anna\n").unwrap_err(), Invalid::NoCard);
        let cut_off = Card::parse(b"BEGIN:VCARD\nFN:Anna\n").unwrap_err();
        assert_eq!(cut_off.condition(), "valid-address-data");
    }

    #[test]
    fn a_card_gets_a_uid_if_it_has_none() {
        let mut card = Card::parse(ANNA.as_bytes()).unwrap();
        assert_eq!(card.facts().unwrap_err(), Invalid::NoUid);
        assert!(card.ensure_uid("new") && !card.ensure_uid("newer"));
        assert_eq!(card.facts().unwrap().ident, "new");
        let expected = ANNA.replace("END", "UID:new\r\nEND");
        assert_eq!(String::from_utf8(card.to_bytes()).unwrap(), expected);
        let mut group = Card::parse(TEAM.as_bytes()).unwrap();
        assert!(!group.ensure_uid("new"));
        assert_eq!(
            (group.facts().unwrap().kind, group.to_bytes()),
            (ObjectKind::Group, TEAM.into())
        );
    }

    #[test]
    fn only_what_was_asked_for_is_given() {
        let card = Card::parse(ANNA.as_bytes()).unwrap();
        let properties =
            vec![("version".into(), false), ("EMAIL".into(), false), ("FN".into(), true)];
        let only =
            Selection { name: "VCARD".into(), properties: Some(properties), components: None };
        assert_eq!(
            String::from_utf8(card.written_as(&only)).unwrap(),
            "BEGIN:VCARD\r\nVERSION:3.0\r\nFN:\r\nitem1.EMAIL:anna@example.org\r\nEND:VCARD\r\n"
        );
    }
}
