//! Contacts and contact groups in vCard 3 and 4.
//!
//! vCard has the same content line syntax as iCalendar, so one parser reads both.

use ical::tree::cst::IcalCst;
use posthouse_mime::{ObjectKind, ObjectMetadata};

use crate::{
    calendar::{BOM, InvalidObjectError, parse_trees},
    clean::trim_lines,
    content_line::{Component, EditProperties, prepare_for_edit},
    expand::{ComponentSelection, apply_selection},
    ics_file::FILE_LIMIT_FACTOR,
};

/// A parsed vCard. Unmodified content is preserved byte for byte.
#[derive(Clone, Debug)]
pub struct Card<'a> {
    tree: IcalCst<'a>,
}

/// Parses all cards in a file, so that they can be stored separately.
pub fn parse_cards(text: &[u8]) -> Result<Vec<Card<'_>>, InvalidObjectError> {
    parse_limited(text, FILE_LIMIT_FACTOR)
}

fn parse_limited(text: &[u8], limit_factor: usize) -> Result<Vec<Card<'_>>, InvalidObjectError> {
    let cards = parse_trees(text.strip_prefix(BOM).unwrap_or(text), limit_factor)?.into_iter();
    let cards = cards.filter(|tree| Component(tree).is("VCARD"));
    let cards: Vec<_> = cards.map(|tree| Card { tree }).collect();
    if cards.is_empty() { Err(InvalidObjectError::NotVCard) } else { Ok(cards) }
}

/// Returns whether stored data must be treated as a private card, as it must if it is unreadable.
pub fn is_private_card(text: &[u8]) -> bool {
    Card::parse(text).ok().is_none_or(|card| card.is_private())
}

impl<'a> Card<'a> {
    /// Parses data that contains exactly one card.
    pub fn parse(text: &'a [u8]) -> Result<Self, InvalidObjectError> {
        let mut cards = parse_limited(text, 1)?;
        match (cards.pop(), cards.is_empty()) {
            (Some(card), true) => Ok(card),
            _ => Err(InvalidObjectError::MultipleCards),
        }
    }

