//! Opens a PST or OST file, and adds its folders to a walk.

use std::sync::Arc;

use posthouse_pst::{PstFile, TargetUser};
use posthouse_remote_storage::display_path;

use super::{
    FolderLayout, pst_copy,
    pst_folders::{self, PstFolder},
    run_blocking,
    walk::FolderWalker,
};
use crate::SourceError;

const BEGUN_WITH_READPST: &str = "This migration began to import the file with readpst, which is no \
    longer included, and continuing would duplicate its items. Remove the file from the source if \
    its import is complete. Otherwise, delete what was imported from it and create a new migration";

impl FolderWalker<'_> {
    pub(super) async fn visit_pst(
        &mut self,
        file: &str,
        size: u64,
        parent: &[String],
    ) -> Result<(), SourceError> {
        // Mail is converted only once, so a failed lookup must stop the run before anything is
        // stored with a placeholder.
        let resolver = (self.files.target.load_resolver)().await?;
        let user = TargetUser { addresses: self.files.target.addresses.clone(), resolver };
        let directory =
            pst_copy::copy(&*self.files.storage, (file, size), &self.files.scratch).await?;
        let copy = directory.path().join(pst_copy::COPY_NAME);
        let pst = run_blocking(move || pst_folders::open(&copy)).await?;
        let pst = pst.map_err(|error| SourceError::FolderUnreadable(error.to_string()))?;
        if pst_folders::was_read_with_readpst(&pst, file, &self.files.target) {
            return Err(SourceError::FolderUnreadable(BEGUN_WITH_READPST.into()));
        }
        self.files.pst_copies.push(directory);
        self.add_pst_folders(pst, user, file, parent);
        Ok(())
    }

    fn add_pst_folders(&mut self, pst: PstFile, user: TargetUser, file: &str, parent: &[String]) {
        let name = display_path(file);
        self.listing
            .problems
            .extend(pst.problems.iter().map(|it| pst_folders::file_problem(&name, it)));
        self.files.notes.extend(pst.notes.iter().map(|it| pst_folders::file_problem(&name, it)));
        let pst = Arc::new(pst);
        let user = Arc::new(user);
        for (index, folder) in
            pst_folders::source_folders(&pst, file, parent).into_iter().enumerate()
        {
            let layout =
                FolderLayout::Pst(PstFolder { file: pst.clone(), index, user: user.clone() });
            self.add(folder.key, folder.path, folder.role, layout);
        }
    }
}
