//! Chooses the reader for a PST or OST file, and adds the file's folders to a walk.

use std::sync::Arc;

use posthouse_pst::{PstError, PstFile, TargetUser};
use posthouse_remote_storage::display_path;
use tempfile::TempDir;

use super::{
    FolderLayout, pst,
    pst_folders::{self, PstFolder},
    run_blocking,
    walk::FolderWalker,
};
use crate::{ImportProblem, SourceError};

const READPST_LOSSES: &str = "The file is read with readpst, which loses the privacy, attendees, \
    exceptions and time zones of events, and skips tasks, notes and contact groups";
const UNDER_WAY: &str = "this migration began to import it with readpst, and another reader would \
    duplicate its items";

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
        let directory = pst::copy(&*self.files.storage, (file, size), &self.files.scratch).await?;
        let copy = directory.path().join(pst::COPY_NAME);
        let reason = match run_blocking(move || pst_folders::open(&copy)).await? {
            Ok(pst) if pst_folders::was_read_with_readpst(&pst, file, &self.files.target) => {
                UNDER_WAY.to_owned()
            }
            Ok(pst) => {
                self.files.unpacked.push(directory);
                self.add_pst_folders(pst, user, file, parent);
                return Ok(());
            }
            // The fault is not in the file, and readpst would duplicate what earlier runs imported.
            Err(error @ PstError::Io(_)) => {
                return Err(SourceError::FolderUnreadable(error.to_string()));
            }
            Err(error) => error.to_string(),
        };
        match self.add_readpst_folders(directory, (file, size), parent).await {
            Err(SourceError::FolderUnreadable(error)) => Err(SourceError::FolderUnreadable(
                format!("{error}. readpst is needed, because {reason}"),
            )),
            result => result.inspect(|()| {
                self.note(file, &format!("{READPST_LOSSES}. The reason is that {reason}"))
            }),
        }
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

    async fn add_readpst_folders(
        &mut self,
        directory: TempDir,
        (file, size): (&str, u64),
        parent: &[String],
    ) -> Result<(), SourceError> {
        let unpacked = pst::unpack(directory, size, &self.files.readpst).await?;
        self.files.unpacked.push(unpacked.directory);
        let problem = |reason| ImportProblem { subject: display_path(file), reason };
        self.listing.problems.extend(unpacked.problems.into_iter().map(problem));
        for ((path, extension), all) in unpacked.folders {
            self.add(
                pst::folder_key(file, &path, &extension),
                [parent, &path].concat(),
                pst::role(&extension).unwrap_or_default(),
                FolderLayout::Readpst(all),
            );
        }
        Ok(())
    }
}
