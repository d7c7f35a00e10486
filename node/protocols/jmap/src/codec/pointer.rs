//! JSON pointers (RFC 6901).

/// No record is so deep.
const MAX_STEPS: usize = 32;

/// The names in a path without its first slash.
pub(super) fn steps(path: &str) -> Vec<String> {
    path.splitn(MAX_STEPS, '/').map(|step| step.replace("~1", "/").replace("~0", "~")).collect()
}
