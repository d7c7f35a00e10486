//! Downloads the release index, and keeps the last accepted one and the result of the last check.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use posthouse_api_types::{AvailableRelease, UpdateCheck};
use posthouse_cluster::Timestamp;
use posthouse_datadir::{fetch, web_client::AddressPolicy, write_file};

use crate::{DAY_SECONDS, Installation, Release, ReleaseIndex};

/// The copy of the last accepted index, with which an older one is also refused after a restart.
const INDEX_FILE: &str = "releases.index";
const MAX_INDEX_BYTES: usize = 1 << 20;
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(30);

/// A node's knowledge of newer releases.
pub struct ReleaseChecker {
    installation: Installation,
    folder: PathBuf,
    policy: AddressPolicy,
    /// Serialises checks, so that a slow response cannot replace a newer one.
    checking: tokio::sync::Mutex<()>,
    state: Mutex<CheckState>,
}

struct CheckState {
    running: String,
    /// The last accepted index, or an empty one.
    index: ReleaseIndex,
    checked: Option<Timestamp>,
    problem: Option<String>,
}

impl ReleaseChecker {
    /// Creates a checker that keeps its state in `folder`.
    pub fn open(installation: Installation, folder: &Path, policy: AddressPolicy) -> Self {
        // The copy is verified again, so that nothing signed by a replaced key outlives that key.
        let stored = fs::read(folder.join(INDEX_FILE)).unwrap_or_default();
        let index = ReleaseIndex::verify(&stored, &installation.keys).unwrap_or_default();
        let running = installation.version.clone();
        Self {
            installation,
            folder: folder.to_owned(),
            policy,
            checking: tokio::sync::Mutex::new(()),
            state: Mutex::new(CheckState { running, index, checked: None, problem: None }),
        }
    }

    /// Returns the version with which the index is compared.
    pub fn running_version(&self) -> String {
        self.state.lock().running.clone()
    }

    /// Replaces the version of the [`Installation`] with the one that an appliance has booted.
    pub fn set_running_version(&self, version: String) {
        self.state.lock().running = version;
    }

    /// Downloads and verifies the index, and returns the release to install, if there is one. The
    /// request is the same for every node.
    pub async fn check(&self, url: &str, now: Timestamp) -> Result<Option<Release>> {
        let _checking = self.checking.lock().await;
        let result = self.refresh(url, now).await;
        let mut state = self.state.lock();
        state.checked = Some(now);
        state.problem = result.as_ref().err().map(|error| format!("{error:#}"));
        result.map(|()| state.index.next_release(&state.running))
    }

    async fn refresh(&self, url: &str, now: Timestamp) -> Result<()> {
        let keys = &self.installation.keys;
        ensure!(!keys.is_empty(), "this installation has no key with which to verify releases");
        let file = fetch::read(url, self.policy, MAX_INDEX_BYTES, DOWNLOAD_TIMEOUT).await;
        let file = file.context("the release index cannot be downloaded")?;
        let index = ReleaseIndex::verify(&file, keys)?;
        index.check_dates(&self.state.lock().index, now.seconds())?;
        self.state.lock().index = index;
        let folder = self.folder.clone();
        let save = move || -> Result<()> {
            fs::create_dir_all(&folder)?;
            write_file(&folder.join(INDEX_FILE), &file, false)
        };
        tokio::task::spawn_blocking(save).await?
    }

    /// Returns the current knowledge. `url` is `None` if checks are off. A known release remains
    /// available while checks fail, so that blocking them cannot hide it.
    pub fn status(&self, url: Option<&str>, now: Timestamp) -> UpdateCheck {
        let age_in_days = |built: u64| now.seconds().saturating_sub(built) / DAY_SECONDS;
        let image_age_days = self.installation.image_built.map(age_in_days);
        let unchecked = UpdateCheck { image_age_days, ..UpdateCheck::default() };
        let Some(url) = url else { return unchecked };
        let state = self.state.lock();
        let available = state.index.next_release(&state.running).map(|release| AvailableRelease {
            notes_url: release.notes_url(url),
            security: release.security,
            version: release.version,
        });
        UpdateCheck {
            checked: state.checked.map(|at| at.0),
            problem: state.problem.clone().unwrap_or_default(),
            available,
            ..unchecked
        }
    }
}
