//! Configures the Kerberos library with the KDCs of the external directories' realms, which DNS
//! need not list.
//!
//! This module needs unsafe code because the library reads the path of its configuration only from
//! the environment.
#![allow(unsafe_code)]

use std::{
    ffi::{OsStr, OsString},
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use posthouse_directory::{SourceKind, SourceSpec};
use posthouse_sources::{SourceOptions, join};

use crate::directory_access::DirectoryAccess;

/// The name of the generated configuration file in the node's authentication directory.
const CONFIG_FILE: &str = "krb5.conf";
/// The library's default configuration file.
const SYSTEM_CONFIG: &str = "/etc/krb5.conf";
const CONFIG_ENV_VAR: &str = "KRB5_CONFIG";

/// Makes the Kerberos library read the generated configuration in `folder` before the system
/// configuration. This must be called at process start. Once a second thread exists, it does
/// nothing and returns `false`.
pub fn set_krb5_config_path(folder: &Path) -> bool {
    let Ok(file) = std::path::absolute(folder.join(CONFIG_FILE)) else { return false };
    let before = std::env::var_os(CONFIG_ENV_VAR);
    let threads = std::fs::read_dir("/proc/self/task").map_or(0, Iterator::count);
    let Some(wanted) = prepend_config(&file, before.as_deref()).filter(|_| threads == 1) else {
        return false;
    };
    // SAFETY: this is the only thread, so nothing reads the environment concurrently.
    unsafe { std::env::set_var(CONFIG_ENV_VAR, wanted) };
    true
}

/// Returns the list of configuration files with `file` first. Returns `None` if the path contains a
/// colon, which the list cannot represent.
fn prepend_config(file: &Path, before: Option<&OsStr>) -> Option<OsString> {
    let system = before.filter(|list| !list.is_empty()).unwrap_or(OsStr::new(SYSTEM_CONFIG));
    // A process that has re-executed itself inherits a list that already contains the file, so the
    // duplicate is removed.
    let others = std::env::split_paths(system).filter(|one| one != file);
    std::env::join_paths(std::iter::once(file.to_owned()).chain(others)).ok()
}

/// This node's generated `krb5.conf`.
pub(crate) struct RealmConfig {
    path: PathBuf,
    written: Mutex<String>,
}

/// A realm and its KDC hosts.
type Realm = (String, Vec<String>);

impl RealmConfig {
    pub(crate) fn new(folder: &Path) -> Self {
        Self { path: folder.join(CONFIG_FILE), written: Mutex::default() }
    }

    /// Writes the controllers that the sources list explicitly. Other realms use DNS discovery.
    /// Generic LDAP sources are skipped, because their servers need not be KDCs. This call blocks
    /// briefly.
    pub(crate) fn update(&self, directory: &dyn DirectoryAccess) {
        let of = |spec: &Arc<SourceSpec>| {
            // A source whose options are unreadable is skipped, because the options may override
            // the name of its realm.
            let options = directory.get::<SourceOptions>(spec.id).ok()?;
            let realm = options.unwrap_or_default().realm_for(&spec.directory_domain);
            let hosts = join::configured_hosts(spec);
            (spec.kind != SourceKind::Ldap && !hosts.is_empty()).then_some((realm, hosts))
        };
        let sources = directory.sources();
        let mut written = self.written.lock();
        let mut all: Vec<Realm> = Vec::new();
        for one in sources.iter().filter_map(of) {
            if !all.iter().any(|(realm, _)| *realm == one.0) {
                all.push(one);
            }
        }
        let text =
            join::realms_section(all.iter().map(|(realm, hosts)| (realm.as_str(), &hosts[..])));
        if *written == text {
            return;
        }
        let new = self.path.with_extension("new");
        let put = std::fs::write(&new, &text).and_then(|()| std::fs::rename(&new, &self.path));
        match put {
            Ok(()) => *written = text,
            Err(error) => {
                tracing::warn!(target: "warning", %error,
                    "cannot write the KDC list; Kerberos falls back to DNS discovery");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_config_is_prepended_once() {
        let file = Path::new("/data/auth/krb5.conf");
        for (before, want) in [
            (None, Some("/data/auth/krb5.conf:/etc/krb5.conf")),
            (Some(""), Some("/data/auth/krb5.conf:/etc/krb5.conf")),
            (Some("/a:/b"), Some("/data/auth/krb5.conf:/a:/b")),
            (Some("/data/auth/krb5.conf:/a"), Some("/data/auth/krb5.conf:/a")),
        ] {
            let got = prepend_config(file, before.map(OsStr::new));
            assert_eq!(got.as_deref(), want.map(OsStr::new), "{before:?}");
        }
        assert_eq!(prepend_config(Path::new("/a:b"), None), None);
        assert!(!set_krb5_config_path(Path::new("/data")), "tests have more than one thread");
    }
}
