//! Runs real SMB, NFS and S3 servers, each with a small disk, in namespaces that are removed when
//! the test ends.

use std::{
    fs,
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use posthouse_remote_storage::{StorageErrorKind, StorageLocation};
use posthouse_tests::clients::wait_for;

pub(crate) const SECRET: &str = "Gr\u{fc}n-und-blau-7";
/// The environment variable that marks the test process inside the namespaces and names its working
/// directory.
const LAB_DIR_VAR: &str = "POSTHOUSE_PLACES_LAB";

pub(crate) fn run(line: &str, folder: &Path) {
    let status = Command::new("sh").args(["-ec", line]).current_dir(folder).status().unwrap();
    assert!(status.success(), "{line}");
}

/// Re-executes the calling test in namespaces whose only network is loopback, and runs `test` there
/// with a working directory.
pub(crate) fn run_isolated(test: impl AsyncFnOnce(&Path)) {
    if let Some(lab) = std::env::var_os(LAB_DIR_VAR).map(PathBuf::from) {
        run(
            "ip link set lo up; echo '127.0.0.1 localhost s3.test backups.s3.test' >hosts; mount --bind hosts /etc/hosts",
            &lab,
        );
        return tokio::runtime::Runtime::new().unwrap().block_on(test(&lab));
    }
    posthouse_tests::netns::check_prerequisites().unwrap();
    // The servers are installed here, while the network is still reachable.
    run("tools/need-places >/dev/null", Path::new(env!("CARGO_MANIFEST_DIR")));
    let lab = tempfile::tempdir().unwrap();
    let status = Command::new("setpriv")
        .args(
            "--pdeathsig KILL unshare --net --mount --pid --fork --kill-child --mount-proc"
                .split(' '),
        )
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", std::thread::current().name().unwrap(), "--nocapture"])
        .env(LAB_DIR_VAR, lab.path())
        .status();
    assert!(status.unwrap().success());
    assert!(lab.path().join("hosts").exists(), "the test inside did not run");
}

pub(crate) struct StorageServer {
    /// One of `folder`, `smb`, `nfs` and `s3`.
    pub(crate) kind: &'static str,
    pub(crate) lab: PathBuf,
    child: Option<Child>,
}

impl StorageServer {
    pub(crate) fn new(kind: &'static str, lab: &Path) -> Self {
        // The directory also exists on the underlying disk, as it would beneath a mount that has
        // disappeared.
        let disk = "mkdir -p disk/mail held; truncate -s 96M image; mkfs.ext4 -q -m 0 -N 8000 image
            mount -o loop image held; chmod 777 held; mount --bind held disk";
        run(disk, lab);
        if kind == "folder" {
            fs::create_dir(lab.join("disk/mail")).unwrap();
        }
        Self { kind, lab: lab.to_owned(), child: None }
    }

    /// Starts the server and waits until it responds for this location.
    pub(crate) async fn start(&mut self, location: &StorageLocation) {
        if self.kind != "folder" {
            let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("lab/place-server");
            let mut command = Command::new("unshare");
            command.args(["--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]);
            command.arg(script).arg(self.kind).arg(&self.lab).env("PLACE_PASSWORD", SECRET);
            self.child = Some(command.stdin(Stdio::null()).spawn().unwrap());
        } else if !self.lab.join("disk/lost+found").exists() {
            run("mount --bind held disk", &self.lab);
        }
        let storage = location.open(SECRET).unwrap();
        let responds = async || {
            storage
                .list("")
                .await
                .err()
                .is_none_or(|e| e.kind != StorageErrorKind::Unavailable)
                .then_some(())
        };
        if wait_for("the server", responds).await.is_err() {
            run("tail -n 20 *.log || :", &self.lab);
            panic!("{:?}", storage.list("").await);
        }
    }

    /// Stops the server abruptly, as a crash would.
    pub(crate) async fn stop(&mut self) {
        let Some(mut child) = self.child.take() else { return run("umount disk", &self.lab) };
        let init_pid =
            fs::read_to_string(format!("/proc/{0}/task/{0}/children", child.id())).unwrap();
        // Killing the init process of a PID namespace kills all its other processes before the wait
        // returns.
        run(&format!("kill -KILL {init_pid}"), &self.lab);
        child.wait().unwrap();
        assert!(
            [445, 2049, 9000].iter().all(|port| TcpStream::connect(("127.0.0.1", *port)).is_err())
        );
    }

    pub(crate) fn fill(&self) {
        run(
            "cat /dev/zero >held/ballast 2>/dev/null || :; sync -f held; cat /dev/zero >>held/ballast 2>/dev/null || :",
            &self.lab,
        );
    }

    pub(crate) fn free_space(&self) {
        run("rm held/ballast; sync -f held", &self.lab);
    }
}
