//! Selects the Outlook export that is merged into the user's default calendar.

use super::names;
use crate::SourceFolder;

/// A file that Outlook marked as the main calendar of a mailbox. The mailbox need not be the
/// user's, because the export of a colleague's or a room's calendar has the same mark.
pub(super) struct PrimaryCalendar {
    /// The position in the list of folders.
    pub(super) index: usize,
    pub(super) file_name: String,
    pub(super) owner: Option<String>,
}

fn local_part(name: &str) -> String {
    name.split('@').next().unwrap_or_default().to_lowercase()
}

impl PrimaryCalendar {
    fn belongs_to(&self, user: &str) -> bool {
        let stem = names::extension(&self.file_name).0;
        self.owner.as_deref().into_iter().chain([stem]).any(|it| local_part(it) == local_part(user))
    }
}

/// Gives the name of the default calendar to the only candidate, or else to the user's own ones.
pub(super) fn rename(folders: &mut [SourceFolder], candidates: &[PrimaryCalendar], user: &str) {
    for candidate in candidates.iter().filter(|it| candidates.len() == 1 || it.belongs_to(user)) {
        if let Some(folder) = folders.get_mut(candidate.index) {
            folder.path = vec!["Calendar".to_owned()];
        }
    }
}
