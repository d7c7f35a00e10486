//! Tests a disk failure on the leader.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use super::*;
use crate::env::{Disk, File, OpenMode};

/// Wraps the real disk, and fails every sync while `broken` is set.
struct FailingDisk {
    disk: Arc<dyn Disk>,
    broken: Arc<AtomicBool>,
}

struct FailingFile {
    file: Arc<dyn File>,
    broken: Arc<AtomicBool>,
}

impl File for FailingFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buffer, offset)
    }

    fn write_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_at(data, offset)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        match self.broken.load(Ordering::SeqCst) {
            true => Err(io::Error::other("the disk is broken")),
            false => self.file.sync_data(),
        }
    }
}

impl Disk for FailingDisk {
    fn open(&self, path: &Path, how: OpenMode) -> io::Result<Arc<dyn File>> {
        let file = self.disk.open(path, how)?;
        Ok(Arc::new(FailingFile { file, broken: self.broken.clone() }))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.disk.create_dir_all(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        self.disk.list(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_dir(dir)
    }

    fn free_space(&self, path: &Path) -> io::Result<u64> {
        self.disk.free_space(path)
    }

    fn lock(&self, dir: &Path) -> io::Result<Box<dyn Send + Sync>> {
        self.disk.lock(dir)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_failed_disk_steps_down_and_reports_error() {
    let (switch, dir) = (Switch::default(), tempfile::tempdir().unwrap());
    let broken = Arc::new(AtomicBool::new(false));
    let mut env = Environment::real();
    env.disk = Arc::new(FailingDisk { disk: env.disk, broken: broken.clone() });
    let (path, network) = (dir.path().join("log"), switch.port(1));
    let options = NodeOptions { id: NodeId(1), log: path, network, level: crate::LEVEL };
    let node = Node::open(env, options).await.unwrap();
    let group = start_group(&node, dir.path(), true).await;
    let others = [Member::start(&switch, 2).await, Member::start(&switch, 3).await];
    for id in [2, 3] {
        group.add_learner(NodeId(id)).await.unwrap();
    }
    group.set_voters([1, 2, 3].map(NodeId).into()).await.unwrap();
    others[0].group.submit(command("one")).await.unwrap();
    broken.store(true, Ordering::SeqCst);
    let start = Instant::now();
    // The other members may commit the command, but the failed node never acknowledges it.
    let _ = group.propose(command("two")).await;
    assert!(!group.leads());
    others[0].group.submit(command("three")).await.unwrap();
    println!("another leads {:?} after the failure", start.elapsed());
    assert!(
        group.status().failed.is_some_and(|reason| reason.contains("broken")),
        "{:?}",
        group.status()
    );
    assert!(!group.status().quorum);
    let refused = group.propose(command("four")).await;
    assert!(matches!(refused, Err(ProposeError::Storage(_))), "{refused:?}");
}
