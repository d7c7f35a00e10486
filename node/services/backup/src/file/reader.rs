//! Decodes the records of a single-file backup.

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};

use super::{
    record::{MAX_RECORD, Record},
    seal::{HEADER, Opener},
};
use crate::BackupError;

/// Reads a backup sequentially.
pub(super) struct Reader<R> {
    input: R,
    opener: Opener,
    content: BytesMut,
    /// The number of bytes consumed from the input.
    read: u64,
    /// Whether the final chunk has been read.
    ended: bool,
}

/// Maps an unexpected EOF to a truncated backup. Any other error is a disk or network error.
fn cut_off(error: std::io::Error) -> BackupError {
    match error.kind() {
        std::io::ErrorKind::UnexpectedEof => BackupError::CutOff,
        _ => error.into(),
    }
}

impl<R: AsyncRead + Unpin + Send> Reader<R> {
    pub(super) async fn new(mut input: R, passphrase: &str) -> Result<Self, BackupError> {
        let mut header = [0; HEADER];
        input.read_exact(&mut header).await.map_err(|error| match cut_off(error) {
            BackupError::CutOff => BackupError::Foreign,
            other => other,
        })?;
        let passphrase = zeroize::Zeroizing::new(passphrase.to_owned());
        let opener = tokio::task::spawn_blocking(move || Opener::new(&passphrase, &header));
        let opener = opener.await.map_err(|error| BackupError::Storage(error.to_string()))??;
        Ok(Self { input, opener, content: BytesMut::new(), read: HEADER as u64, ended: false })
    }

    /// Returns the error for invalid data at the current offset.
    pub(super) fn damaged(&self) -> BackupError {
        BackupError::Damaged(self.read)
    }

    /// Returns the next record, or `None` after the last one.
    pub(super) async fn next(&mut self) -> Result<Option<Record>, BackupError> {
        if !self.fill(4).await? {
            return match self.content.is_empty() {
                true => Ok(None),
                false => Err(self.damaged()),
            };
        }
        let length = self.content.get_u32() as usize;
        if length > MAX_RECORD || !self.fill(length).await? {
            return Err(self.damaged());
        }
        let record = self.content.split_to(length);
        postcard::from_bytes(&record).map(Some).map_err(|_| self.damaged())
    }

    /// Reads until `wanted` bytes are buffered. Returns false if the backup ends first.
    async fn fill(&mut self, wanted: usize) -> Result<bool, BackupError> {
        while self.content.len() < wanted && !self.ended {
            self.piece().await?;
        }
        Ok(self.content.len() >= wanted)
    }

    async fn piece(&mut self) -> Result<(), BackupError> {
        let mut head = [0; 4];
        self.input.read_exact(&mut head).await.map_err(cut_off)?;
        let (length, last) = Opener::length(head).ok_or(self.damaged())?;
        let mut piece = vec![0; length];
        self.input.read_exact(&mut piece).await.map_err(cut_off)?;
        let is_new = self.opener.is_new();
        match self.opener.open(&mut piece, last) {
            Some(content) => self.content.extend_from_slice(content),
            None if is_new => return Err(BackupError::Passphrase),
            None => return Err(self.damaged()),
        }
        self.read += 4 + length as u64;
        self.ended = last;
        Ok(())
    }
}
