//! Decodes the records of a single-file backup.

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};

use super::{
    encryption::{Decryptor, HEADER_LEN, with_byte_order_mark},
    record::{BackupRecord, MAX_RECORD},
};
use crate::BackupError;

/// Reads a backup sequentially.
pub(super) struct BackupReader<R> {
    input: R,
    decryptor: Decryptor,
    content: BytesMut,
    /// The number of bytes consumed from the input.
    offset: u64,
    /// Whether the final chunk has been read.
    ended: bool,
}

/// Maps an unexpected EOF to a truncated backup. Any other error is a disk or network error.
fn map_read_error(error: std::io::Error) -> BackupError {
    match error.kind() {
        std::io::ErrorKind::UnexpectedEof => BackupError::Truncated,
        _ => error.into(),
    }
}

/// Reads the encrypted chunk at `offset`, and whether it is the last one.
async fn read_encrypted(
    input: &mut (impl AsyncRead + Unpin),
    offset: u64,
) -> Result<(Vec<u8>, bool), BackupError> {
    let mut head = [0; 4];
    input.read_exact(&mut head).await.map_err(map_read_error)?;
    let (length, last) = Decryptor::parse_length(head).ok_or(BackupError::Damaged(offset))?;
    let mut chunk = vec![0; length];
    input.read_exact(&mut chunk).await.map_err(map_read_error)?;
    Ok((chunk, last))
}

impl<R: AsyncRead + Unpin + Send> BackupReader<R> {
    pub(super) async fn new(mut input: R, passphrase: &str) -> Result<Self, BackupError> {
        let mut header = [0; HEADER_LEN];
        input.read_exact(&mut header).await.map_err(|error| match map_read_error(error) {
            BackupError::Truncated => BackupError::NotABackup,
            other => other,
        })?;
        let mut decryptor = Decryptor::new(passphrase, &header).await?;
        let (chunk, ended) = read_encrypted(&mut input, HEADER_LEN as u64).await?;
        let offset = (HEADER_LEN + 4 + chunk.len()) as u64;
        let mut content = decryptor.decrypt(chunk.clone(), ended).await?;
        if content.is_none() {
            decryptor = Decryptor::new(&with_byte_order_mark(passphrase), &header).await?;
            content = decryptor.decrypt(chunk, ended).await?;
        }
        let content = BytesMut::from(content.ok_or(BackupError::WrongPassphrase)?.as_slice());
        Ok(Self { input, decryptor, content, offset, ended })
    }

    /// Returns the error for invalid data at the current offset.
    pub(super) fn damage_error(&self) -> BackupError {
        BackupError::Damaged(self.offset)
    }

    /// Returns the next record, or `None` after the last one.
    pub(super) async fn next(&mut self) -> Result<Option<BackupRecord>, BackupError> {
        if !self.fill(4).await? {
            return match self.content.is_empty() {
                true => Ok(None),
                false => Err(self.damage_error()),
            };
        }
        let length = self.content.get_u32() as usize;
        if length > MAX_RECORD || !self.fill(length).await? {
            return Err(self.damage_error());
        }
        let record = self.content.split_to(length);
        postcard::from_bytes(&record).map(Some).map_err(|_| self.damage_error())
    }

    /// Reads until `wanted` bytes are buffered. Returns false if the backup ends first.
    async fn fill(&mut self, wanted: usize) -> Result<bool, BackupError> {
        while self.content.len() < wanted && !self.ended {
            self.read_chunk().await?;
        }
        Ok(self.content.len() >= wanted)
    }

    async fn read_chunk(&mut self) -> Result<(), BackupError> {
        let (chunk, last) = read_encrypted(&mut self.input, self.offset).await?;
        let length = chunk.len();
        let content = self.decryptor.decrypt(chunk, last).await?.ok_or(self.damage_error())?;
        self.content.extend_from_slice(&content);
        self.offset += 4 + length as u64;
        self.ended = last;
        Ok(())
    }
}
