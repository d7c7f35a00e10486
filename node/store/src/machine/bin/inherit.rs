//! Transfers the recoverable items and the audit log of a mailbox. Folder names are rewritten to
//! the names that the folders have in the transfer target.

use super::super::{Step, Stop, heir::heirs_name, objects::folder_name};
use crate::{
    FolderUse, Property, read,
    rows::{
        FolderRow, MailboxRow,
        sack::{Label, ROOT},
    },
    trail::Traces,
};

impl Step<'_> {
    /// Returns the recovery folder in the transfer target that receives the items of this one under
    /// the same UIDs.
    pub(in crate::machine) fn heirs_sack(
        &self,
        heir: &mut MailboxRow,
        sack: &FolderRow,
        under: &str,
    ) -> Result<FolderRow, Stop> {
        let id = sack.folder.id;
        let name = format!("{ROOT}{}", crate::inherited(id.0));
        let made = match FolderRow::by_name(self.db, heir, &name)? {
            Some(known) => known.folder.id,
            None => self.add_folder(heir, &name, FolderUse::Bin, false)?,
        };
        // The properties are copied for every batch, because more items may have been deleted since
        // the last one.
        let mut properties = read::properties(self.db, id)?;
        for one in properties.iter_mut().filter(|one| one.name == Property::NAME) {
            one.value = one.value.take().map(|name| format!("{name} ({under})"));
        }
        self.set_properties(made, &properties)?;
        let mut label = Label::load(self.db, id)?;
        label.name = match label.purpose.is_mail() {
            true => heirs_name(under, &label.name, label.from),
            false => {
                folder_name(label.purpose, &crate::inherited(label.from.0)).unwrap_or_default()
            }
        };
        label.save(self.db, made)?;
        self.any_folder(heir, made)
    }

    /// Transfers one batch of the audit log and returns whether there was anything to transfer.
    pub(in crate::machine) fn hand_over_trail(
        &self,
        source: &MailboxRow,
        heir: &MailboxRow,
        under: &str,
    ) -> Result<bool, Stop> {
        let rows = read::trail::rows(self.db, source, 0)?;
        for row in &rows {
            if let Ok(mut traces) = postcard::from_bytes::<Traces>(&row.bytes) {
                traces.from = format!("{under}/{}", traces.from);
                traces.to = traces.to.map(|to| format!("{under}/{to}"));
                self.add_traces(heir, row.at, &traces)?;
            }
        }
        let Some(last) = rows.last() else { return Ok(false) };
        self.forget_trail(source, last.number)?;
        Ok(true)
    }
}
