//! Mail attributes that an external directory defines in addition to the account itself. Exchange
//! stores these in Active Directory.

use serde::{Deserialize, Serialize};

use crate::{AccountId, Change, Document, DocumentSpace, Sid, SourceAccess, name};

/// The mail attributes that the source defines for a mapped account. They are stored as a separate
/// document so that the wire format of accounts does not change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SourceAttributes {
    /// Whether the source hides the account from its address book.
    #[serde(skip_serializing_if = "is_default")]
    pub hidden: bool,
    /// A short name for searches, if it differs from the login name.
    #[serde(skip_serializing_if = "is_default")]
    pub nickname: String,
    #[serde(skip_serializing_if = "is_default")]
    #[serde(rename = "writers")]
    pub sender_restrictions: SenderRestrictions,
    /// The forwarding configured in the source.
    #[serde(skip_serializing_if = "is_default")]
    pub forward: Option<Forward>,
    /// The users and groups that can open the account as a shared mailbox.
    #[serde(skip_serializing_if = "is_default")]
    pub delegates: Vec<AccountId>,
    /// Whether the user exists only to administer, and has neither an address nor access to mail.
    /// It has no effect once the account is given an address.
    #[serde(skip_serializing_if = "is_default")]
    pub without_mailbox: bool,
    /// The `objectSid` of an Active Directory user or group. Kerberos and NTLM logins are mapped by
    /// it, and so are the members of groups in other forests.
    #[serde(skip_serializing_if = "is_default")]
    pub sid: Option<Sid>,
    /// The `sIDHistory`, which lists the entry's SIDs in former domains. Whoever controls the
    /// directory can write it, so it only proposes a link and never maps a login.
    #[serde(skip_serializing_if = "is_default")]
    pub sid_history: Vec<Sid>,
    #[serde(skip_serializing_if = "is_default")]
    pub access: SourceAccess,
    /// Addresses that the entry lists but does not receive, because another entry of the source has a stronger claim to them.
    #[serde(skip_serializing_if = "is_default")]
    pub outranked: Vec<String>,
    /// The value of the attribute that the source's mapping reads for [`crate::AccountRules`].
    #[serde(skip_serializing_if = "is_default")]
    pub site_attribute: String,
    /// The person's manager, for the address book.
    #[serde(skip_serializing_if = "is_default")]
    pub manager: Option<AccountId>,
}

impl Document for SourceAttributes {
    const SPACE: DocumentSpace = DocumentSpace::SourceAttributes;
    type Key = AccountId;
}

/// Restrictions on who may send mail to an account. The default allows everyone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SenderRestrictions {
    /// Whether senders must have authenticated with this cluster.
    #[serde(skip_serializing_if = "is_default")]
    #[serde(rename = "inside")]
    pub authenticated_only: bool,
    /// If set, only these users and the members of these groups may send. An empty list allows
    /// nobody.
    #[serde(skip_serializing_if = "is_default")]
    pub only: Option<Vec<AccountId>>,
    /// These users and the members of these groups may not send.
    #[serde(skip_serializing_if = "is_default")]
    pub never: Vec<AccountId>,
    /// External addresses and domains, in lower case, that may send in addition to `only`.
    #[serde(skip_serializing_if = "is_default")]
    pub external: Vec<String>,
}

/// The sender to whom [`SenderRestrictions`] are applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SenderIdentity<'a> {
    User(AccountId),
    /// An unauthenticated client that sends from this address. The caller must verify the address.
    External(&'a str),
    Anonymous,
    /// The null sender of a bounce or an automatic reply.
    Report,
}

impl From<Option<AccountId>> for SenderIdentity<'_> {
    fn from(user: Option<AccountId>) -> Self {
        user.map_or(Self::Anonymous, Self::User)
    }
}

impl Document for SenderRestrictions {
    const SPACE: DocumentSpace = DocumentSpace::SenderRestrictions;
    type Key = AccountId;
}

/// The forwarding of an account's mail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forward {
    pub to: ForwardTo,
    /// Whether the account's own mailbox also receives a copy.
    #[serde(default, skip_serializing_if = "is_default")]
    pub copy: bool,
}

/// The destination of forwarded mail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ForwardTo {
    /// A user, contact or group in this directory.
    Account(AccountId),
    Address(String),
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl SourceAttributes {
    /// Returns the change that stores these attributes.
    pub fn set(&self, account: AccountId) -> Change {
        Change::put_unless_default(account, self)
    }
}

impl SenderRestrictions {
    /// Returns whether the address or its domain is among the external senders. A domain does not
    /// include its subdomains.
    pub fn names_external(&self, address: &str) -> bool {
        let Some((local, host)) = name::split(address) else { return false };
        self.external.contains(&format!("{local}@{host}")) || self.external.contains(&host)
    }

    /// Returns the change that overrides the source's restrictions, or reverts to them for `None`.
    pub fn set(account: AccountId, restrictions: Option<&Self>) -> Change {
        Change::put_or_remove(account, restrictions)
    }

    /// Returns whether everyone may send to the account.
    pub fn is_unrestricted(&self) -> bool {
        is_default(self)
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn stored_json_format_is_stable() {
        let id = AccountId(Uuid::from_u128(7));
        let uuid = id.0;
        let all = SourceAttributes {
            hidden: true,
            nickname: "chief".into(),
            sender_restrictions: SenderRestrictions {
                authenticated_only: true,
                only: Some(vec![]),
                never: vec![id],
                external: Vec::new(),
            },
            forward: Some(Forward { to: ForwardTo::Account(id), copy: true }),
            delegates: vec![id],
            without_mailbox: false,
            sid: Sid::from_bytes(b"\x01\x01\0\0\0\0\0\x05\x12\0\0\0"),
            sid_history: Vec::new(),
            access: SourceAccess::default(),
            outranked: vec!["boss@b.test".into()],
            site_attribute: String::new(),
            manager: None,
        };
        let text = format!(
            r#"{{"hidden":true,"nickname":"chief","writers":{{"inside":true,"only":[],"never":["{uuid}"]}},"forward":{{"to":{{"account":"{uuid}"}},"copy":true}},"delegates":["{uuid}"],"sid":"S-1-5-18","outranked":["boss@b.test"]}}"#
        );
        assert_eq!(serde_json::from_str::<SourceAttributes>(&text).unwrap(), all);
        assert_eq!(serde_json::to_string(&all).unwrap(), text);
        let address = r#"{"forward":{"to":{"address":"a@b.test"}},"later":1}"#;
        let read: SourceAttributes = serde_json::from_str(address).unwrap();
        let to = ForwardTo::Address("a@b.test".into());
        assert_eq!(read.forward, Some(Forward { to, copy: false }));
        let nothing = SourceAttributes::default().set(id);
        assert!(matches!(nothing, Change::PutDocument { value: None, .. }));
        let open = SenderRestrictions::set(id, Some(&SenderRestrictions::default()));
        assert!(matches!(open, Change::PutDocument { value: Some(_), .. }), "open is a decision");
    }
}
