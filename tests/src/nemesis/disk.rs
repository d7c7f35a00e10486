//! A loop-mounted ext4 file system for one node. It can be filled or made read-only without
//! affecting other processes.

use std::{
    fs::{self, OpenOptions},
    io::Write,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};

/// A loop-mounted image file. Dropping it unmounts the file system.
pub struct LoopDisk {
    mount: PathBuf,
    image: PathBuf,
    number: u32,
    ballast: PathBuf,
    read_only: bool,
}

fn run(program: &str, arguments: &[&str]) -> Result<()> {
    let output = Command::new(program)
        .args(arguments)
        .output()
        .with_context(|| format!("{program} is missing"))?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program} {}: {}", arguments.join(" "), error.trim());
    Ok(())
}

impl LoopDisk {
    /// Creates a file system of the given size in `folder` and mounts it there.
    pub fn new(folder: &Path, megabytes: u64) -> Result<Self> {
        fs::create_dir_all(folder)?;
        let (image, mount) = (folder.join("image"), folder.join(MOUNT_DIR));
        fs::create_dir_all(&mount)?;
        fs::File::create(&image)?.set_len(megabytes << 20)?;
        let text = |path: &Path| path.to_string_lossy().into_owned();
        run("mkfs.ext4", &["-q", "-F", "-m", "0", &text(&image)])?;
        run("mount", &["-o", "loop", &text(&image), &text(&mount)])?;
        let ballast = mount.join("ballast");
        Ok(Self { mount, image, number: 0, ballast, read_only: false })
    }

    /// Returns the mount point.
    pub fn path(&self) -> &Path {
        &self.mount
    }

    /// Returns whether at least half of the file system is free.
    pub fn is_half_free(&self) -> Result<bool> {
        let now = nix::sys::statvfs::statvfs(&self.mount)?;
        Ok(now.blocks_available() * 2 >= now.blocks())
    }

    /// Consumes all free space.
    pub fn fill(&self) -> Result<()> {
        // Allocation is much faster than writing. The writes below take whatever it leaves.
        let _ = self.fill_leaving(16);
        let mut file = OpenOptions::new().create(true).append(true).open(&self.ballast)?;
        let mut chunk = vec![0x5a; 8 << 20];
        while chunk.len() >= 4096 {
            // Writes are expected to fail once the disk is nearly full.
            if file.write_all(&chunk).is_err() {
                chunk.truncate(chunk.len() / 4);
            }
        }
        Ok(())
    }

    /// Consumes free space until only `megabytes` remain.
    pub fn fill_leaving(&self, megabytes: u64) -> Result<()> {
        let now = nix::sys::statvfs::statvfs(&self.mount)?;
        let free = now.blocks_available() * now.fragment_size();
        let taken = free.saturating_sub(megabytes << 20);
        let file =
            OpenOptions::new().create(true).truncate(true).write(true).open(&self.ballast)?;
        let length = i64::try_from(taken)?;
        Ok(nix::fcntl::fallocate(&file, nix::fcntl::FallocateFlags::empty(), 0, length)?)
    }

    /// Releases the space that was consumed.
    pub fn free(&self) -> Result<()> {
        if self.ballast.exists() {
            fs::remove_file(&self.ballast)?;
        }
        Ok(())
    }

    /// Makes the file system reject writes, as it does on a failed device, or makes it writable
    /// again.
    pub fn set_read_only(&mut self, read_only: bool) -> Result<()> {
        if self.read_only == read_only {
            return Ok(());
        }
        let mount = self.mount.to_string_lossy().into_owned();
        if read_only {
            // This is what ext4 does after an error. An ordinary read-only remount is rejected
            // while files are open.
            run("mount", &["-o", "remount,abort", &mount])?;
        } else {
            run("umount", &[&mount])?;
            // The image is copied to a new file, because the aborted file system stays in the
            // kernel as long as another process has it mounted in its own namespace.
            self.number += 1;
            let old = std::mem::replace(
                &mut self.image,
                self.mount.with_file_name(format!("image-{}", self.number)),
            );
            let image = self.image.to_string_lossy().into_owned();
            run("cp", &["--sparse=always", &old.to_string_lossy(), &image])?;
            fs::remove_file(old)?;
            // e2fsck replays the journal. Exit code 1 means that errors were corrected.
            let status =
                Command::new("e2fsck").args(["-p", &image]).stdout(Stdio::null()).status()?;
            ensure!(matches!(status.code(), Some(0 | 1)), "e2fsck ended with {status}");
            run("mount", &["-o", "loop", &image, &mount])?;
        }
        self.read_only = read_only;
        Ok(())
    }
}

/// The name of the mount point within a disk's directory.
const MOUNT_DIR: &str = "disk";

/// Unmounts the disk in `folder`, if it is mounted.
pub fn unmount(folder: &Path) {
    let _ = run("umount", &["-l", &folder.join(MOUNT_DIR).to_string_lossy()]);
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        if let Some(folder) = self.mount.parent() {
            unmount(folder);
        }
    }
}