    /// Returns the VCARD component.
    pub fn root(&self) -> Component<'_> {
        Component(&self.tree)
    }

    /// Adds `uid` if the card has no UID.
    ///
    /// Returns whether the UID was added. In that case the stored data differs from the request
    /// body, and the client must not be sent an ETag.
    pub fn ensure_uid(&mut self, uid: &str) -> bool {
        let is_missing = self.root().text("UID").is_none();
        if is_missing {
            self.set_uid(uid);
        }
        is_missing
    }

    pub(crate) fn set_uid(&mut self, uid: &str) {
        prepare_for_edit(&mut self.tree);
        self.tree.remove_property("UID");
        self.tree.set_property("UID", uid);
    }

    pub(crate) fn trim_lines(&mut self) {
        trim_lines(&mut self.tree);
    }

    /// Returns the metadata that the store indexes.
    pub fn metadata(&self) -> Result<ObjectMetadata, InvalidObjectError> {
        let ident =
            self.root().text("UID").ok_or(InvalidObjectError::MissingUid)?.trim().to_owned();
        // Apple clients write vCard 3, which has no groups, and mark a group with an extension
        // property.
        let kinds = ["KIND", "X-ADDRESSBOOKSERVER-KIND"];
        let is_group = kinds.iter().any(|name| self.root().has_value(name, "group"));
        let kind = if is_group { ObjectKind::Group } else { ObjectKind::Contact };
        let flags = if self.is_private() { ObjectMetadata::PRIVATE } else { 0 };
        Ok(ObjectMetadata { ident, kind, first: i64::MIN, last: i64::MAX, flags })
    }

    /// Returns whether the card is hidden from other users of its address book.
    pub fn is_private(&self) -> bool {
        ["PRIVATE", "CONFIDENTIAL"].iter().any(|class| self.has_class(class))
    }

    pub fn make_private(&mut self) {
        prepare_for_edit(&mut self.tree);
        self.tree.remove_property("CLASS");
        self.tree.set_property("X-CLASS", "PRIVATE");
    }

    pub(crate) fn has_class(&self, class: &str) -> bool {
        // vCard 4 has no CLASS, so a converted card carries it as X-CLASS.
        let mut lines = self.root().properties().filter(|one| one.is("CLASS") || one.is("X-CLASS"));
        lines.any(|line| line.value().trim().eq_ignore_ascii_case(class))
    }

    /// Serialises the card without leading blank lines.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut text = self.tree.to_bytes();
        let empty = text.iter().take_while(|byte| byte.is_ascii_whitespace()).count();
        text.drain(..empty);
        text
    }

    /// Serialises only the selected properties (`CARDDAV:address-data`).
    pub fn render_selection(&self, selection: &ComponentSelection) -> Vec<u8> {
        let mut tree = self.root().to_editable();
        apply_selection(&mut tree, selection);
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
    fn file_is_split_into_cards() {
        let file = format!("\u{feff}{ANNA}\r\n{TEAM}");
        let found = parse_cards(file.as_bytes()).unwrap();
        let texts: Vec<_> =
            found.iter().map(|card| String::from_utf8(card.to_bytes()).unwrap()).collect();
        assert_eq!(texts, [ANNA, TEAM]);
        assert_eq!(Card::parse(file.as_bytes()).unwrap_err(), InvalidObjectError::MultipleCards);
        assert_eq!(Card::parse(b"FN:Anna\n").unwrap_err(), InvalidObjectError::NotVCard);
        let truncated = Card::parse(b"BEGIN:VCARD\nFN:Anna\n").unwrap_err();
        assert_eq!(truncated.precondition(), "valid-address-data");
    }

    #[test]
    fn any_private_class_makes_a_card_private() {
        for (lines, expected) in [
            ("NOTE:CLASS:PRIVATE", false),
            ("CLASS:PUBLIC", false),
            ("class:Private", true),
            ("X-CLASS:CONFIDENTIAL", true),
            ("CLASS:PUBLIC\nitem1.CLASS:PRI\n VATE", true),
        ] {
            let text = TEAM.replace("END", &format!("{lines}\nEND"));
            let flags = Card::parse(text.as_bytes()).unwrap().metadata().unwrap().flags;
            assert_eq!(flags == ObjectMetadata::PRIVATE, expected, "{lines}");
            assert_eq!(is_private_card(text.as_bytes()), expected, "{lines}");
        }
        assert!(is_private_card(b"BEGIN:VCARD\nFN:Anna\n"));
    }

    #[test]
    fn missing_uid_is_added() {
        let mut card = Card::parse(ANNA.as_bytes()).unwrap();
        assert_eq!(card.metadata().unwrap_err(), InvalidObjectError::MissingUid);
        assert!(card.ensure_uid("new") && !card.ensure_uid("newer"));
        assert_eq!(card.metadata().unwrap().ident, "new");
        let expected = ANNA.replace("END", "UID:new\r\nEND");
        assert_eq!(String::from_utf8(card.to_bytes()).unwrap(), expected);
        let mut group = Card::parse(TEAM.as_bytes()).unwrap();
        assert!(!group.ensure_uid("new"));
        assert_eq!(
            (group.metadata().unwrap().kind, group.to_bytes()),
            (ObjectKind::Group, TEAM.into())
        );
    }

    #[test]
    fn only_selected_properties_are_returned() {
        let card = Card::parse(ANNA.as_bytes()).unwrap();
        let properties =
            vec![("version".into(), false), ("EMAIL".into(), false), ("FN".into(), true)];
        let selection = ComponentSelection {
            name: "VCARD".into(),
            properties: Some(properties),
            components: None,
        };
        assert_eq!(
            String::from_utf8(card.render_selection(&selection)).unwrap(),
            "BEGIN:VCARD\r\nVERSION:3.0\r\nFN:\r\nitem1.EMAIL:anna@example.org\r\nEND:VCARD\r\n"
        );
    }
}
