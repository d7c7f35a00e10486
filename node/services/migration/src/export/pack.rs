//! Packs exported files into one byte stream.

use std::{
    io::{self, Write},
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_mime::utc;
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, mpsc};
use zip::{
    CompressionMethod, DateTime, ZipWriter,
    write::{FullFileOptions, StreamWriter},
};

use super::{ExportPacking, ExportSummary};

/// The number of bytes that are packed in one batch.
const BATCH_BYTES: usize = 256 << 10;
/// All exports together use at most one CPU core, so that interactive users have priority.
static PACK_PERMIT: Semaphore = Semaphore::const_new(1);
/// The ZIP extra field for a UTC timestamp. Mail servers use the modification time of a Maildir
/// file as the arrival time of the message.
const EXTENDED_TIME: u16 = 0x5455;

/// One element of the stream. With [`ExportPacking::Pieces`], each is a line of JSON.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Frame {
    Folder(String),
    /// Starts a file, which continues until the next one starts. `is_large` is true if it may
    /// exceed 4 GB.
    File {
        path: String,
        time: i64,
        is_large: bool,
    },
    /// This number of bytes of the current file follow.
    Bytes(usize),
    End(ExportSummary),
}

#[derive(Clone, Default)]
struct Buffer(Arc<Mutex<Vec<u8>>>);

impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

type Zip = ZipWriter<StreamWriter<Buffer>>;

pub(super) struct ExportSink {
    zip: Option<Box<Zip>>,
    packed: Buffer,
    pending: Vec<(Frame, Vec<u8>)>,
    size: usize,
    sender: mpsc::Sender<io::Result<Bytes>>,
}

impl ExportSink {
    pub(super) fn new(packing: ExportPacking, sender: mpsc::Sender<io::Result<Bytes>>) -> Self {
        let packed = Buffer::default();
        let zip = (packing == ExportPacking::Zip)
            .then(|| Box::new(ZipWriter::new_stream(packed.clone())));
        Self { zip, packed, pending: Vec::new(), size: 0, sender }
    }

    pub(super) async fn add_directory(&mut self, path: &str) -> io::Result<()> {
        self.add(Frame::Folder(path.to_owned()), Vec::new()).await
    }

    /// Starts a file of unknown size.
    pub(super) async fn start_file(&mut self, path: String, time: i64) -> io::Result<()> {
        self.add(Frame::File { path, time, is_large: true }, Vec::new()).await
    }

    pub(super) async fn write_bytes(&mut self, bytes: Vec<u8>) -> io::Result<()> {
        self.add(Frame::Bytes(bytes.len()), bytes).await
    }

    pub(super) async fn add_file(
        &mut self,
        path: String,
        time: i64,
        bytes: Vec<u8>,
    ) -> io::Result<()> {
        self.add(Frame::File { path, time, is_large: false }, Vec::new()).await?;
        self.write_bytes(bytes).await
    }

    pub(super) async fn finish(mut self, summary: ExportSummary) -> io::Result<()> {
        self.pending.push((Frame::End(summary), Vec::new()));
        self.send().await
    }

    async fn add(&mut self, frame: Frame, bytes: Vec<u8>) -> io::Result<()> {
        self.size += bytes.len() + 200;
        self.pending.push((frame, bytes));
        if self.size < BATCH_BYTES { Ok(()) } else { self.send().await }
    }

    async fn send(&mut self) -> io::Result<()> {
        let (mut zip, mut packed, pending) =
            (self.zip.take(), self.packed.clone(), std::mem::take(&mut self.pending));
        let permit = PACK_PERMIT.acquire().await;
        let packing = tokio::task::spawn_blocking(move || {
            for (frame, bytes) in pending {
                match zip.take() {
                    Some(open) => zip = write_to_zip(open, frame, &bytes)?,
                    None => {
                        serde_json::to_writer(&mut packed, &frame)?;
                        packed.write_all(b"\n")?;
                        packed.write_all(&bytes)?;
                    }
                }
            }
            io::Result::Ok(zip)
        });
        (self.zip, self.size) = (packing.await??, 0);
        drop(permit);
        let bytes = std::mem::take(&mut *self.packed.0.lock());
        self.sender
            .send(Ok(bytes.into()))
            .await
            .map_err(|_| io::Error::other("the receiver stopped reading the export"))
    }
}

/// Writes a frame to the archive. Returns `None` after the final frame.
fn write_to_zip(mut zip: Box<Zip>, frame: Frame, bytes: &[u8]) -> io::Result<Option<Box<Zip>>> {
    let options = FullFileOptions::default();
    match frame {
        Frame::Folder(path) => zip.add_directory(path, options.unix_permissions(0o700))?,
        Frame::File { path, time, is_large } => {
            let mut options = options
                .compression_method(CompressionMethod::Deflated)
                .compression_level(Some(1))
                .large_file(is_large)
                .unix_permissions(0o600)
                .last_modified_time(dos_time(time).unwrap_or_default());
            let seconds = u32::try_from(time).unwrap_or(0).to_le_bytes();
            options.add_extra_field(EXTENDED_TIME, [&[1][..], &seconds].concat(), false)?;
            zip.start_file(path, options)?;
        }
        Frame::Bytes(_) => zip.write_all(bytes)?,
        Frame::End(_) => return Ok(zip.finish().map(|_| None)?),
    }
    Ok(Some(zip))
}

fn dos_time(seconds: i64) -> Option<DateTime> {
    let at = utc::date_time(seconds)?;
    let [month, day, hour, minute, second] =
        [at.month(), at.day(), at.hour(), at.minute(), at.second()].map(i8::unsigned_abs);
    DateTime::from_date_and_time(at.year().try_into().ok()?, month, day, hour, minute, second).ok()
}
