//! The mail attributes of an entry other than its addresses. Most of them come from the Exchange
//! schema.

use posthouse_directory::{Sid, SkipReason, name::smtp_address};
use serde::{Deserialize, Serialize};

use crate::{
    ad::LdapEntry,
    attributes, dn,
    mapped::MemberRef,
    options::{EffectiveOptions, Field},
};

/// The mail attributes of an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailAttributes {
    /// Whether the entry is hidden from address books.
    pub hidden: bool,
    pub mailbox: MailboxType,
    /// Whether only authenticated senders may send to the recipient.
    pub require_auth: bool,
    /// If set, only these users and the members of these groups may send to the recipient.
    pub allowed_senders: Option<Vec<MemberRef>>,
    /// The users and groups that may not send to the recipient.
    pub blocked_senders: Vec<MemberRef>,
    /// Whether Exchange moderated the recipient's messages. Moderation is mapped to a sender
    /// restriction: `allowed_senders` lists the moderators and the senders who bypass moderation.
    pub moderated: bool,
    pub forward: Option<ForwardTarget>,
    /// Whether forwarded mail is also delivered to the recipient's own mailbox.
    pub keep_copy: bool,
    /// The users and groups that may open the mailbox.
    pub delegates: Vec<MemberRef>,
    /// The Exchange alias by which the recipient can be found, if it differs from the login name.
    pub nickname: String,
    /// The mailbox quota, in bytes.
    pub quota: Option<u64>,
    /// The maximum size of a message that the user may send, in bytes.
    pub max_send_size: Option<u64>,
    /// The value of [`Field::SiteAttribute`].
    pub site_attribute: String,
    /// The value of [`Field::Manager`].
    pub manager: Option<MemberRef>,
    pub purpose: Purpose,
    /// The SID by which the groups of other forests list this group.
    pub group_sid: Option<Sid>,
    /// The SIDs that the user or group had in former domains.
    pub sid_history: Vec<Sid>,
    /// The `targetAddress` of a contact, in lower case.
    pub target_address: Option<String>,
}

/// What the account of a user is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    #[default]
    Mail,
    /// The account gets no mailbox. Only that of an administrator is synchronised at all.
    Other(SkipReason),
}

impl Purpose {
    pub(crate) const ADMINISTRATION: Self = Self::Other(SkipReason::Administrator);
}

/// The Exchange mailbox type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum MailboxType {
    /// The mailbox of the user who logs in with the account.
    #[default]
    User,
    /// A mailbox without an owner, which several users open with their own accounts.
    Shared,
    /// The mailbox of a user whose account is in another domain.
    Linked,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ForwardTarget {
    /// Another directory entry.
    Member(MemberRef),
    Address(String),
}

/// The Exchange attributes that are read in addition to those in the mapping table.
pub(crate) const EXCHANGE_ATTRIBUTES: &[&str] = &[
    "legacyExchangeDN",
    "msExchRecipientDisplayType",
    "msExchRecipientTypeDetails",
    "msExchMasterAccountSid",
    "msExchRequireAuthToSendTo",
    "authOrig",
    "dLMemSubmitPerms",
    "unauthOrig",
    "dLMemRejectPerms",
    "msExchEnableModeration",
    "msExchModeratedByLink",
    "managedBy",
    "msExchCoManagedByLink",
    "msExchBypassModerationLink",
    "msExchBypassModerationFromDLMembersLink",
    "altRecipient",
    "deliverAndRedirect",
    "msExchGenericForwardingAddress",
    "targetAddress",
    "mailNickname",
    "mDBUseDefaults",
    "mDBOverHardQuotaLimit",
    "submissionContLength",
];

/// The msExchRecipientTypeDetails value of a linked mailbox.
const LINKED_MAILBOX: i64 = 2;
/// The msExchRecipientTypeDetails value of a mail-enabled user.
const MAIL_USER: i64 = 128;
const MAX_NICKNAME_CHARS: usize = 64;
/// The maximum number of senders or delegates in one list. A longer list should be expressed as a
/// group.
const MAX_LIST_ENTRIES: usize = 5_000;

