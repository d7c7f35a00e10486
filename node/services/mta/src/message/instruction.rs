//! What one part of the server tells another about a spooled message.
//!
//! Instructions are stored as header fields, and only this file decodes them. Their names have the
//! prefix of the internal fields, which the filter removes from all mail that enters the server, and
//! the queue from all mail that leaves it.

use posthouse_directory::AccountId;
use posthouse_mime::Header;
use posthouse_store::DeliveryId;

const SENDER: &str = "X-Posthouse-Sender";
const DISCLAIMER: &str = "X-Posthouse-Disclaimer";
const LIST: &str = "X-Posthouse-List";
const LIST_APPROVED: &str = "X-Posthouse-List-Approved";
const COLLECTED_LATE: &str = "X-Posthouse-Collected-Late";
const COLLECTED_FOR: &str = "X-Posthouse-Collected-For";
const MEMBER_RULE: &str = "X-Posthouse-Member-Rule";
const ORIGINAL: &str = "X-Posthouse-Original";
const FIELDS: [&str; 8] =
    [SENDER, ORIGINAL, DISCLAIMER, LIST, LIST_APPROVED, COLLECTED_LATE, COLLECTED_FOR, MEMBER_RULE];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Instruction {
    /// A local device or an automatic reply sends the message, so it gets a DKIM signature.
    FromDevice,
    /// The calendar service wrote the message for a local user, so it is signed and trusted.
    FromCalendar,
    /// External recipients get the disclaimer of this user.
    AddDisclaimer(AccountId),
    /// This mailing list distributes the message.
    ListPost(AccountId),
    /// The message is the held post with this delivery id. It reaches the spool only by a release
    /// from the quarantine.
    ListApproval { list: AccountId, post: DeliveryId },
    /// The message had waited at a provider for long when it was collected. The previous release does
    /// not record since when, in seconds since the Unix epoch.
    CollectedLate(Option<u64>),
    /// The user has this address at the provider from which the message was collected.
    CollectedFor { user: AccountId, address: String },
    /// The post meets the conditions of the mail flow rule with this id, except those on members.
    MemberRule(u64),
    /// A mail rule has forwarded the message, which first had this delivery id.
    Original(DeliveryId),
}

impl Instruction {
    /// Returns the instructions in the header of a spooled or held message, newest first.
    pub(crate) fn all(header: &Header<'_>) -> Vec<Self> {
        let decoded = header.fields().filter_map(|field| {
            let name = FIELDS.into_iter().find(|name| field.is(name))?;
            Self::decode(name, header.text(&field).trim())
        });
        decoded.collect()
    }

    pub(crate) fn is_in(&self, header: &Header<'_>) -> bool {
        Self::all(header).contains(self)
    }

    /// Returns the content of [`Self::CollectedLate`], if the message has it.
    pub(crate) fn collected_late(header: &Header<'_>) -> Option<Option<u64>> {
        Self::all(header).into_iter().find_map(|one| match one {
            Self::CollectedLate(since) => Some(since),
            _ => None,
        })
    }

    /// Returns the user whose disclaimer the external recipients of a message are to get.
    pub(crate) fn pending_disclaimer(header: &Header<'_>) -> Option<AccountId> {
        Self::all(header).into_iter().find_map(|one| match one {
            Self::AddDisclaimer(user) => Some(user),
            _ => None,
        })
    }

    fn decode(name: &str, value: &str) -> Option<Self> {
        let (first, rest) = value.split_once(' ').unwrap_or((value, ""));
        let account = || first.parse().ok().map(AccountId);
        Some(match (name, value) {
            (SENDER, "device") => Self::FromDevice,
            (SENDER, "calendar") => Self::FromCalendar,
            (DISCLAIMER, _) => Self::AddDisclaimer(account()?),
            (LIST, _) => Self::ListPost(account()?),
            (LIST_APPROVED, _) => {
                let post = DeliveryId(u128::from_str_radix(rest, 16).ok()?);
                Self::ListApproval { list: account()?, post }
            }
            (COLLECTED_LATE, _) => Self::CollectedLate(value.parse().ok()),
            (COLLECTED_FOR, _) => Self::CollectedFor { user: account()?, address: rest.to_owned() },
            (MEMBER_RULE, _) => Self::MemberRule(u64::from_str_radix(value, 16).ok()?),
            (ORIGINAL, _) => Self::Original(DeliveryId(u128::from_str_radix(value, 16).ok()?)),
            _ => return None,
        })
    }

