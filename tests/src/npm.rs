//! The Node.js packages that the tests use. `tests/tools/need-test-tools` installs them.

use std::path::{Path, PathBuf};

/// Returns the directory of the scripts that use the packages.
pub fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("browser")
}
