//! Recognises a repeated response with a comment.
//!
//! An attendee's copy does not keep the comment, so it keeps a hash of the last one. The hash is
//! written in the same command that queues the reply.

use posthouse_groupware::itip::ParticipationStatus;

const PROPERTY: &str = "X-POSTHOUSE-LAST-REPLY:";

/// The content line that records a comment. It is too short to be folded.
pub(super) struct SentComment(String);

impl SentComment {
    pub(super) fn new(response: ParticipationStatus, occurrence: Option<i64>, text: &str) -> Self {
        let hash = blake3::hash(format!("{response:?} {occurrence:?} {text}").as_bytes());
        Self(format!("{PROPERTY}{:.16}", hash.to_hex().as_str()))
    }

    pub(super) fn is_recorded_in(&self, copy: &[u8]) -> bool {
        lines(copy).any(|line| line.trim_ascii_end() == self.0.as_bytes())
    }

    /// Returns the copy with this record in place of any earlier one.
    pub(super) fn record_in(&self, copy: &[u8]) -> Vec<u8> {
        let mut recorded = Vec::new();
        for line in lines(copy).filter(|line| !line.starts_with(PROPERTY.as_bytes())) {
            recorded.extend(line);
            if line.trim_ascii_end().eq_ignore_ascii_case(b"BEGIN:VCALENDAR") {
                recorded.extend(self.0.bytes());
                recorded.extend(if line.ends_with(b"\r\n") { "\r\n" } else { "\n" }.bytes());
            }
        }
        recorded
    }
}

fn lines(content: &[u8]) -> impl Iterator<Item = &[u8]> {
    content.split_inclusive(|byte| *byte == b'\n')
}