impl MailAttributes {
    /// Reads the attributes that the mapping table defines for any kind of directory. `member`
    /// parses a reference to another entry.
    pub(crate) fn from_entry(
        entry: &LdapEntry,
        options: &EffectiveOptions,
        member: impl Fn(&str) -> Option<MemberRef>,
    ) -> Self {
        let shared = attributes::matches_rule(entry, options, Field::Shared);
        let delegates = attributes::field_values(entry, options, Field::Delegates);
        Self {
            manager: attributes::field_values(entry, options, Field::Manager)
                .into_iter()
                .find_map(&member),
            hidden: attributes::matches_rule(entry, options, Field::Hidden),
            mailbox: if shared { MailboxType::Shared } else { MailboxType::User },
            delegates: delegates.into_iter().filter_map(member).take(MAX_LIST_ENTRIES).collect(),
            site_attribute: attributes::field_text(entry, options, Field::SiteAttribute).to_owned(),
            purpose: match attributes::matches_rule(entry, options, Field::NoMailbox) {
                true => Purpose::ADMINISTRATION,
                false => Purpose::Mail,
            },
            ..Self::default()
        }
    }

    /// Reads the attributes of the mapping table and those of Exchange. References in extended DN
    /// form carry the key of their target.
    pub(crate) fn from_exchange_entry(
        entry: &LdapEntry,
        options: &EffectiveOptions,
        is_group: bool,
    ) -> Self {
        let facts = Self::from_entry(entry, options, member_from_extended_dn);
        let is_true = |name: &str| entry.text(name).eq_ignore_ascii_case("true");
        let all = |names: &[&str]| -> Vec<MemberRef> {
            let texts = names.iter().flat_map(|name| entry.texts(name));
            texts.filter_map(member_from_extended_dn).take(MAX_LIST_ENTRIES).collect()
        };
        let is_exchange_recipient = !entry.text("legacyexchangedn").is_empty()
            || !entry.text("msexchrecipientdisplaytype").is_empty();
        let require_auth = match entry.text("msexchrequireauthtosendto") {
            // Exchange distribution groups require authenticated senders by default.
            "" => is_group && is_exchange_recipient,
            _ => is_true("msexchrequireauthtosendto"),
        };
        let sender_attributes = ["authorig", "dlmemsubmitperms"];
        let mut allowed_senders =
            (sender_attributes.iter().any(|name| entry.bytes(name).is_some()))
                .then(|| all(&sender_attributes));
        let moderated = is_true("msexchenablemoderation");
        if moderated {
            // If the entry names no moderator, its owners are used. Otherwise nobody could have
            // approved the held messages.
            let moderator_attributes: &[&str] = match entry.bytes("msexchmoderatedbylink") {
                Some(_) => &["msexchmoderatedbylink"],
                // The owners act as moderators.
                None => &["managedby", "msexchcomanagedbylink"],
            };
            let mut senders = all(moderator_attributes);
            senders.extend(all(&[
                "msexchbypassmoderationlink",
                "msexchbypassmoderationfromdlmemberslink",
            ]));
            allowed_senders = Some(senders);
        }
        let linked = entry.number("msexchrecipienttypedetails") == Some(LINKED_MAILBOX);
        let own_limits = entry.text("mdbusedefaults").eq_ignore_ascii_case("false");
        let nickname = entry.text("mailnickname");
        let own = match entry.text("samaccountname") {
            name if !is_group => name,
            _ => entry.text("mail").split('@').next().unwrap_or_default(),
        };
        let nickname = if nickname.eq_ignore_ascii_case(own) { "" } else { nickname };
        Self {
            nickname: nickname.chars().take(MAX_NICKNAME_CHARS).collect(),
            require_auth,
            allowed_senders,
            blocked_senders: all(&["unauthorig", "dlmemrejectperms"]),
            moderated,
            forward: forward_target(entry),
            keep_copy: is_true("deliverandredirect"),
            mailbox: if linked { MailboxType::Linked } else { facts.mailbox },
            quota: size_limit(entry, "mdboverhardquotalimit").filter(|_| own_limits),
            max_send_size: size_limit(entry, "submissioncontlength"),
            group_sid: entry.bytes("objectsid").filter(|_| is_group).and_then(Sid::from_bytes),
            sid_history: entry.sid_history(),
            target_address: contact_target(entry),
            ..facts
        }
    }
}

/// Parses a reference by key if the DN is in extended form, and by DN otherwise. Sender lists never
/// use the extended form (MS-ADTS §3.1.1.3.4.1.5).
fn member_from_extended_dn(text: &str) -> Option<MemberRef> {
    match crate::ad::split_extended_dn(text) {
        (Some(guid), _) => Some(MemberRef::Key(guid.to_vec())),
        (None, name) => member_from_dn(name),
    }
}

impl MailAttributes {
    /// Returns whether any entry is referenced by something other than its key.
    pub(crate) fn has_name_references(&self) -> bool {
        self.references().any(|member| !matches!(member, MemberRef::Key(_)))
    }

