//! Who may write to a group.

use posthouse_directory::{Account, Change, Writers};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::accounts::qualified;
use crate::{Context, Problem};

/// Who may write to the addresses of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Senders {
    /// Everybody, from outside too.
    Anyone,
    /// Whoever signs on here.
    Inside,
    /// Members of the group.
    Members,
    /// Some people whom the directory names. To be given only where it is so already.
    Some,
    /// What the directory says that the group comes from. Only to be given.
    Directory,
}

impl Senders {
    /// As it is for a group.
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

    /// What makes it so and says so in the audit log; nothing if it is.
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
