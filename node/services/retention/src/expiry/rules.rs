//! Validates retention rules and finds the rule that applies to a folder.

use std::collections::BTreeMap;

use posthouse_directory::RetentionPolicy;
use posthouse_store::{Folder, FolderUse};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::RetentionError;

/// The maximum retention period: 100 years.
const MAX_DAYS: u32 = 36_500;
/// The minimum period of the rule for all folders, so that a typing error cannot empty a mailbox.
const MIN_DAYS_ALL_FOLDERS: u32 = 30;
/// The maximum number of folders with their own rule.
const MAX_FOLDERS: usize = 100;
const MAX_FOLDER_NAME_BYTES: usize = 1000;

/// Retention periods in days. An omitted value is inherited from the level above, and 0 disables
/// the rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RetentionRules {
    /// How long deleted items remain recoverable. The maximum is 365 and the default is 30. It
    /// cannot be set for individual users.
    pub bin: Option<u32>,
    /// The retention period for Junk and its subfolders.
    pub junk: Option<u32>,
    /// The retention period for Trash and its subfolders.
    pub trash: Option<u32>,
    /// The retention period for Sent and its subfolders.
    pub sent: Option<u32>,
    /// The retention period for all mail folders without their own rule. The minimum is 30.
    pub all: Option<u32>,
    /// Retention periods for individual folders, by full name, such as `Lists/News`.
    pub folders: BTreeMap<String, u32>,
}

impl From<RetentionPolicy> for RetentionRules {
    fn from(
        RetentionPolicy { recoverable_items, junk, trash, sent, all, folders }: RetentionPolicy,
    ) -> Self {
        Self { bin: recoverable_items, junk, trash, sent, all, folders }
    }
}

/// Validates a full folder name and converts it to the form that the store uses.
fn normalise_folder_name(name: &str) -> Result<String, RetentionError> {
    let mut levels: Vec<&str> = name.trim().trim_matches('/').split('/').collect();
    let is_bad = |level: &&str| level.is_empty() || level.contains(char::is_control);
    if name.len() > MAX_FOLDER_NAME_BYTES || levels.iter().any(is_bad) {
        let text = "specify the full path of the folder, such as Lists/News";
        return Err(RetentionError::Invalid("folders", text.into()));
    }
    if let Some(first) = levels.first_mut().filter(|first| first.eq_ignore_ascii_case("inbox")) {
        *first = "INBOX";
    }
    Ok(levels.join("/"))
}

impl RetentionRules {
    /// Validates the rules and converts them to their stored form.
    pub fn validate(self, is_user_policy: bool) -> Result<RetentionPolicy, RetentionError> {
        let Self { bin: recoverable_items, junk, trash, sent, all, folders } = self;
        let bad = |field, text: String| Err(RetentionError::Invalid(field, text));
        if is_user_policy && recoverable_items.is_some() {
            return bad(
                "bin",
                "the retention period of recoverable items can be set for a \
                domain, but not for a user"
                    .into(),
            );
        }
        if recoverable_items > Some(RetentionPolicy::MAX_RECOVERY_DAYS) {
            return bad(
                "bin",
                format!(
                    "recoverable items can be kept for at most {} days",
                    RetentionPolicy::MAX_RECOVERY_DAYS
                ),
            );
        }
        if all.is_some_and(|days| (1..MIN_DAYS_ALL_FOLDERS).contains(&days)) {
            return bad(
                "all",
                format!(
                    "the retention period for all folders must be at least \
                     {MIN_DAYS_ALL_FOLDERS} days"
                ),
            );
        }
        if folders.len() > MAX_FOLDERS {
            return bad(
                "folders",
                format!("at most {MAX_FOLDERS} folders can have their own retention period"),
            );
        }
        let named = folders.values().max().copied();
        let each =
            [("junk", junk), ("trash", trash), ("sent", sent), ("all", all), ("folders", named)];
        if let Some((field, _)) = each.into_iter().find(|(_, days)| *days > Some(MAX_DAYS)) {
            return bad(
                field,
                format!(
                    "a retention period must not exceed {MAX_DAYS} days; 0 means that mail never \
                     expires"
                ),
            );
        }
        let folders =
            folders.into_iter().map(|(name, days)| Ok((normalise_folder_name(&name)?, days)));
        Ok(RetentionPolicy {
            recoverable_items,
            junk,
            trash,
            sent,
            all,
            folders: folders.collect::<Result<_, RetentionError>>()?,
        })
    }
}

/// Returns whether any rule deletes mail.
pub(super) fn expires_mail(rules: &RetentionPolicy) -> bool {
    let special = [rules.junk, rules.trash, rules.sent, rules.all].into_iter().flatten();
    special.chain(rules.folders.values().copied()).any(|days| days > 0)
}

/// The retention rules for the folders of one mailbox.
pub(super) struct FolderPolicy<'a> {
    rules: &'a RetentionPolicy,
    uses: BTreeMap<&'a str, FolderUse>,
}

/// Yields a full folder name, followed by the names of its ancestors.
fn ancestors(name: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(name), |name| name.rsplit_once('/').map(|(above, _)| above))
}

impl<'a> FolderPolicy<'a> {
    pub(super) fn new(rules: &'a RetentionPolicy, folders: &'a [Folder]) -> Self {
        Self { rules, uses: folders.iter().map(|one| (one.name.as_str(), one.purpose)).collect() }
    }

    /// Returns the retention period of a folder in days. The rule of the nearest ancestor applies,
    /// and a rule by name takes precedence over a rule by special use.
    pub(super) fn days(&self, folder: &Folder) -> Option<u32> {
        let own = |name: &str| {
            self.rules.folders.get(name).copied().or(match self.uses.get(name) {
                Some(FolderUse::Junk) => self.rules.junk,
                Some(FolderUse::Trash) => self.rules.trash,
                Some(FolderUse::Sent) => self.rules.sent,
                _ => None,
            })
        };
        ancestors(&folder.name).find_map(own).or(self.rules.all).filter(|days| *days > 0)
    }

    /// Returns whether a folder is removed once it is empty. This applies to subfolders of Junk or
    /// Trash that have a retention period.
    pub(super) fn is_removed_when_empty(&self, folder: &Folder) -> bool {
        let is_junk_or_trash =
            |name| matches!(self.uses.get(name), Some(FolderUse::Junk | FolderUse::Trash));
        folder.purpose == FolderUse::None
            && self.days(folder).is_some()
            && ancestors(&folder.name).skip(1).any(is_junk_or_trash)
    }
}