    /// Returns all references to other entries.
    pub(crate) fn references(&self) -> impl Iterator<Item = &MemberRef> {
        let forward = match &self.forward {
            Some(ForwardTarget::Member(member)) => Some(member),
            Some(ForwardTarget::Address(_)) | None => None,
        };
        let lists = [
            self.allowed_senders.as_deref().unwrap_or_default(),
            &self.blocked_senders,
            &self.delegates,
        ];
        lists.into_iter().flatten().chain(forward).chain(&self.manager)
    }
}

pub(crate) fn member_from_dn(text: &str) -> Option<MemberRef> {
    dn::normalize(text).map(MemberRef::Dn)
}

fn forward_target(entry: &LdapEntry) -> Option<ForwardTarget> {
    if let Some(member) = entry.texts("altrecipient").find_map(member_from_extended_dn) {
        return Some(ForwardTarget::Member(member));
    }
    let address = match entry.text("msexchgenericforwardingaddress") {
        // A mail-enabled user has an account in the directory but an external mailbox, whose
        // address is targetAddress. Other recipient types ignore that attribute, because for a
        // cloud mailbox it would forward the mail to the cloud.
        "" if entry.number("msexchrecipienttypedetails") == Some(MAIL_USER) => {
            entry.text("targetaddress")
        }
        address => address,
    };
    let address = smtp_address(address)?;
    address.contains('@').then(|| ForwardTarget::Address(address.trim().to_owned()))
}

fn contact_target(entry: &LdapEntry) -> Option<String> {
    let address = smtp_address(entry.text("targetaddress"))?;
    (entry.has_class("contact") && address.contains('@')).then(|| address.trim().to_lowercase())
}

/// Converts a limit in kilobytes to bytes. Exchange uses -1 or the maximum integer for unlimited.
fn size_limit(entry: &LdapEntry, name: &str) -> Option<u64> {
    let number = entry.number(name).filter(|number| (1..i64::from(i32::MAX)).contains(number))?;
    u64::try_from(number).ok()?.checked_mul(1_024)
}

