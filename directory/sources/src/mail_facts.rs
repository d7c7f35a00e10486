//! The mail attributes of an entry other than its addresses. Most of them come from the Exchange
//! schema.

use serde::{Deserialize, Serialize};

use crate::{
    ad::Entry,
    codec, dn,
    mapped::Member,
    options::{Field, Options},
};

/// The mail attributes of an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailFacts {
    /// Whether the entry is hidden from address books.
    pub hidden: bool,
    pub mailbox: Mailbox,
    /// Whether only authenticated senders may send to the recipient.
    pub inside: bool,
    /// If set, only these users and the members of these groups may send to the recipient.
    pub only: Option<Vec<Member>>,
    /// The users and groups that may not send to the recipient.
    pub never: Vec<Member>,
    /// Whether Exchange moderated the recipient's messages. Here only the moderators may send, so
    /// they are in `allowed_senders`.
    pub moderated: bool,
    pub forward: Option<ForwardedTo>,
    /// Whether forwarded mail is also delivered to the recipient's own mailbox.
    pub copy: bool,
    /// The users and groups that may open the mailbox.
    pub delegates: Vec<Member>,
    /// The Exchange alias by which the recipient can be found, if it differs from the login name.
    pub nickname: String,
    /// The mailbox quota, in bytes.
    pub quota: Option<u64>,
    /// The maximum size of a message that the user may send, in bytes.
    pub largest_message: Option<u64>,
}

/// The Exchange mailbox type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mailbox {
    /// The mailbox of the user who logs in with the account.
    #[default]
    Own,
    /// A mailbox without an owner, which several users open with their own accounts.
    Shared,
    /// The mailbox of a user whose account is in another domain.
    Linked,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ForwardedTo {
    /// Another directory entry.
    Member(Member),
    Address(String),
}

