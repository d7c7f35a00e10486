//! Decodes the records of a single-file backup.

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};

use super::{
    encryption::{Decryptor, HEADER_LEN},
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

impl<R: AsyncRead + Unpin + Send> BackupReader<R> {
    pub(super) async fn new(mut input: R, passphrase: &str) -> Result<Self, BackupError> {
        let mut header = [0; HEADER_LEN];
        input.read_exact(&mut header).await.map_err(|error| match map_read_error(error) {
            BackupError::Truncated => BackupError::NotABackup,
            other => other,
        })?;
        let passphrase = zeroize::Zeroizing::new(passphrase.to_owned());
        let decryptor = tokio::task::spawn_blocking(move || Decryptor::new(&passphrase, &header));
        let decryptor =
            decryptor.await.map_err(|error| BackupError::Storage(error.to_string()))??;
        Ok(Self {
            input,
            decryptor,
            content: BytesMut::new(),
            offset: HEADER_LEN as u64,
            ended: false,
        })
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
        let mut head = [0; 4];
        self.input.read_exact(&mut head).await.map_err(map_read_error)?;
        let (length, last) = Decryptor::parse_length(head).ok_or(self.damage_error())?;
        let mut chunk = vec![0; length];
        self.input.read_exact(&mut chunk).await.map_err(map_read_error)?;
        let is_first = self.decryptor.is_first_chunk();
        match self.decryptor.decrypt(chunk, last).await? {
            Some(content) => self.content.extend_from_slice(&content),
            None if is_first => return Err(BackupError::WrongPassphrase),
            None => return Err(self.damage_error()),
        }
        self.offset += 4 + length as u64;
        self.ended = last;
        Ok(())
    }
}