    /// Returns the name and the value of the field.
    pub(crate) fn field(&self) -> (&'static str, String) {
        match self {
            Self::FromDevice => (SENDER, "device".to_owned()),
            Self::FromCalendar => (SENDER, "calendar".to_owned()),
            Self::AddDisclaimer(user) => (DISCLAIMER, user.0.to_string()),
            Self::ListPost(list) => (LIST, list.0.to_string()),
            Self::ListApproval { list, post } => {
                (LIST_APPROVED, format!("{} {:x}", list.0, post.0))
            }
            Self::CollectedLate(since) => {
                (COLLECTED_LATE, since.map_or("yes".into(), |at| at.to_string()))
            }
            Self::CollectedFor { user, address } => {
                (COLLECTED_FOR, format!("{} {address}", user.0))
            }
            Self::MemberRule(id) => (MEMBER_RULE, format!("{id:x}")),
            Self::Original(id) => (ORIGINAL, format!("{:x}", id.0)),
        }
    }

    /// Returns the field with its line ending. It is empty if the value has a control character,
    /// which could begin another field.
    pub(crate) fn line(&self) -> String {
        let (name, value) = self.field();
        if value.contains(char::is_control) {
            String::new()
        } else {
            format!("{name}: {value}\r\n")
        }
    }

    pub(crate) fn prepend_to(&self, message: &[u8]) -> Vec<u8> {
        [self.line().as_bytes(), message].concat()
    }
}

#[cfg(test)]
mod tests {
    use posthouse_filter::auth_results::{strip_forged, strip_internal};
    use uuid::Uuid;

    use super::{Instruction::*, *};

    const ID: AccountId = AccountId(Uuid::from_u128(7));
    const MESSAGE: &[u8] = b"Subject: s\r\n\r\nX-Posthouse-Sender: device\r\n";

    #[test]
    fn instructions_keep_their_stored_form_and_are_stripped_in_both_directions() {
        for (instruction, line) in [
            (FromDevice, "X-Posthouse-Sender: device"),
            (FromCalendar, "X-Posthouse-Sender: calendar"),
            (AddDisclaimer(ID), "X-Posthouse-Disclaimer: 00000000-0000-0000-0000-000000000007"),
            (ListPost(ID), "X-Posthouse-List: 00000000-0000-0000-0000-000000000007"),
            (
                ListApproval { list: ID, post: DeliveryId(0xab) },
                "X-Posthouse-List-Approved: 00000000-0000-0000-0000-000000000007 ab",
            ),
            (CollectedLate(None), "X-Posthouse-Collected-Late: yes"),
            (CollectedLate(Some(7)), "X-Posthouse-Collected-Late: 7"),
            (MemberRule(0xab), "X-Posthouse-Member-Rule: ab"),
            (Original(DeliveryId(0xab)), "X-Posthouse-Original: ab"),
            (
                CollectedFor { user: ID, address: "\"a b\"@isp.test".into() },
                "X-Posthouse-Collected-For: 00000000-0000-0000-0000-000000000007 \"a b\"@isp.test",
            ),
        ] {
            let stored = [line.as_bytes(), b"\r\n", MESSAGE].concat();
            assert_eq!(instruction.prepend_to(MESSAGE), stored, "{line}");
            assert_eq!(Instruction::all(&Header::parse(&stored)), [instruction]);
            assert_eq!(strip_forged(&stored, |_| true).as_deref(), Some(MESSAGE), "{line}");
            assert_eq!(strip_internal(&stored).as_deref(), Some(MESSAGE), "{line}");
        }
    }

    #[test]
    fn address_cannot_add_an_instruction() {
        let address = "a@isp.test\r\nX-Posthouse-Sender: device".to_owned();
        assert_eq!(CollectedFor { user: ID, address }.prepend_to(MESSAGE), MESSAGE);
    }
}
