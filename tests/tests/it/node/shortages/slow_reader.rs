//! Reads a download slowly and compares it, without keeping it in memory.

use std::{thread, time::Duration};

use anyhow::{Context, Result, ensure};
use posthouse_tests::wire::LineStream;

use super::PIECE_BYTES;

/// The length of the start by which the content is found in a response.
const MARK_BYTES: usize = 32;

pub(super) struct SlowReader {
    pub(super) stream: LineStream,
    /// The time that one megabyte takes.
    pub(super) pause: Duration,
}

/// Finds the expected content in the pieces of a response.
struct Comparison<'a> {
    missing: &'a [u8],
    /// What has arrived before the content was found.
    preamble: Option<Vec<u8>>,
}

impl Comparison<'_> {
    fn add(&mut self, mut piece: Vec<u8>) -> Result<()> {
        if let Some(preamble) = &mut self.preamble {
            preamble.append(&mut piece);
            let mark = &self.missing[..MARK_BYTES];
            let Some(start) = preamble.windows(MARK_BYTES).position(|window| window == mark) else {
                ensure!(preamble.len() < PIECE_BYTES, "the content does not begin");
                return Ok(());
            };
            piece = preamble.split_off(start);
            self.preamble = None;
        }
        let (expected, rest) = self.missing.split_at(piece.len().min(self.missing.len()));
        ensure!(piece.starts_with(expected), "the content differs before byte -{}", rest.len());
        self.missing = rest;
        Ok(())
    }
}

impl SlowReader {
    fn read(&mut self, mut length: usize, comparison: &mut Comparison<'_>) -> Result<()> {
        while length > 0 {
            let size = length.min(PIECE_BYTES);
            comparison.add(self.stream.bytes(size)?)?;
            thread::sleep(self.pause.mul_f64(size as f64 / 1e6));
            length -= size;
        }
        Ok(())
    }

    /// Reads a message with one attachment in base64, and the line that ends the response.
    pub(super) fn read_message(mut self, attachment: &str, end: &str) -> Result<()> {
        while let line = self.stream.line()?
            && line != "Content-Transfer-Encoding: base64"
        {
            ensure!(!line.starts_with("-ERR") && !line.contains(" NO "), "{line}");
        }
        ensure!(self.stream.line()?.is_empty());
        let mut comparison = Comparison { missing: attachment.as_bytes(), preamble: None };
        self.read(attachment.len(), &mut comparison)?;
        while !self.stream.line()?.starts_with(end) {}
        Ok(())
    }

    /// Reads an HTTP response from after its status line.
    pub(super) fn read_http(mut self, content: &[u8]) -> Result<()> {
        let mut length = None;
        while let Some((name, value)) = self.stream.line()?.split_once(": ") {
            if name.eq_ignore_ascii_case("content-length") {
                length = Some(value.parse()?);
            }
        }
        let mut comparison = Comparison { missing: content, preamble: Some(Vec::new()) };
        match length {
            Some(length) => self.read(length, &mut comparison)?,
            None => {
                while let size @ 1.. = usize::from_str_radix(&self.stream.line()?, 16)? {
                    self.read(size, &mut comparison)?;
                    self.stream.line()?;
                }
            }
        }
        let preamble = String::from_utf8_lossy(comparison.preamble.as_deref().unwrap_or_default());
        comparison.missing.is_empty().then_some(()).with_context(|| {
            format!("{} bytes are missing after {preamble:.2000}", comparison.missing.len())
        })
    }
}
