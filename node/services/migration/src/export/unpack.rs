//! Writes the files of an export that is streamed as [`super::ExportPacking::Pieces`].

use std::{
    fs::{DirBuilder, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Component, Path, PathBuf},
    time::{Duration, SystemTime},
};

use super::{ExportSummary, pack::Frame};

const MAX_LINE: usize = 64 << 10;

/// Unpacks an export into a directory, with permissions for the owner only. It never overwrites a
/// file.
pub struct Unpacker {
    root: PathBuf,
    line: Vec<u8>,
    /// The number of file bytes that precede the next JSON line.
    remaining: usize,
    file: Option<(File, SystemTime)>,
    summary: Option<ExportSummary>,
}

fn invalid(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

impl Unpacker {
    pub fn new(root: &Path) -> Self {
        Self { root: root.to_owned(), line: Vec::new(), remaining: 0, file: None, summary: None }
    }

    /// Processes the next bytes of the stream.
    pub fn feed(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let length = match self.remaining {
                0 => bytes.iter().position(|byte| *byte == b'\n').map_or(bytes.len(), |at| at + 1),
                remaining => remaining.min(bytes.len()),
            };
            let part;
            (part, bytes) = bytes.split_at(length);
            if self.remaining > 0 {
                self.file
                    .as_mut()
                    .ok_or_else(|| invalid("the export contains data outside of any file"))?
                    .0
                    .write_all(part)?;
                self.remaining -= length;
                continue;
            }
            self.line.extend_from_slice(part);
            if self.line.ends_with(b"\n") || self.line.len() > MAX_LINE {
                let frame = serde_json::from_slice(&std::mem::take(&mut self.line))?;
                self.handle_frame(frame)?;
            }
        }
        Ok(())
    }

    fn handle_frame(&mut self, frame: Frame) -> io::Result<()> {
        if let Some((file, time)) = self.file.take_if(|_| !matches!(frame, Frame::Bytes(_))) {
            file.set_modified(time)?;
        }
        let create_dir =
            |folder: &Path| DirBuilder::new().recursive(true).mode(0o700).create(folder);
        match frame {
            Frame::Bytes(length) => self.remaining = length,
            Frame::Folder(path) => create_dir(&self.resolve(&path)?)?,
            Frame::File { path, time, .. } => {
                let path = self.resolve(&path)?;
                path.parent().map(create_dir).transpose()?;
                let file =
                    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
                self.file = Some((
                    file,
                    SystemTime::UNIX_EPOCH + Duration::from_secs(time.max(0).unsigned_abs()),
                ));
            }
            Frame::End(summary) => self.summary = Some(summary),
        }
        Ok(())
    }

    fn resolve(&self, path: &str) -> io::Result<PathBuf> {
        match Path::new(path).components().all(|part| matches!(part, Component::Normal(_))) {
            true => Ok(self.root.join(path)),
            false => Err(invalid("a file name points outside the target folder")),
        }
    }

    /// Syncs the files to disk and returns the summary. Fails if the stream was truncated.
    pub fn finish(self) -> io::Result<ExportSummary> {
        let summary = self
            .summary
            .ok_or_else(|| invalid("the export is incomplete: see the node's log for the cause"))?;
        nix::unistd::syncfs(File::open(&self.root)?)?;
        Ok(summary)
    }
}
