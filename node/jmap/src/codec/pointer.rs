//! JSON pointers (RFC 6901).

/// The names in a path without its first slash.
pub(super) fn steps(path: &str) -> Vec<String> {
    path.split('/').map(|step| step.replace("~1", "/").replace("~0", "~")).collect()
}
