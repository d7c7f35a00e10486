//! Converts contacts and contact groups.

use posthouse_ews_types::{
    calendar::person,
    common::{BodyChange, parse_sensitivity, with_formatting},
    contact::{DICTIONARIES, parse_fields},
    dates::ClientZone,
    edit::{Edit, parse_strings},
    xml::{Element, ElementExt},
};
use posthouse_exchange::contact::{ContactPatch, Field, GroupMember, new_group, set_group_members};
use posthouse_net::xml::Node;

use super::{Conversion, Download, Result, child_mut, derived_uid};
use crate::{
    addresses::{is_smtp, is_x500},
    soap::id_of,
};

impl Conversion<'_> {
    pub(super) fn contact(&mut self, download: &mut Download) -> Result<Vec<u8>> {
        self.remove_unusable_entries(&mut download.item);
        let mut patch = ContactPatch::default();
        parse_fields(&Edit::setting(download.item.children()), &ClientZone::default(), &mut patch)?;
        patch.picture = download.files().pop().map(|photo| Some(photo.content));
        self.report_unmapped(&download.item, &["Companies", "Mileage"]);
        let empty = ContactPatch::default().create(&self.derived_uid, self.now)?;
        self.with_common_fields(&empty, patch, &download.item)
    }

    pub(super) fn group(&mut self, download: &Download) -> Result<Vec<u8>> {
        let empty = new_group(&self.derived_uid, self.now)?;
        let content = self.with_common_fields(&empty, ContactPatch::default(), &download.item)?;
        let members = download.item.list("Members");
        let members: Vec<_> = members.filter_map(|one| self.member(one, download)).collect();
        Ok(set_group_members(&content, &members, self.now)?)
    }

    fn with_common_fields(
        &mut self,
        content: &[u8],
        mut patch: ContactPatch,
        item: &Element,
    ) -> Result<Vec<u8>> {
        let edit = Edit::setting(item.children());
        let names =
            ["DisplayName", "Subject", "FileAs"].into_iter().filter_map(|name| item.text_of(name));
        patch.display_name = names.into_iter().find(|name| !name.is_empty());
        patch.categories = parse_strings(&edit, "Categories");
        let notes = BodyChange::parse(&edit).map(|body| body.into_notes(content, ""));
        patch.fields.extend(notes.as_ref().map(|notes| (Field::Notes, notes.text.clone())));
        patch.sensitivity = parse_sensitivity(&edit)?;
        Ok(with_formatting(patch.apply(content, self.now)?, notes))
    }

    /// Removes the numbers that have no slot, and the addresses of deleted Exchange recipients.
    fn remove_unusable_entries(&mut self, item: &mut Element) {
        for (name, keys) in DICTIONARIES {
            let Some(dictionary) = child_mut(item, name) else { continue };
            dictionary.nodes.retain(|node| {
                let Node::Element(entry) = node else { return true };
                let key = entry.attribute_named("Key").unwrap_or_default();
                let text = entry.text();
                if is_x500(&text) {
                    self.report(format!(
                        "{key} was left out, because Exchange no longer knows {text}"
                    ));
                    return false;
                }
                let is_known = keys.iter().any(|(known, _)| *known == key);
                if !is_known && !text.trim().is_empty() {
                    self.report_field(key, &text);
                }
                is_known
            });
        }
    }

    /// A member refers to its card only if that is in the same folder and yields the same address,
    /// because a card stands for its first one.
    fn member(&mut self, member: &Element, group: &Download) -> Option<GroupMember> {
        let person = person(member);
        let id = member.child_named("Mailbox").and_then(|mailbox| id_of(mailbox, "ItemId"));
        let is_equivalent = |card: &&Element| {
            let is_first = |entry: &&Element| entry.attribute_named("Key") == Some("EmailAddress1");
            let first = card.list("EmailAddresses").find(is_first).map(|entry| entry.text());
            let is_same =
                first.is_some_and(|first| first.trim().eq_ignore_ascii_case(&person.address));
            card.local_name() == "DistributionList"
                || is_same && id_of(card, "ParentFolderId") == id_of(&group.item, "ParentFolderId")
        };
        let card = id.and_then(|id| group.cards.get(id)).filter(is_equivalent);
        if let Some(id) = card.and_then(|card| id_of(card, "ItemId")) {
            return Some(GroupMember::Card(derived_uid(id)));
        }
        if !is_smtp(&person.address) {
            self.report(format!(
                "the member {} was left out, because it has no email address",
                person.name
            ));
            return None;
        }
        Some(GroupMember::OneOff { name: person.name, address: person.address.to_lowercase() })
    }
}
