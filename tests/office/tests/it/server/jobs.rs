//! The background jobs that an administrator's request starts. The test runs each when it is due.

use std::{fs, sync::Arc};

use posthouse_backup::{
    BackupPlans, BackupRunner, HeaderFactory,
    file::BackupHeader,
    restore::{self, RestoreService},
};
use posthouse_cluster::Timestamp;
use posthouse_mta::tracking::TrackingEvent;
use posthouse_retention::removal::RemovalRunner;
use posthouse_testkit::{DOMAIN, HOST, eventually};

use super::Server;

impl Server {
    /// Waits until message tracking has written all events, which it does in order.
    pub(crate) fn flush_tracking(&self) {
        let ids = [format!("{:016x}", rand::random::<u64>())];
        let at = self.node.env.clock.now().0;
        self.tracker.record(TrackingEvent { id: ids[0].clone(), at, ..TrackingEvent::default() });
        let count = async || self.tracker.events_of(&ids).unwrap().len();
        self.runtime.block_on(eventually("the end of tracking", count, |count| *count > 0));
    }

    pub(crate) fn run_removals(&self) {
        let mut runner = RemovalRunner::new(self.node.directory.clone(), &self.node.stores);
        self.runtime.block_on(Box::pin(runner.run())).unwrap();
    }

    /// Creates an empty folder for backups, and returns its path.
    pub(crate) fn create_backup_target(&self) -> String {
        let folder = self.node.data_dir().join("target");
        fs::create_dir(&folder).unwrap();
        folder.display().to_string()
    }

    fn backup_plans(&self) -> BackupPlans {
        let node = &self.node;
        BackupPlans::new(node.directory.clone(), node.auth.clone(), node.env.clone())
    }

    /// Runs the requested backups, and returns their number.
    pub(crate) async fn run_backups(&self) -> usize {
        let auth = self.node.auth.clone();
        let header: HeaderFactory = Arc::new(move |at: Timestamp| BackupHeader {
            version: "0.0.0-test".into(),
            domain: DOMAIN.into(),
            host: HOST.into(),
            site: "main".into(),
            at,
            vault_key: auth.vault_key().to_vec(),
            certificates: Vec::new(),
        });
        let folder = self.node.data_dir().join("backups");
        let runner = BackupRunner::new(self.node.state(), self.backup_plans(), folder, header);
        Box::pin(runner.run_due_jobs()).await
    }

    /// Runs the requested previews and restores.
    pub(crate) async fn run_restores(&self) {
        let state = self.node.state();
        let service = RestoreService::new(state.directory, state.stores, self.backup_plans());
        let scratch = self.node.data_dir().join(restore::SCRATCH_FOLDER);
        let runner = Box::pin(restore::run(service.clone(), state.node, scratch));
        let active = async || service.list().iter().filter(|one| one.state.is_active()).count();
        tokio::select! {
            () = runner => unreachable!("the runner ends only when it is dropped"),
            _ = eventually("the end of the restore", active, |count| *count == 0) => {}
        }
    }
}
