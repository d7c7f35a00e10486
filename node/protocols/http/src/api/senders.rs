//! Sender restrictions of groups.

use posthouse_directory::{Account, Change, Writers};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::accounts::qualified;
use crate::{Context, Problem};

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
    /// Returns the effective restriction of a group.
    pub(crate) fn of(context: &Context, group: &Account) -> Self {
        Self::name(group, &context.directory.writers(group.id))
    }

    fn name(group: &Account, writers: &Writers) -> Self {
        match (writers.inside, writers.only.as_deref(), writers.never.as_slice()) {
            (false, None, []) => Self::Anyone,
            (true, None, []) => Self::Inside,
            (_, Some([only]), []) if *only == group.id => Self::Members,
            _ => Self::Some,
        }
    }

    /// Returns the changes that set this restriction and write an audit entry. The list is empty if
    /// the restriction is unchanged.
    pub(crate) fn set(self, context: &Context, group: &Account) -> Result<Vec<Change>, Problem> {
        let decided = context.directory.own_writers(group.id);
        let (writers, text) = match self {
            Self::Directory if decided.is_none() => return Ok(Vec::new()),
            now if now == Self::of(context, group) => return Ok(Vec::new()),
            Self::Directory => (None, "whom the directory says"),
            Self::Anyone => (Some(Writers::default()), "everybody"),
            Self::Inside => {
                (Some(Writers { inside: true, ..Writers::default() }), "whoever signs on here")
            }
            Self::Members => {
                (Some(Writers { only: Some(vec![group.id]), ..Writers::default() }), "its members")
            }
            Self::Some => {
                let text =
                    "only a directory names single senders: anyone, inside, members or directory";
                return Err(Problem::invalid("senders", text));
            }
        };
        let text = format!("to group {} may write: {text}", qualified(context, group));
        Ok(vec![Writers::set(group.id, writers.as_ref()), Change::Audit(text)])
    }
}
