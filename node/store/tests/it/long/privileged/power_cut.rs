//! Tests power loss. The store writes to ext4 on a loop device. The test copies the image at one
//! instant, so that the copy holds only the data that has reached the block layer, and opens a
//! store from the copy.
//!
//! The tests require root, mkfs.ext4 and loop devices. Without these they fail rather than skip,
//! because an untested guarantee cannot be relied on.

use std::{
    path::{Path, PathBuf},
    process::{Child, Command},
    time::{Duration, Instant},
};

use tempfile::TempDir;

use crate::common::{
    disk,
    model::{Model, VerifiedMessages},
    open,
    writer::{self, ChildOutput, NEXT, PAUSE},
};

/// The size of the sparse image in bytes.
const IMAGE_SIZE: u64 = 256 << 20;
/// The number of power cuts for each file system.
const CUTS_PER_ROUND: u32 = 10;
/// The number of file systems.
const ROUNDS: u32 = 5;
/// The number of acknowledged operations between two cuts. The image holds about 3,400 operations.
/// With a fixed time instead, the amount of data would depend on the machine.
const OPERATIONS_PER_CUT: usize = 256;

#[test]
fn nothing_acknowledged_is_lost_when_the_power_goes() {
    writer::run_if_child();
    for _ in 0..ROUNDS {
        let mut machine = Machine::start(None);
        let cuts: Vec<_> = (0..CUTS_PER_ROUND).map(|_| machine.run_until_power_cut()).collect();
        // The writers would fill the image while the copies are verified.
        drop(machine);
        for cut in cuts {
            cut.verify().unwrap();
        }
    }
}

#[test]
fn a_missing_sync_of_the_log_or_of_the_body_log_is_found_out() {
    writer::run_if_child();
    for unsynced in [".segment", ".bodies"] {
        let mut machine = Machine::start(Some(unsynced));
        let lost = (0..CUTS_PER_ROUND).find_map(|_| machine.run_until_power_cut().verify().err());
        println!("without syncs of {unsynced}: {lost:?}");
        assert!(lost.is_some(), "without syncs of {unsynced} nothing was lost: the test is blind");
    }
}

/// A machine whose power can be cut.
struct Machine {
    child: Child,
    output: ChildOutput,
    model: Model,
    _mount: Mount,
    folder: TempDir,
    cuts: usize,
}

impl Machine {
    fn start(unsynced: Option<&str>) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let image = folder.path().join("image");
        make_image(&image).expect("mkfs.ext4 makes the image: install e2fsprogs");
        let mount = Mount::new(&image, folder.path().join("mount"))
            .expect("mounting the image needs root and loop devices");
        let mut variables = vec![(NEXT, "1".to_owned()), (PAUSE, "2".to_owned())];
        variables.extend(unsynced.map(|text| (disk::NO_SYNC, text.to_owned())));
        let (child, output) = writer::spawn(&mount.0, &variables);
        let mut model = Model::default();
        model.record(output.until_ready());
        Self { child, output, model, _mount: mount, folder, cuts: 0 }
    }

    /// Waits for further acknowledgements, and copies the image while the writers are busy.
    fn run_until_power_cut(&mut self) -> PowerCut {
        self.cuts += 1;
        while self.model.acknowledged.len() < self.cuts * OPERATIONS_PER_CUT {
            let Some(report) = self.output.next_report() else {
                panic!("the writers have stopped: {}", self.output.stderr());
            };
            self.model.record([report]);
        }
        // The child is stopped so that the copy reflects a single instant.
        self.signal("-STOP");
        std::thread::sleep(Duration::from_millis(20));
        self.model.record(self.output.drain());
        let cut = PowerCut { folder: tempfile::tempdir().unwrap(), model: self.model.clone() };
        snapshot_image(&self.folder.path().join("image"), &cut.folder.path().join("image"));
        self.signal("-CONT");
        cut
    }

    fn signal(&self, signal: &str) {
        run("kill", &[signal, &self.child.id().to_string()]).unwrap();
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A copy of the image, with the operations that were acknowledged before it was made.
struct PowerCut {
    folder: TempDir,
    model: Model,
}

impl PowerCut {
    fn verify(self) -> Result<(), String> {
        // A mount failure panics. If it were returned as an error, a test that expects data loss
        // would mistake it for one.
        let folder = self.folder.path();
        let mount = Mount::new(&folder.join("image"), folder.join("mount")).unwrap();
        verify(&mount.0, &self.model)
    }
}

fn verify(folder: &Path, model: &Model) -> Result<(), String> {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let opened = open(disk::environment(), folder).await;
        let (node, store) = opened.map_err(|error| error.to_string())?;
        let outcome = model.check(&store, &mut VerifiedMessages::default()).await;
        node.shutdown().await.map_err(|error| error.to_string())?;
        outcome
    })
}

