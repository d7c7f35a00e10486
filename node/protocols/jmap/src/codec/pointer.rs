//! JSON pointers (RFC 6901).

/// The maximum number of path segments. No record is nested this deeply.
const MAX_STEPS: usize = 32;

/// Splits a pointer, given without its leading slash, into unescaped segments.
pub(super) fn steps(path: &str) -> Vec<String> {
    path.splitn(MAX_STEPS, '/').map(|step| step.replace("~1", "/").replace("~0", "~")).collect()
}
