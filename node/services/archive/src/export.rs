//! Exports search results as a streamed ZIP file.

mod check;

use std::{
    io::{self, Write},
    mem,
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_store::{MailboxId, Record, UidSet, Volume};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use zip::{
    ZipWriter,
    write::{SimpleFileOptions, StreamWriter},
};

use crate::{
    ArchiveError, ArchivedMessage, Question, Result, Searcher,
    rows::{hash, hex},
    search::Finder,
    shown::time_in_words,
};
pub use check::{CheckedExport, check_export};

/// The prefix of the audit log entry that records an export's fingerprint.
pub const EXPORT_DONE: &str = "an export of the archive is complete, with the fingerprint ";
/// The maximum number of messages in one export. The ZIP central directory stays in memory until
/// the end.
const MOST: u64 = 100_000;
const SUMS: &str = "SHA256SUMS";
const ABOUT: &str = "export.json";

/// The JSON file that accompanies an exported message.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Beside {
    #[serde(flatten)]
    envelope: ArchivedMessage,
    /// The hash of [`Self::record`], which the next record in the volume refers to.
    record_blake3: String,
    /// The stored record in hexadecimal. All other fields are derived from it.
    record: String,
}

impl Beside {
    fn of(volume: MailboxId, record: &[u8]) -> Option<Self> {
        let envelope = ArchivedMessage::of(volume, &Record::decode(record)?)?;
        Some(Self { envelope, record_blake3: hex(&hash(record).0), record: hex(record) })
    }
}

/// The metadata of an export.
#[derive(Debug, Default, Serialize, Deserialize)]
struct About {
    made: String,
    by: String,
    question: String,
    messages: u64,
    /// The messages that should have been exported but could not be.
    problems: Vec<String>,
}

/// An export that has been recorded in the audit log and is ready to be downloaded.
pub struct Export {
    searcher: Searcher,
    about: About,
    found: Vec<(Volume, UidSet)>,
}

impl Searcher {
    /// Logs the export and finds the messages to include.
    pub async fn export(&self, question: &Question) -> Result<Export> {
        question.check()?;
        self.log(format!("exports from the archive: {}", question.in_words())).await?;
        let (sought, mut found, mut count) = (self.sought(question), Vec::new(), 0);
        let volumes = self.archive.stores.volumes().await?;
        for volume in volumes.into_iter().filter(|volume| question.reaches(volume)) {
            let mut finder = Finder::new(&self.archive, (volume, volume.last), (question, &sought));
            let mut numbers = Vec::new();
            while let Some(rows) = finder.next(1000).await? {
                count += rows.len() as u64;
                if count > MOST {
                    let text =
                        format!("these are more than {MOST} messages: export a shorter time");
                    return Err(ArchiveError::Invalid(text));
                }
                numbers.extend(rows.iter().map(|row| row.stored.number));
            }
            found.push((volume, UidSet::from_uids(numbers.into_iter().rev())));
        }
        let made = time_in_words(self.archive.env.clock.now().0);
        let about =
            About { made, by: self.name(), question: question.in_words(), ..About::default() };
        Ok(Export { searcher: self.clone(), about, found })
    }
}

impl Export {
    /// Streams the ZIP file in chunks. A failed export ends with the error and is not a valid ZIP
    /// file.
    pub fn pieces(self) -> mpsc::Receiver<Result<Bytes>> {
        let (out, pieces) = mpsc::channel(2);
        let spawner = self.searcher.archive.env.spawner.clone();
        let work = async move {
            if let Err(error) = self.write(&out).await {
                // The receiver may have been dropped.
                let _ = out.send(Err(error)).await;
            }
        };
        spawner.spawn("archive-export", Box::pin(work));
        pieces
    }

    async fn write(self, out: &mpsc::Sender<Result<Bytes>>) -> Result<()> {
        let Self { searcher, mut about, found } = self;
        let (archive, mut packer) = (&searcher.archive, Packer::new());
        let send = async |piece| out.send(Ok(piece)).await.map_err(failed);
        for (volume, numbers) in found {
            let mut rows = archive.rows(volume, numbers);
            while let Some(some) = rows.next(200).await? {
                for row in some {
                    let (shown, message) = match archive.message(&volume, &row).await {
                        Err(ArchiveError::Damaged(problem)) => {
                            about.problems.push(problem);
                            continue;
                        }
                        other => other?,
                    };
                    let name = format!("{}/{}", volume.id.month(), shown.id);
                    let pack = move || {
                        let beside = serde_json::to_vec_pretty(&Beside::of(volume.id, &row.bytes))?;
                        packer.add(&format!("{name}.eml"), &message)?;
                        packer.add(&format!("{name}.json"), &beside)?;
                        io::Result::Ok(packer)
                    };
                    packer = archive.env.blocking(pack).await.map_err(failed)?.map_err(failed)?;
                    about.messages += 1;
                    send(packer.written.take()).await?;
                }
            }
        }
        let count = about.messages;
        let finished = archive.env.blocking(move || packer.finish(&about)).await;
        let (end, fingerprint) = finished.map_err(failed)?.map_err(failed)?;
        searcher.log(format!("{EXPORT_DONE}{fingerprint}: {count} messages")).await?;
        send(end).await
    }
}

fn failed(error: impl std::fmt::Display) -> ArchiveError {
    ArchiveError::Unavailable(format!("the export broke off: {error}"))
}

/// Compressed bytes that have not been sent yet.
#[derive(Clone, Default)]
struct Written(Arc<Mutex<Vec<u8>>>);

impl Written {
    fn take(&self) -> Bytes {
        mem::take(&mut *self.0.lock()).into()
    }
}

impl Write for Written {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Packer {
    zip: ZipWriter<StreamWriter<Written>>,
    written: Written,
    /// The checksums in `sha256sum` format.
    sums: String,
}

impl Packer {
    fn new() -> Self {
        let written = Written::default();
        Self { zip: ZipWriter::new_stream(written.clone()), written, sums: String::new() }
    }

    /// Adds a file and returns its SHA-256 hash.
    fn add(&mut self, name: &str, bytes: &[u8]) -> io::Result<String> {
        self.zip.start_file(name, SimpleFileOptions::default().compression_level(Some(1)))?;
        self.zip.write_all(bytes)?;
        let sum = hex(digest(&SHA256, bytes).as_ref());
        self.sums += &format!("{sum}  {name}\n");
        Ok(sum)
    }

    /// Returns the remaining bytes and the hash of the checksum file.
    fn finish(mut self, about: &About) -> io::Result<(Bytes, String)> {
        self.add(ABOUT, &serde_json::to_vec_pretty(about)?)?;
        let sums = mem::take(&mut self.sums);
        let fingerprint = self.add(SUMS, sums.as_bytes())?;
        self.zip.finish()?;
        Ok((self.written.take(), fingerprint))
    }
}
