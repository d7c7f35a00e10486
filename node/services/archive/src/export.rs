//! Exports search results as a streamed ZIP file.

mod verify;

use std::{
    io::{self, Write},
    mem,
    sync::Arc,
};

use bytes::Bytes;
use data_encoding::HEXLOWER;
use parking_lot::Mutex;
use posthouse_store::{ArchiveRecord, MailboxId, UidSet, Volume};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use zip::{
    ZipWriter,
    write::{SimpleFileOptions, StreamWriter},
};

use crate::{
    ArchiveError, ArchiveSearcher, ArchivedMessage, Result, SearchQuery, ediscovery::VolumeSearch,
    rows::hash, views::format_time,
};
pub use verify::{ExportVerification, verify_export};

/// The prefix of the audit log entry that records an export's fingerprint.
pub const EXPORT_AUDIT_PREFIX: &str = "an export of the archive is complete, with the fingerprint ";
/// The maximum number of messages in one export. The limit is needed because the ZIP central
/// directory stays in memory until the export ends.
const MAX_EXPORT_MESSAGES: u64 = 100_000;
const CHECKSUMS_FILE: &str = "SHA256SUMS";
const METADATA_FILE: &str = "export.json";

/// The JSON file that accompanies an exported message.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Sidecar {
    #[serde(flatten)]
    envelope: ArchivedMessage,
    /// The hash of [`Self::record`], which the next record in the volume refers to.
    record_blake3: String,
    /// The stored record in hexadecimal. All other fields are derived from it.
    record: String,
}

impl Sidecar {
    fn from_record(volume: MailboxId, record: &[u8]) -> Option<Self> {
        let envelope = ArchivedMessage::from_record(volume, &ArchiveRecord::decode(record)?)?;
        Some(Self {
            envelope,
            record_blake3: HEXLOWER.encode(&hash(record).0),
            record: HEXLOWER.encode(record),
        })
    }
}

/// The metadata of an export.
#[derive(Debug, Default, Serialize, Deserialize)]
struct ExportMetadata {
    made: String,
    by: String,
    question: String,
    messages: u64,
    /// The messages that should have been exported but could not be.
    problems: Vec<String>,
}

/// An export that has been recorded in the audit log and is ready to be downloaded.
pub struct ArchiveExport {
    searcher: ArchiveSearcher,
    metadata: ExportMetadata,
    found: Vec<(Volume, UidSet)>,
}

impl ArchiveSearcher {
    /// Logs the export and finds the messages to include.
    pub async fn export(&self, query: &SearchQuery) -> Result<ArchiveExport> {
        query.validate()?;
        self.audit(format!("started an archive export of {}", query.describe())).await?;
        let (filter, mut found, mut count) = (self.filter(query), Vec::new(), 0);
        let (volumes, mut unexamined) = (self.archive.stores.volumes().await?, 0);
        for volume in volumes.into_iter().filter(|volume| query.may_match(volume)) {
            let mut finder =
                VolumeSearch::new(&self.archive, (volume, volume.last), (query, &filter));
            let mut numbers = Vec::new();
            while let Some(rows) = finder.next(1000).await? {
                count += rows.len() as u64;
                if count > MAX_EXPORT_MESSAGES {
                    let text = format!(
                        "the export would contain more than {MAX_EXPORT_MESSAGES} messages: \
                         choose a shorter period"
                    );
                    return Err(ArchiveError::Invalid(text));
                }
                numbers.extend(rows.iter().map(|row| row.stored.number));
            }
            unexamined += finder.unexamined;
            found.push((volume, UidSet::from_uids(numbers.into_iter().rev())));
        }
        let made = format_time(self.archive.env.clock.now().0);
        let metadata = ExportMetadata {
            made,
            by: self.name(),
            question: query.describe(),
            problems: Vec::from_iter((unexamined > 0).then(|| format!("the attachments of {unexamined} messages were not searched, because they were not indexed yet"))),
            ..ExportMetadata::default()
        };
        Ok(ArchiveExport { searcher: self.clone(), metadata, found })
    }
}

