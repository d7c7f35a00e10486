//! What a directory says about the mail of an account besides the account itself: Exchange keeps such things there.

use serde::{Deserialize, Serialize};

use crate::{AccountId, Change, Sid, Space};

/// What the source of a mapped account says of its mail. Kept beside the account, so that what accounts are on the wire stays.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FromSource {
    /// Its address book does not show it.
    #[serde(skip_serializing_if = "is_default")]
    pub hidden: bool,
    /// Short name by which people are found, if it is another than the login name.
    #[serde(skip_serializing_if = "is_default")]
    pub nickname: String,
    /// Who may write to it.
    #[serde(skip_serializing_if = "is_default")]
    pub writers: Writers,
    /// Where its mail goes instead.
    #[serde(skip_serializing_if = "is_default")]
    pub forward: Option<Forward>,
    /// Users, and groups whose members, open it: it is a shared mailbox.
    #[serde(skip_serializing_if = "is_default")]
    pub delegates: Vec<AccountId>,
    /// The `objectSid` of an Active Directory user. Kerberos and NTLM logins are mapped by it.
    #[serde(skip_serializing_if = "is_default")]
    pub sid: Option<Sid>,
    /// Addresses that the entry lists but does not receive, because another entry of the source has a stronger claim to them.
    #[serde(skip_serializing_if = "is_default")]
    pub outranked: Vec<String>,
}

/// Who may write to the addresses of an account; by default everybody.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Writers {
    /// Only who has signed on here.
    #[serde(skip_serializing_if = "is_default")]
    pub inside: bool,
    /// Only these users, and members of these groups. An empty list: nobody.
    #[serde(skip_serializing_if = "is_default")]
    pub only: Option<Vec<AccountId>>,
    /// None of these.
    #[serde(skip_serializing_if = "is_default")]
    pub never: Vec<AccountId>,
}

/// Where the mail of an account goes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forward {
    /// To whom.
    pub to: ForwardTo,
    /// Whether its own mailbox gets it, too.
    #[serde(default, skip_serializing_if = "is_default")]
    pub copy: bool,
}

/// Who gets forwarded mail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ForwardTo {
    /// An account of ours: a user, a contact, a group.
    Account(AccountId),
    /// An address.
    Address(String),
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn document<T: Serialize + Default + PartialEq>(
    space: Space,
    account: AccountId,
    value: &T,
) -> Change {
    let text = (!is_default(value)).then(|| serde_json::to_string(value).ok()).flatten();
    Change::PutDocument { space, key: account.0.as_bytes().to_vec(), value: text }
}

impl FromSource {
    /// The change that writes it down. From level 8 on.
    pub fn set(&self, account: AccountId) -> Change {
        document(Space::FromSource, account, self)
    }
}

impl Writers {
    /// The change by which an administrator decides it, whatever the source says; `None`: what the source says. From level 8 on.
    pub fn set(account: AccountId, writers: Option<&Self>) -> Change {
        let value = writers.and_then(|writers| serde_json::to_string(writers).ok());
        Change::PutDocument { space: Space::Writers, key: account.0.as_bytes().to_vec(), value }
    }

    /// Whether everybody may.
    pub fn is_open(&self) -> bool {
        is_default(self)
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn the_documents_read_as_they_will_always_have_to() {
        let id = AccountId(Uuid::from_u128(7));
        let uuid = id.0;
        let all = FromSource {
            hidden: true,
            nickname: "chief".into(),
            writers: Writers { inside: true, only: Some(vec![]), never: vec![id] },
            forward: Some(Forward { to: ForwardTo::Account(id), copy: true }),
            delegates: vec![id],
            sid: Sid::from_bytes(b"\x01\x01\0\0\0\0\0\x05\x12\0\0\0"),
            outranked: vec!["boss@b.test".into()],
        };
        let text = format!(
            r#"{{"hidden":true,"nickname":"chief","writers":{{"inside":true,"only":[],"never":["{uuid}"]}},"forward":{{"to":{{"account":"{uuid}"}},"copy":true}},"delegates":["{uuid}"],"sid":"S-1-5-18","outranked":["boss@b.test"]}}"#
        );
        assert_eq!(serde_json::from_str::<FromSource>(&text).unwrap(), all);
        assert_eq!(serde_json::to_string(&all).unwrap(), text);
        let address = r#"{"forward":{"to":{"address":"a@b.test"}},"later":1}"#;
        let read: FromSource = serde_json::from_str(address).unwrap();
        let to = ForwardTo::Address("a@b.test".into());
        assert_eq!(read.forward, Some(Forward { to, copy: false }));
        let nothing = FromSource::default().set(id);
        assert!(matches!(nothing, Change::PutDocument { value: None, .. }));
        let open = Writers::set(id, Some(&Writers::default()));
        assert!(matches!(open, Change::PutDocument { value: Some(_), .. }), "open is a decision");
    }
}
