//! Sender restrictions of groups.

use posthouse_directory::{Account, Change, SenderRestrictions};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::accounts::qualified_name;
use crate::{HttpContext, Problem};

/// The senders who may send mail to a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Senders {
    /// Anyone, including external senders.
    Anyone,
    /// Authenticated users.
    Inside,
    /// Members of the group.
    Members,
    /// Specific senders that the external directory lists. This value is accepted only if it is
    /// already in effect.
    Some,
    /// Reverts to the restriction from the group's external directory. This value is only used in
    /// requests.
    Directory,
}

impl Senders {
    /// Returns the effective restriction of a group. An unreadable one is shown as [`Self::Some`],
    /// so that only a deliberate choice replaces it.
    pub(crate) fn for_group(context: &HttpContext, group: &Account) -> Self {
        let restrictions = context.directory.sender_restrictions(group.id);
        restrictions
            .map_or(Self::Some, |restrictions| Self::from_restrictions(group, &restrictions))
    }

    fn from_restrictions(group: &Account, writers: &SenderRestrictions) -> Self {
        match (writers.authenticated_only, writers.only.as_deref(), writers.never.as_slice()) {
            (false, None, []) => Self::Anyone,
            (true, None, []) => Self::Inside,
            (_, Some([only]), []) if *only == group.id => Self::Members,
            _ => Self::Some,
        }
    }

    /// Returns the changes that set this restriction and write an audit entry. The list is empty if
    /// the restriction is unchanged.
    pub(crate) fn set(
        self,
        context: &HttpContext,
        group: &Account,
    ) -> Result<Vec<Change>, Problem> {
        let local_setting = context.directory.local_sender_restrictions(group.id);
        let (writers, text) = match self {
            Self::Directory if local_setting == Ok(None) => return Ok(Vec::new()),
            now if now == Self::for_group(context, group) => return Ok(Vec::new()),
            Self::Directory => (None, "whom the directory says"),
            Self::Anyone => (Some(SenderRestrictions::default()), "everybody"),
            Self::Inside => (
                Some(SenderRestrictions {
                    authenticated_only: true,
                    ..SenderRestrictions::default()
                }),
                "whoever signs on here",
            ),
            Self::Members => (
                Some(SenderRestrictions {
                    only: Some(vec![group.id]),
                    ..SenderRestrictions::default()
                }),
                "its members",
            ),
            Self::Some => {
                let text =
                    "only a directory names single senders: anyone, inside, members or directory";
                return Err(Problem::invalid("senders", text));
            }
        };
        let text = format!("to group {} may write: {text}", qualified_name(context, group));
        Ok(vec![SenderRestrictions::set(group.id, writers.as_ref()), Change::Audit(text)])
    }
}
