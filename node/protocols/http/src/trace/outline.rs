//! The lines that describe one HTTP request or response in a trace.

use std::fmt::{self, Write};

use axum::http::{HeaderMap, header};
use posthouse_auth::{TraceRecorder, allowed_word};
use posthouse_directory::AccountId;

use super::BodyFormat;

/// The size at which an outline is cut off.
const MAX_LEN: usize = 8 << 10;
const MAX_PATH_SEGMENTS: usize = 10;
const PATH_SEGMENTS: &str = ".well-known api cal caldav calendar card carddav contacts dav \
    download events inbox jmap outbox picture principals session tasks upload view";
/// The header fields that are shown, in addition to `User-Agent`.
const HEADERS: &str = "content-type depth destination etag if-match if-none-match \
    if-schedule-tag-match location overwrite prefer schedule-reply schedule-tag";
const HEADER_VALUES: &str = "* 0 1 F T infinity return=minimal return=representation \
    application/json application/octet-stream application/problem+json application/xml \
    message/rfc822 text/calendar text/event-stream text/html text/plain text/vcard text/xml";

pub(super) struct Outline<'a> {
    recorder: &'a TraceRecorder,
    account: AccountId,
    /// The first character of every line.
    direction: char,
    text: String,
}

impl<'a> Outline<'a> {
    pub(super) fn new(recorder: &'a TraceRecorder, account: AccountId, direction: char) -> Self {
        Self { recorder, account, direction, text: String::new() }
    }

    pub(super) fn is_full(&self) -> bool {
        self.text.len() >= MAX_LEN
    }

    pub(super) fn line(&mut self, depth: usize, text: &str) {
        let indent = 1 + 2 * depth;
        let _ = writeln!(self.text, "{}{:indent$}{}", self.direction, "", text.trim_end());
    }

    pub(super) fn pseudonym(&self, name: &str) -> String {
        self.recorder.pseudonym(self.account, name)
    }

    /// Returns `word` if it is empty or in `allow_list`, and otherwise its pseudonym.
    pub(super) fn word(&self, allow_list: &'static str, word: &str) -> String {
        match word.is_empty() || allowed_word(allow_list, word).is_some() {
            true => word.to_owned(),
            false => self.pseudonym(word),
        }
    }

    pub(super) fn path(&self, path: &str) -> String {
        let segments = path.splitn(MAX_PATH_SEGMENTS, '/');
        segments.map(|segment| self.word(PATH_SEGMENTS, segment)).collect::<Vec<_>>().join("/")
    }

    pub(super) fn headers(&mut self, headers: &HeaderMap) {
        if let Some(agent) = headers.get(header::USER_AGENT).and_then(|agent| agent.to_str().ok()) {
            self.line(0, &format!("user-agent: {agent:.100}"));
        }
        for name in HEADERS.split(' ') {
            let Some(value) = headers.get(name) else { continue };
            let value = value.to_str().unwrap_or_default();
            let shown = match name {
                "destination" | "location" => self.path(value),
                _ => self.word(HEADER_VALUES, value.split(';').next().unwrap_or_default()),
            };
            self.line(0, &format!("{name}: {shown}"));
        }
    }

    /// Writes the size of a body and, if `bytes` holds all of it, its structure.
    pub(super) fn body(&mut self, size: usize, bytes: &[u8], format: Option<BodyFormat>) {
        if size == 0 {
            return;
        }
        self.line(0, &format!("({size} bytes)"));
        if let Some(write_body) = format.filter(|_| bytes.len() == size) {
            write_body(self, bytes);
        }
        if self.is_full() {
            self.line(0, "(truncated)");
        }
    }
}

impl fmt::Display for Outline<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
