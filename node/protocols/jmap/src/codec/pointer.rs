//! JSON pointers (RFC 6901).

/// The maximum number of path segments. No record is nested this deeply.
const MAX_SEGMENTS: usize = 32;

/// Splits a pointer, given without its leading slash, into unescaped segments.
pub(super) fn parse_pointer(path: &str) -> Vec<String> {
    path.splitn(MAX_SEGMENTS, '/')
        .map(|segment| segment.replace("~1", "/").replace("~0", "~"))
        .collect()
}