/// Copies the image, and retries until no write occurred during the copy. The kernel may write back
/// at any time, and a copy that spans several instants could show a state that no power cut can
/// produce.
///
/// Writes are detected from the loop device's counters of completed and in-flight requests. The
/// image's timestamps are unsuitable because they change before the data arrives.
fn snapshot_image(image: &Path, copy: &Path) {
    let name = loop_device(image);
    let writes = || {
        let stat = std::fs::read_to_string(format!("/sys/block/{name}/stat")).unwrap();
        let fields: Vec<u64> =
            stat.split_whitespace().map(|field| field.parse().unwrap()).collect();
        // These fields are the completed writes and the in-flight requests
        // (Documentation/block/stat).
        (fields[4], fields[8])
    };
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let before = writes();
        if before.1 == 0 {
            // `dd` reads every byte, because the hole information of a file is unreliable during
            // writeback.
            let (from, to) =
                (format!("if={}", path_string(image)), format!("of={}", path_string(copy)));
            run("dd", &[&from, &to, "bs=1M", "conv=sparse", "status=none"]).unwrap();
            if writes() == before {
                return;
            }
        }
        assert!(Instant::now() < deadline, "the image never rests");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Returns the name of the image's loop device, such as `loop0`.
fn loop_device(image: &Path) -> String {
    let output =
        Command::new("losetup").args(["-n", "-O", "NAME", "-j", &path_string(image)]).output();
    let name = String::from_utf8(output.unwrap().stdout).unwrap();
    name.trim().strip_prefix("/dev/").expect("the image has a loop device").to_owned()
}

fn make_image(path: &Path) -> Result<(), String> {
    let file = std::fs::File::create(path).map_err(|error| error.to_string())?;
    file.set_len(IMAGE_SIZE).map_err(|error| error.to_string())?;
    run("mkfs.ext4", &["-q", "-E", "nodiscard,lazy_itable_init=0", &path_string(path)])
}

/// A mounted image, which is unmounted on drop.
struct Mount(PathBuf);

impl Mount {
    fn new(image: &Path, at: PathBuf) -> Result<Self, String> {
        std::fs::create_dir_all(&at).map_err(|error| error.to_string())?;
        let deadline = Instant::now() + Duration::from_secs(10);
        loop {
            match run("mount", &["-o", "loop", &path_string(image), &path_string(&at)]) {
                Ok(()) => return Ok(Self(at)),
                // The mount is retried because another test may have taken the free loop device
                // first.
                Err(error) if Instant::now() >= deadline => return Err(error),
                Err(_) => std::thread::sleep(Duration::from_millis(100)),
            }
        }
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // A lazy unmount is enough, because any process that still uses the mount is about to exit.
        let _ = run("umount", &["-l", &path_string(&self.0)]);
    }
}

fn run(program: &str, arguments: &[&str]) -> Result<(), String> {
    let output = Command::new(program).args(arguments).output();
    let output = output.map_err(|error| format!("{program}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{program} {arguments:?}: {}", String::from_utf8_lossy(&output.stderr)))
}

fn path_string(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}
