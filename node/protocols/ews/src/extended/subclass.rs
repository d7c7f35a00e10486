//! The subclass of a folder, such as `IPF.Note.Archive`, which is stored as an extended property.

use super::{Changes, Subject};
use crate::{edit::Edit, error::Result, lookup::Folder, session::Session};

/// PidTagContainerClass is derived from the field, so no client can write or read this key directly.
const KEY: &str = "FolderClass";

/// Returns the change that stores the `FolderClass` of an edit, which has been validated.
pub(super) fn changes(edit: &Edit<'_>) -> Changes {
    let change = edit.text("FolderClass").map(|class| {
        let class = class.trim();
        let is_subclass = class.matches('.').count() > 1;
        (KEY.to_owned(), Vec::from_iter(is_subclass.then(|| class.to_owned())))
    });
    Vec::from_iter(change)
}

/// Returns the `FolderClass` that a client has given a folder, if it is a subclass.
pub(crate) async fn folder_subclass(session: &Session, folder: &Folder) -> Result<Option<String>> {
    if matches!(folder, Folder::Virtual(..)) {
        return Ok(None);
    }
    let mut stored = Subject::Folder(folder).stored(session).await?;
    Ok(stored.remove(KEY).and_then(|mut values| values.pop()))
}
