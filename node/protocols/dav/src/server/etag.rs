//! The ETag (RFC 9110 §8.8.3) and the Schedule-Tag (RFC 6638 §3.2.10) of an object.

use data_encoding::HEXLOWER;
use posthouse_store::{BodyHash, Object, ObjectId};

use super::view::CollectionView;

/// Returns the ETag of an object, which normally depends on its content rather than its
/// modification time.
pub(super) fn etag(view: &CollectionView, object: &Object) -> String {
    match view.masking_key {
        // A content hash would let a viewer with free/busy access confirm guesses about the
        // content.
        Some(_) => format!("\"{}{}\"", object.row.modseq, view.access_suffix()),
        None => match view.personal_alarms(object) {
            Some(alarms) => {
                let hash = blake3::keyed_hash(&object.body.0, alarms.as_bytes());
                content_etag(view, BodyHash(hash.into()))
            }
            None => content_etag(view, object.body),
        },
    }
}

/// Returns the ETag for a content hash.
pub(super) fn content_etag(view: &CollectionView, body: BodyHash) -> String {
    let hash = HEXLOWER.encode(&body.0[..16]);
    format!("\"{hash}{}\"", view.access_suffix())
}

pub(super) fn schedule_tag(view: &CollectionView, object: &Object) -> String {
    format_schedule_tag(view, object.row.id, object.row.schedule)
}

/// A copy that lacks the owner's alarms must not match once saving it would remove them.
pub(super) fn format_schedule_tag(view: &CollectionView, id: ObjectId, schedule: u64) -> String {
    let suffix = if view.shares_alarms() { "-a" } else { "" };
    format!("\"{}-{schedule}{suffix}\"", id.0)
}
