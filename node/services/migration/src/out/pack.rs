//! Packs exported files into one byte stream.

use std::{
    io::{self, Write},
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use tokio::sync::{Semaphore, mpsc};
use zip::{
    CompressionMethod, DateTime, ZipWriter,
    write::{FullFileOptions, StreamWriter},
};

use super::{Packing, Written};

/// The number of bytes that are packed in one batch.
const PORTION: usize = 256 << 10;
/// All exports together use at most one CPU core, so that interactive users have priority.
static PACKING: Semaphore = Semaphore::const_new(1);
/// The ZIP extra field for a UTC timestamp. Mail servers use the modification time of a Maildir
/// file as the arrival time of the message.
const EXTENDED_TIME: u16 = 0x5455;

/// One element of the stream. With [`ExportPacking::Pieces`], each is a line of JSON.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Piece {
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
    End(Written),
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

pub(super) struct Sink {
    zip: Option<Box<Zip>>,
    packed: Buffer,
    waiting: Vec<(Piece, Vec<u8>)>,
    size: usize,
    sender: mpsc::Sender<io::Result<Bytes>>,
}

impl Sink {
    pub(super) fn new(packing: Packing, sender: mpsc::Sender<io::Result<Bytes>>) -> Self {
        let packed = Buffer::default();
        let zip =
            (packing == Packing::Zip).then(|| Box::new(ZipWriter::new_stream(packed.clone())));
        Self { zip, packed, waiting: Vec::new(), size: 0, sender }
    }

    pub(super) async fn folder(&mut self, path: &str) -> io::Result<()> {
        self.add(Piece::Folder(path.to_owned()), Vec::new()).await
    }

    /// Starts a file of unknown size.
    pub(super) async fn file(&mut self, path: String, time: i64) -> io::Result<()> {
        self.add(Piece::File { path, time, is_large: true }, Vec::new()).await
    }

    pub(super) async fn bytes(&mut self, bytes: Vec<u8>) -> io::Result<()> {
        self.add(Piece::Bytes(bytes.len()), bytes).await
    }

    pub(super) async fn whole(
        &mut self,
        path: String,
        time: i64,
        bytes: Vec<u8>,
    ) -> io::Result<()> {
        self.add(Piece::File { path, time, is_large: false }, Vec::new()).await?;
        self.bytes(bytes).await
    }

    pub(super) async fn end(mut self, written: Written) -> io::Result<()> {
        self.waiting.push((Piece::End(written), Vec::new()));
        self.send().await
    }

    async fn add(&mut self, piece: Piece, bytes: Vec<u8>) -> io::Result<()> {
        self.size += bytes.len() + 200;
        self.waiting.push((piece, bytes));
        if self.size < PORTION { Ok(()) } else { self.send().await }
    }

    async fn send(&mut self) -> io::Result<()> {
        let (mut zip, mut packed, waiting) =
            (self.zip.take(), self.packed.clone(), std::mem::take(&mut self.waiting));
        let turn = PACKING.acquire().await;
        let packing = tokio::task::spawn_blocking(move || {
            for (piece, bytes) in waiting {
                match zip.take() {
                    Some(open) => zip = zipped(open, piece, &bytes)?,
                    None => {
                        serde_json::to_writer(&mut packed, &piece)?;
                        packed.write_all(b"\n")?;
                        packed.write_all(&bytes)?;
                    }
                }
            }
            io::Result::Ok(zip)
        });
        (self.zip, self.size) = (packing.await??, 0);
        drop(turn);
        let bytes = std::mem::take(&mut *self.packed.0.lock());
        self.sender.send(Ok(bytes.into())).await.map_err(|_| io::Error::other("nobody takes it"))
    }
}

/// Writes a frame to the archive. Returns `None` after the final frame.
fn zipped(mut zip: Box<Zip>, piece: Piece, bytes: &[u8]) -> io::Result<Option<Box<Zip>>> {
    let options = FullFileOptions::default();
    match piece {
        Piece::Folder(path) => zip.add_directory(path, options.unix_permissions(0o700))?,
        Piece::File { path, time, is_large } => {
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
        Piece::Bytes(_) => zip.write_all(bytes)?,
        Piece::End(_) => return Ok(zip.finish().map(|_| None)?),
    }
    Ok(Some(zip))
}

fn dos_time(seconds: i64) -> Option<DateTime> {
    let at = OffsetDateTime::from_unix_timestamp(seconds).ok()?;
    DateTime::from_date_and_time(
        at.year().try_into().ok()?,
        at.month().into(),
        at.day(),
        at.hour(),
        at.minute(),
        at.second(),
    )
    .ok()
}
