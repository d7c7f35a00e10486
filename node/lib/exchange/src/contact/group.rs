//! The members of contact groups.

use std::collections::HashSet;

use posthouse_groupware::{
    Card, Property, VCardVersion, email_address, escape_text,
    js::{PropertyError, card_to_json, new_card, update_card},
};
use serde_json::{Map, json};

use crate::merge::{MergeError, clean, replace_lines};

/// The property of a member in vCard 4, and Apple's equivalent for vCard 3.
const V4_PROPERTY: &str = "MEMBER";
const V3_PROPERTY: &str = "X-ADDRESSBOOKSERVER-MEMBER";
/// The parameter with the name of a member that has no card.
const NAME_PARAMETER: &str = "X-CN";

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum GroupMember {
    /// The UID of a card, which may not exist.
    Card(String),
    /// A recipient without a card. The address is in lower case, and the name may be empty.
    OneOff { name: String, address: String },
}

impl GroupMember {
    fn read(line: Property<'_>) -> Self {
        let is_mailto = uri_of(line).to_ascii_lowercase().starts_with("mailto:");
        let name = line.parameter(NAME_PARAMETER).unwrap_or_default().into_owned();
        match email_address(line).filter(|_| is_mailto) {
            Some(address) => Self::OneOff { name, address },
            None => Self::Card(uri_of(line)),
        }
    }

    /// Returns what identifies the member within its group.
    pub fn key(&self) -> &str {
        match self {
            Self::Card(key) | Self::OneOff { address: key, .. } => key,
        }
    }
}

/// Returns the key of a member in the JSContact record.
fn uri_of(line: Property<'_>) -> String {
    line.text().trim().trim_start_matches("urn:uuid:").to_owned()
}

fn member_lines<'c>(card: &'c Card<'_>) -> impl Iterator<Item = Property<'c>> {
    card.root().properties().filter(|line| line.is(V4_PROPERTY) || line.is(V3_PROPERTY))
}

fn one_off_line(property: &str, name: &str, address: &str) -> String {
    // RFC 6868 defines these escapes.
    let name = clean(name).replace('^', "^^").replace('"', "^'").replace('\n', " ");
    let parameter = if name.is_empty() { name } else { format!(";{NAME_PARAMETER}=\"{name}\"") };
    let address = escape_text(&address.replace('%', "%25").replace('?', "%3F"));
    format!("{property}{parameter}:mailto:{address}")
}

/// Returns a vCard 3 for a group without a name and without members.
pub fn new_group(uid: &str, now: i64) -> Result<Vec<u8>, MergeError> {
    Ok(new_card(uid, &json!({ "kind": "group" }), now)?)
}

pub fn group_members(content: &[u8]) -> Result<Vec<GroupMember>, MergeError> {
    Ok(member_lines(&Card::parse(content)?).map(GroupMember::read).collect())
}

/// Returns the group with these members. The lines of the members that remain keep their bytes.
pub fn set_group_members(
    content: &[u8],
    members: &[GroupMember],
    now: i64,
) -> Result<Vec<u8>, MergeError> {
    let (card, wanted) = (Card::parse(content)?, members.iter().collect::<HashSet<_>>());
    let stored: Vec<_> =
        member_lines(&card).map(|line| (GroupMember::read(line), uri_of(line))).collect();
    let mut seen: HashSet<_> = stored.iter().map(|(member, _)| member).collect();
    if seen == wanted {
        return Ok(content.to_vec());
    }
    let retained = stored.iter().filter(|(member, _)| wanted.contains(member));
    let mut uris: Map<_, _> = retained.map(|(_, uri)| (uri.clone(), true.into())).collect();
    let property = if card.version() == Some(VCardVersion::V4) { V4_PROPERTY } else { V3_PROPERTY };
    // JSContact has no place for the name of a member.
    let mut lines = Vec::new();
    for member in members.iter().filter(|member| seen.insert(*member)) {
        match member {
            GroupMember::Card(uid) => uris.extend([(uid.clone(), true.into())]),
            GroupMember::OneOff { name, address } => {
                lines.push(one_off_line(property, name, address))
            }
        }
    }
    let mut record = card_to_json(&card);
    record["members"] = uris.into();
    let content = replace_lines(&update_card(&card, &record, now)?, "VCARD", None, &lines);
    let written = group_members(&content)?;
    let keys: HashSet<_> = written.iter().map(GroupMember::key).collect();
    if members.iter().all(|member| keys.contains(member.key())) {
        return Ok(content);
    }
    Err(PropertyError { property: "a member".into(), reason: "has an invalid address" }.into())
}