/// The Exchange attributes that are read in addition to those in the mapping table.
pub(crate) const EXCHANGE: &[&str] = &[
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
const LINKED: i64 = 2;
/// The msExchRecipientTypeDetails value of a mail-enabled user.
const MAIL_USER: i64 = 128;
const MAX_NICKNAME: usize = 64;
/// The maximum number of senders or delegates in one list. A longer list should be expressed as a
/// group.
const MAX_NAMED: usize = 5_000;

impl MailFacts {
    /// Reads the attributes that the mapping table defines for any kind of directory. `member`
    /// parses a reference to another entry.
    pub(crate) fn of(
        entry: &Entry,
        options: &Options,
        member: impl Fn(&str) -> Option<Member>,
    ) -> Self {
        let shared = codec::is(entry, options, Field::Shared);
        let delegates = codec::all(entry, options, Field::Delegates);
        Self {
            hidden: codec::is(entry, options, Field::Hidden),
            mailbox: if shared { Mailbox::Shared } else { Mailbox::Own },
            delegates: delegates.into_iter().filter_map(member).take(MAX_NAMED).collect(),
            ..Self::default()
        }
    }

    /// Reads the attributes of the mapping table and those of Exchange. References in extended DN
    /// form carry the key of their target.
    pub(crate) fn of_exchange(entry: &Entry, options: &Options, is_group: bool) -> Self {
        let facts = Self::of(entry, options, named);
        if !options.knows_mail_facts() {
            return facts;
        }
        let yes = |name: &str| entry.text(name).eq_ignore_ascii_case("true");
        let all = |names: &[&str]| -> Vec<Member> {
            let texts = names.iter().flat_map(|name| entry.texts(name));
            texts.filter_map(named).take(MAX_NAMED).collect()
        };
        let is_of_exchange = !entry.text("legacyexchangedn").is_empty()
            || !entry.text("msexchrecipientdisplaytype").is_empty();
        let inside = match entry.text("msexchrequireauthtosendto") {
            // Exchange distribution groups require authenticated senders by default.
            "" => is_group && is_of_exchange,
            _ => yes("msexchrequireauthtosendto"),
        };
        let named_senders = ["authorig", "dlmemsubmitperms"];
        let mut only = (named_senders.iter().any(|name| entry.bytes(name).is_some()))
            .then(|| all(&named_senders));
        let moderated = yes("msexchenablemoderation");
        if moderated {
            // Without a moderator, messages would have been held indefinitely.
            let by: &[&str] = match entry.bytes("msexchmoderatedbylink") {
                Some(_) => &["msexchmoderatedbylink"],
                // The owners act as moderators.
                None => &["managedby", "msexchcomanagedbylink"],
            };
            let mut may = all(by);
            may.extend(all(&[
                "msexchbypassmoderationlink",
                "msexchbypassmoderationfromdlmemberslink",
            ]));
            only = Some(may);
        }
        let linked = entry.number("msexchrecipienttypedetails") == Some(LINKED);
        let own_limits = entry.text("mdbusedefaults").eq_ignore_ascii_case("false");
        let nickname = entry.text("mailnickname");
        let own = match entry.text("samaccountname") {
            name if !is_group => name,
            _ => entry.text("mail").split('@').next().unwrap_or_default(),
        };
        let nickname = if nickname.eq_ignore_ascii_case(own) { "" } else { nickname };
        Self {
            nickname: nickname.chars().take(MAX_NICKNAME).collect(),
            inside,
            only,
            never: all(&["unauthorig", "dlmemrejectperms"]),
            moderated,
            forward: forward(entry),
            copy: yes("deliverandredirect"),
            mailbox: if linked { Mailbox::Linked } else { facts.mailbox },
            quota: kilobytes(entry, "mdboverhardquotalimit").filter(|_| own_limits),
            largest_message: kilobytes(entry, "submissioncontlength"),
            ..facts
        }
    }
}

/// Parses a reference by key if the DN is in extended form, and by DN otherwise. Sender lists never
/// use the extended form (MS-ADTS §3.1.1.3.4.1.5).
fn named(text: &str) -> Option<Member> {
    match crate::ad::split_extended_dn(text) {
        (Some(guid), _) => Some(Member::Key(guid.to_vec())),
        (None, name) => by_name(name),
    }
}

impl MailFacts {
    /// Returns whether any entry is referenced by something other than its key.
    pub(crate) fn has_names(&self) -> bool {
        let forward = match &self.forward {
            Some(ForwardedTo::Member(member)) => Some(member),
            Some(ForwardedTo::Address(_)) | None => None,
        };
        let lists = [self.only.as_deref().unwrap_or_default(), &self.never, &self.delegates];
        let mut all = lists.into_iter().flatten().chain(forward);
        all.any(|member| !matches!(member, Member::Key(_)))
    }
}

pub(crate) fn by_name(text: &str) -> Option<Member> {
    dn::normal(text).map(Member::Dn)
}

fn forward(entry: &Entry) -> Option<ForwardedTo> {
    if let Some(member) = entry.texts("altrecipient").find_map(named) {
        return Some(ForwardedTo::Member(member));
    }
    let address = match entry.text("msexchgenericforwardingaddress") {
        // A mail-enabled user has an account here and an external mailbox. The targetAddress of
        // other types is ignored, because that of a cloud mailbox would send mail to the cloud.
        "" if entry.number("msexchrecipienttypedetails") == Some(MAIL_USER) => {
            entry.text("targetaddress")
        }
        address => address,
    };
    let address = match address.split_once(':') {
        Some((kind, address)) if kind.eq_ignore_ascii_case("smtp") => address,
        Some(_) => return None,
        None => address,
    };
    address.contains('@').then(|| ForwardedTo::Address(address.trim().to_owned()))
}

/// Converts a limit in kilobytes to bytes. Exchange uses -1 or the maximum integer for unlimited.
fn kilobytes(entry: &Entry, name: &str) -> Option<u64> {
    let number = entry.number(name).filter(|number| (1..i64::from(i32::MAX)).contains(number))?;
    u64::try_from(number).ok()?.checked_mul(1_024)
}

/// A label and a predicate for entries that a preview counts.
type Counted = (&'static str, fn(&MailFacts) -> bool);

pub(crate) const COUNTED: &[Counted] = &[
    ("hidden from the address book", |facts| facts.hidden),
    ("shared mailboxes", |facts| facts.mailbox == Mailbox::Shared),
    ("mailboxes of people with an account in another domain", |facts| {
        facts.mailbox == Mailbox::Linked
    }),
    ("closed to senders from outside", |facts| facts.inside),
    ("to which only some may write", |facts| facts.only.is_some() && !facts.moderated),
    ("moderated: only the moderators may write", |facts| facts.moderated),
    ("whose mail is forwarded", |facts| facts.forward.is_some()),
    ("with a mailbox size of their own", |facts| facts.quota.is_some()),
];

#[cfg(test)]
mod tests {
    use posthouse_directory::SourceKind;

    use super::*;
    use crate::options::SourceOptions;

    const ANNA: &str = "<GUID=04030201-0605-0807-090a-0b0c0d0e0f10>;<SID=S-1-5-21-1>;CN=Anna,DC=x";

    fn facts(group: bool, attributes: &[(&str, &str)]) -> MailFacts {
        let values = |value: &str| vec![value.as_bytes().to_vec()];
        let attributes = attributes.iter().map(|(name, value)| ((*name).to_owned(), values(value)));
        let options = Options::new(SourceKind::ActiveDirectory, SourceOptions::default());
        MailFacts::of_exchange(&Entry::new("CN=a", attributes), &options, group)
    }

    #[test]
    fn what_exchange_has_written_is_understood() {
        let anna = Member::Key((1..=16).collect());
        let nothing = MailFacts::default();
        let only = |members: &[Member]| Some(members.to_vec());
        for (group, attributes, want) in [
            (true, &[][..], nothing.clone()),
            (
                true,
                &[("msExchRequireAuthToSendTo", "TRUE")][..],
                MailFacts { inside: true, ..nothing.clone() },
            ),
            (true, &[("legacyExchangeDN", "/o=x")], MailFacts { inside: true, ..nothing.clone() }),
            (false, &[("legacyExchangeDN", "/o=x")], nothing.clone()),
            (
                true,
                &[("legacyExchangeDN", "/o=x"), ("msExchRequireAuthToSendTo", "FALSE")],
                nothing.clone(),
            ),
            (
                false,
                &[("msExchHideFromAddressLists", "TRUE")],
                MailFacts { hidden: true, ..nothing.clone() },
            ),
            (
                true,
                &[("authOrig", ANNA)],
                MailFacts { only: only(std::slice::from_ref(&anna)), ..nothing.clone() },
            ),
            (
                true,
                &[("dLMemSubmitPerms", "CN=x")],
                MailFacts { only: only(&[Member::Dn("cn=x".into())]), ..nothing.clone() },
            ),
            // An unresolvable sender does not open the group to everyone.
            (true, &[("authOrig", "nobody")], MailFacts { only: only(&[]), ..nothing.clone() }),
            (
                true,
                &[("unauthOrig", ANNA)],
                MailFacts { never: vec![anna.clone()], ..nothing.clone() },
            ),
            (
                true,
                &[("msExchEnableModeration", "TRUE"), ("msExchModeratedByLink", ANNA)],
                MailFacts {
                    moderated: true,
                    only: only(std::slice::from_ref(&anna)),
                    ..nothing.clone()
                },
            ),
            (
                true,
                &[("msExchEnableModeration", "TRUE"), ("managedBy", ANNA)],
                MailFacts {
                    moderated: true,
                    only: only(std::slice::from_ref(&anna)),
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
                MailFacts {
                    mailbox: Mailbox::Shared,
                    delegates: vec![anna.clone()],
                    ..nothing.clone()
                },
            ),
            (
                false,
                &[("msExchRecipientTypeDetails", "34359738368")],
                MailFacts { mailbox: Mailbox::Shared, ..nothing.clone() },
            ),
            (
                false,
                &[("msExchRecipientTypeDetails", "2")],
                MailFacts { mailbox: Mailbox::Linked, ..nothing.clone() },
            ),
            (
                false,
                &[("altRecipient", ANNA), ("deliverAndRedirect", "TRUE")],
                MailFacts {
                    forward: Some(ForwardedTo::Member(anna.clone())),
                    copy: true,
                    ..nothing.clone()
                },
            ),
            (
                false,
                &[("msExchGenericForwardingAddress", "SMTP:a@b.test")],
                MailFacts {
                    forward: Some(ForwardedTo::Address("a@b.test".into())),
                    ..nothing.clone()
                },
            ),
            (false, &[("msExchGenericForwardingAddress", "x400:c=de")], nothing.clone()),
            (
                false,
                &[("msExchRecipientTypeDetails", "128"), ("targetAddress", "SMTP:a@b.test")],
                MailFacts {
                    forward: Some(ForwardedTo::Address("a@b.test".into())),
                    ..nothing.clone()
                },
            ),
            (false, &[("targetAddress", "SMTP:a@c.mail.onmicrosoft.com")], nothing.clone()),
            (
                false,
                &[("sAMAccountName", "hmueller"), ("mailNickname", "Chief")],
                MailFacts { nickname: "Chief".into(), ..nothing.clone() },
            ),
            (false, &[("sAMAccountName", "anna"), ("mailNickname", "Anna")], nothing.clone()),
            (
                false,
                &[("mDBUseDefaults", "FALSE"), ("mDBOverHardQuotaLimit", "2048")],
                MailFacts { quota: Some(2 << 20), ..nothing.clone() },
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
                MailFacts { largest_message: Some(10 << 20), ..nothing },
            ),
        ] {
            assert_eq!(facts(group, attributes), want, "{attributes:?}");
        }
    }
}