impl ArchiveExport {
    /// Streams the ZIP file in chunks. A failed export ends with the error and is not a valid ZIP
    /// file.
    pub fn stream(self) -> mpsc::Receiver<Result<Bytes>> {
        let (out, chunks) = mpsc::channel(2);
        let spawner = self.searcher.archive.env.spawner.clone();
        let work = async move {
            if let Err(error) = self.write(&out).await {
                // The receiver may have been dropped.
                let _ = out.send(Err(error)).await;
            }
        };
        spawner.spawn("archive-export", Box::pin(work));
        chunks
    }

    async fn write(self, out: &mpsc::Sender<Result<Bytes>>) -> Result<()> {
        let Self { searcher, mut metadata, found } = self;
        let (archive, mut packer) = (&searcher.archive, ZipPacker::new());
        let send = async |chunk| out.send(Ok(chunk)).await.map_err(export_error);
        for (volume, numbers) in found {
            let mut rows = archive.rows(volume, numbers);
            while let Some(batch) = rows.next(200).await? {
                for row in batch {
                    let (envelope, message) = match archive.read_message(&volume, &row).await {
                        Err(ArchiveError::Damaged(problem)) => {
                            metadata.problems.push(problem);
                            continue;
                        }
                        other => other?,
                    };
                    let name = format!("{}/{}", volume.id.month(), envelope.id);
                    let pack = move || {
                        let sidecar = serde_json::to_vec_pretty(&Sidecar::from_record(
                            volume.id, &row.bytes,
                        ))?;
                        packer.add(&format!("{name}.eml"), &message)?;
                        packer.add(&format!("{name}.json"), &sidecar)?;
                        io::Result::Ok(packer)
                    };
                    packer = archive
                        .env
                        .blocking(pack)
                        .await
                        .map_err(export_error)?
                        .map_err(export_error)?;
                    metadata.messages += 1;
                    send(packer.buffer.take()).await?;
                }
            }
        }
        let count = metadata.messages;
        let finished = archive.env.blocking(move || packer.finish(&metadata)).await;
        let (end, fingerprint) = finished.map_err(export_error)?.map_err(export_error)?;
        searcher.audit(format!("{EXPORT_AUDIT_PREFIX}{fingerprint}: {count} messages")).await?;
        send(end).await
    }
}

fn export_error(error: impl std::fmt::Display) -> ArchiveError {
    ArchiveError::Unavailable(format!("the export failed: {error}"))
}

/// Compressed bytes that have not been sent yet.
#[derive(Clone, Default)]
struct SharedBuffer(Arc<Mutex<Vec<u8>>>);

impl SharedBuffer {
    fn take(&self) -> Bytes {
        mem::take(&mut *self.0.lock()).into()
    }
}

impl Write for SharedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct ZipPacker {
    zip: ZipWriter<StreamWriter<SharedBuffer>>,
    buffer: SharedBuffer,
    /// The checksums in `sha256sum` format.
    sums: String,
}

impl ZipPacker {
    fn new() -> Self {
        let buffer = SharedBuffer::default();
        Self { zip: ZipWriter::new_stream(buffer.clone()), buffer, sums: String::new() }
    }

    /// Adds a file and returns its SHA-256 hash.
    fn add(&mut self, name: &str, bytes: &[u8]) -> io::Result<String> {
        self.zip.start_file(name, SimpleFileOptions::default().compression_level(Some(1)))?;
        self.zip.write_all(bytes)?;
        let sum = HEXLOWER.encode(digest(&SHA256, bytes).as_ref());
        self.sums += &format!("{sum}  {name}\n");
        Ok(sum)
    }

    /// Returns the remaining bytes and the hash of the checksum file.
    fn finish(mut self, metadata: &ExportMetadata) -> io::Result<(Bytes, String)> {
        self.add(METADATA_FILE, &serde_json::to_vec_pretty(metadata)?)?;
        let sums = mem::take(&mut self.sums);
        let fingerprint = self.add(CHECKSUMS_FILE, sums.as_bytes())?;
        self.zip.finish()?;
        Ok((self.buffer.take(), fingerprint))
    }
}
