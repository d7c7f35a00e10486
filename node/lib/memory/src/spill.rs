//! Keeps the content of slow transfers in temporary files, which have no name.

use std::{io, path::PathBuf, pin::pin, sync::OnceLock};

use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt, stream, stream::BoxStream};
use tokio::{
    fs::File,
    io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt, BufWriter},
    sync::mpsc,
};
use tokio_util::io::ReaderStream;

use crate::{LARGE_BYTES, Share, WORKING, charge};

const CHUNK_BYTES: usize = 64 << 10;
/// With less free space, content stays in memory, so that mail can still be stored.
const MIN_FREE_BYTES: u64 = 1 << 30;

static FOLDER: OnceLock<PathBuf> = OnceLock::new();

/// Sets the folder for temporary files. Without one, content stays in memory.
pub fn set_spill_folder(folder: PathBuf) {
    let _ = FOLDER.set(folder);
}

async fn temporary_file() -> Option<BufWriter<File>> {
    let folder = FOLDER.get()?;
    let create = move || {
        let disk = nix::sys::statvfs::statvfs(folder).ok()?;
        let has_room = disk.blocks_available() * disk.fragment_size() >= MIN_FREE_BYTES;
        has_room.then(|| tempfile::tempfile_in(folder).ok())?
    };
    let file = tokio::task::spawn_blocking(create).await.ok()??;
    Some(BufWriter::with_capacity(CHUNK_BYTES, File::from_std(file)))
}

async fn rewound(mut file: BufWriter<File>) -> io::Result<File> {
    file.flush().await?;
    let mut file = file.into_inner();
    file.rewind().await?;
    Ok(file)
}

/// Content that waits in a temporary file until its receiver has a share.
#[derive(Debug)]
pub struct Spill {
    file: BufWriter<File>,
    size: usize,
}

impl Spill {
    /// Returns `None` if there is no room for a temporary file.
    pub async fn new() -> Option<Self> {
        Some(Self { file: temporary_file().await?, size: 0 })
    }

    pub fn size(&self) -> usize {
        self.size
    }

    pub async fn write(&mut self, content: &[u8]) -> io::Result<()> {
        // A file keeps a buffer of the size of its largest write.
        for piece in content.chunks(4 * CHUNK_BYTES) {
            self.file.write_all(piece).await?;
        }
        self.size += content.len();
        Ok(())
    }

    /// Returns the content, preceded by `start`.
    pub async fn read(self, mut start: Vec<u8>) -> io::Result<Vec<u8>> {
        let from = start.len();
        start.resize(from + self.size, 0);
        rewound(self.file).await?.read_exact(&mut start[from..]).await?;
        Ok(start)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ReceiveError {
    #[error("the content exceeds the limit")]
    TooLarge,
    #[error("the upload was interrupted")]
    Interrupted,
    #[error("the upload cannot be buffered: {0}")]
    Buffer(#[from] io::Error),
}

/// Receives at most `limit` bytes. Large content is [charged](charge) when it is complete.
pub async fn receive<E>(
    chunks: impl Stream<Item = Result<Bytes, E>>,
    limit: usize,
) -> Result<Bytes, ReceiveError> {
    let mut size = 0;
    let mut chunks = pin!(chunks.map(move |chunk| {
        let chunk = chunk.map_err(|_| ReceiveError::Interrupted)?;
        size += chunk.len();
        if size > limit { Err(ReceiveError::TooLarge) } else { Ok(chunk) }
    }));
    let mut start = BytesMut::new();
    while start.len() < LARGE_BYTES {
        let Some(chunk) = chunks.next().await else { return Ok(start.freeze()) };
        start.extend_from_slice(&chunk?);
    }
    Box::pin(receive_large(start, chunks, limit)).await
}

async fn receive_large(
    mut content: BytesMut,
    mut chunks: impl Stream<Item = Result<Bytes, ReceiveError>> + Unpin,
    limit: usize,
) -> Result<Bytes, ReceiveError> {
    let Some(mut spill) = Spill::new().await else {
        charge(limit).await;
        while let Some(chunk) = chunks.next().await {
            content.extend_from_slice(&chunk?);
        }
        return Ok(content.freeze());
    };
    spill.write(&content).await?;
    drop(content);
    while let Some(chunk) = chunks.next().await.transpose()? {
        spill.write(&chunk).await?;
    }
    charge(spill.size()).await;
    Ok(spill.read(Vec::new()).await?.into())
}

/// Returns `content` in pieces for a client. `share` is held for as long as the content is in
/// memory.
pub fn send(
    content: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    share: Share,
) -> BoxStream<'static, io::Result<Bytes>> {
    if share.bytes() == 0 {
        return content.boxed();
    }
    let (client, mut pieces) = mpsc::channel(2);
    let content = content.flat_map(pieces_of).boxed();
    tokio::spawn(async move {
        if let Err(error) = forward(content, share, &client).await {
            tracing::warn!(target: "warning", %error, "a download has failed");
            let _ = client.send(Err(error)).await;
        }
    });
    stream::poll_fn(move |context| pieces.poll_recv(context)).boxed()
}

/// The pieces are copies, because a slice that waits in a socket would keep all content in memory.
fn pieces_of(chunk: io::Result<Bytes>) -> BoxStream<'static, io::Result<Bytes>> {
    let Ok(chunk) = chunk else { return stream::iter([chunk]).boxed() };
    let length = chunk.len();
    let piece = move |from: usize| {
        Ok(Bytes::copy_from_slice(&chunk[from..chunk.len().min(from + CHUNK_BYTES)]))
    };
    stream::iter((0..length).step_by(CHUNK_BYTES).map(piece)).boxed()
}

async fn forward(
    mut content: BoxStream<'static, io::Result<Bytes>>,
    mut share: Share,
    client: &mpsc::Sender<io::Result<Bytes>>,
) -> io::Result<()> {
    let mut may_spill = true;
    loop {
        tokio::select! {
            biased;
            slot = client.reserve() => {
                let Ok(slot) = slot else { return Ok(()) };
                let Some(piece) = content.next().await else { return Ok(()) };
                slot.send(Ok(piece?));
            }
            () = WORKING.contention(), if may_spill => {
                may_spill = false;
                if let Some(mut file) = temporary_file().await {
                    while let Some(piece) = content.next().await {
                        file.write_all(&piece?).await?;
                    }
                    content = ReaderStream::with_capacity(rewound(file).await?, CHUNK_BYTES).boxed();
                    drop(std::mem::take(&mut share));
                }
            }
        }
    }
}