/// A label and a predicate for entries that a preview counts.
type PreviewCategory = (&'static str, fn(&MailAttributes) -> bool);

pub(crate) const PREVIEW_CATEGORIES: &[PreviewCategory] = &[
    ("hidden from the global address list", |facts| facts.hidden),
    ("shared mailboxes", |facts| facts.mailbox == MailboxType::Shared),
    ("linked mailboxes (the owner's account is in another Active Directory domain)", |facts| {
        facts.mailbox == MailboxType::Linked
    }),
    ("closed to external senders", |facts| facts.require_auth),
    ("restricted to specific senders", |facts| facts.allowed_senders.is_some() && !facts.moderated),
    ("moderated (only the moderators may send to them)", |facts| facts.moderated),
    ("with mail forwarding", |facts| facts.forward.is_some()),
    ("with an individual mailbox quota", |facts| facts.quota.is_some()),
];

#[cfg(test)]
mod tests {
    use posthouse_directory::SourceKind;

    use super::*;
    use crate::options::SourceOptions;

    const ANNA: &str = "<GUID=04030201-0605-0807-090a-0b0c0d0e0f10>;<SID=S-1-5-21-1>;CN=Anna,DC=x";

    fn attrs(group: bool, attributes: &[(&str, &str)]) -> MailAttributes {
        let values = |value: &str| vec![value.as_bytes().to_vec()];
        let attributes = attributes.iter().map(|(name, value)| ((*name).to_owned(), values(value)));
        let options = EffectiveOptions::new(SourceKind::ActiveDirectory, SourceOptions::default());
        MailAttributes::from_exchange_entry(&LdapEntry::new("CN=a", attributes), &options, group)
    }

    #[test]
    fn exchange_attributes_are_mapped() {
        let anna = MemberRef::Key((1..=16).collect());
        let nothing = MailAttributes::default();
        let allowed_senders = |members: &[MemberRef]| Some(members.to_vec());
        for (group, attributes, want) in [
            (true, &[][..], nothing.clone()),
            (
                true,
                &[("msExchRequireAuthToSendTo", "TRUE")][..],
                MailAttributes { require_auth: true, ..nothing.clone() },
            ),
            (
                true,
                &[("legacyExchangeDN", "/o=x")],
                MailAttributes { require_auth: true, ..nothing.clone() },
            ),
            (false, &[("legacyExchangeDN", "/o=x")], nothing.clone()),
            (
                true,
                &[("legacyExchangeDN", "/o=x"), ("msExchRequireAuthToSendTo", "FALSE")],
                nothing.clone(),
            ),
            (
                false,
                &[("msExchHideFromAddressLists", "TRUE")],
                MailAttributes { hidden: true, ..nothing.clone() },
            ),
            (
                true,
                &[("authOrig", ANNA)],
                MailAttributes {
                    allowed_senders: allowed_senders(std::slice::from_ref(&anna)),
                    ..nothing.clone()
                },
            ),
            (
                true,
                &[("dLMemSubmitPerms", "CN=x")],
                MailAttributes {
                    allowed_senders: allowed_senders(&[MemberRef::Dn("cn=x".into())]),
                    ..nothing.clone()
                },
            ),
            // An unresolvable sender does not open the group to everyone.
            (
                true,
                &[("authOrig", "nobody")],
                MailAttributes { allowed_senders: allowed_senders(&[]), ..nothing.clone() },
            ),
            (
                true,
                &[("unauthOrig", ANNA)],
                MailAttributes { blocked_senders: vec![anna.clone()], ..nothing.clone() },
            ),
            (
                true,
                &[("msExchEnableModeration", "TRUE"), ("msExchModeratedByLink", ANNA)],
                MailAttributes {
                    moderated: true,
                    allowed_senders: allowed_senders(std::slice::from_ref(&anna)),
                    ..nothing.clone()
                },
            ),
            (
                true,
                &[("msExchEnableModeration", "TRUE"), ("managedBy", ANNA)],
                MailAttributes {
                    moderated: true,
                    allowed_senders: allowed_senders(std::slice::from_ref(&anna)),
                    ..nothing.clone()
                },
            ),
            (
                true,
                &[("msExchEnableModeration", "FALSE"), ("msExchModeratedByLink", ANNA)],
                nothing.clone(),
            ),
            (
                false,
                &[("msExchRecipientTypeDetails", "4"), ("msExchDelegateListLink", ANNA)],
                MailAttributes {
                    mailbox: MailboxType::Shared,
                    delegates: vec![anna.clone()],
                    ..nothing.clone()
                },
            ),
            (
                false,
                &[("msExchRecipientTypeDetails", "34359738368")],
                MailAttributes { mailbox: MailboxType::Shared, ..nothing.clone() },
            ),
            (
                false,
                &[("msExchRecipientTypeDetails", "2")],
                MailAttributes { mailbox: MailboxType::Linked, ..nothing.clone() },
            ),
            (
                false,
                &[("altRecipient", ANNA), ("deliverAndRedirect", "TRUE")],
                MailAttributes {
                    forward: Some(ForwardTarget::Member(anna.clone())),
                    keep_copy: true,
                    ..nothing.clone()
                },
            ),
            (
                false,
                &[("msExchGenericForwardingAddress", "SMTP:a@b.test")],
                MailAttributes {
                    forward: Some(ForwardTarget::Address("a@b.test".into())),
                    ..nothing.clone()
                },
            ),
            (false, &[("msExchGenericForwardingAddress", "x400:c=de")], nothing.clone()),
            (
                false,
                &[("msExchRecipientTypeDetails", "128"), ("targetAddress", "SMTP:a@b.test")],
                MailAttributes {
                    forward: Some(ForwardTarget::Address("a@b.test".into())),
                    ..nothing.clone()
                },
            ),
            (false, &[("targetAddress", "SMTP:a@c.mail.onmicrosoft.com")], nothing.clone()),
            (
                false,
                &[("sAMAccountName", "hmueller"), ("mailNickname", "Chief")],
                MailAttributes { nickname: "Chief".into(), ..nothing.clone() },
            ),
            (false, &[("sAMAccountName", "anna"), ("mailNickname", "Anna")], nothing.clone()),
            (
                false,
                &[("mDBUseDefaults", "FALSE"), ("mDBOverHardQuotaLimit", "2048")],
                MailAttributes { quota: Some(2 << 20), ..nothing.clone() },
            ),
            (
                false,
                &[("mDBUseDefaults", "TRUE"), ("mDBOverHardQuotaLimit", "2048")],
                nothing.clone(),
            ),
            (
                false,
                &[("mDBUseDefaults", "FALSE"), ("mDBOverHardQuotaLimit", "2147483647")],
                nothing.clone(),
            ),
            (
                false,
                &[("submissionContLength", "10240")],
                MailAttributes { max_send_size: Some(10 << 20), ..nothing },
            ),
        ] {
            assert_eq!(attrs(group, attributes), want, "{attributes:?}");
        }
    }
}
