//! A fake appliance host as its node sees it: an update socket that responds to requests about
//! releases but installs nothing.

use std::{
    io::{BufRead, BufReader, Read, Write},
    os::unix::net::{UnixListener, UnixStream},
    path::{Path, PathBuf},
    sync::{Arc, Condvar, Mutex},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

/// The releases of a fake appliance and the requests that it has received.
#[derive(Clone, Debug, Default)]
pub struct ApplianceState {
    /// The running release.
    pub running: String,
    /// The release that is tried at the next boot, or an empty string.
    pub written: String,
    /// The contents of the update file that `written` came from.
    pub content: Vec<u8>,
    /// The releases that fail their trial boot on this appliance.
    pub bad: Vec<String>,
    /// The disk to which the node has requested to move its data.
    pub data_disk: Option<String>,
    last: Value,
    restarts: usize,
}

/// A fake appliance. It accepts any real update, and any file whose first line is a version.
#[derive(Clone)]
pub struct FakeAppliance {
    socket: PathBuf,
    state: Arc<(Mutex<ApplianceState>, Condvar)>,
}

impl FakeAppliance {
    /// Starts an appliance that runs the release `running` and listens on a socket in `folder`.
    pub fn start(folder: &Path, name: &str, running: &str) -> Result<Self> {
        let socket = folder.join(format!("{name}.sock"));
        let listener = UnixListener::bind(&socket)?;
        let state = ApplianceState { running: running.to_owned(), ..ApplianceState::default() };
        let this = Self { socket, state: Arc::new((Mutex::new(state), Condvar::new())) };
        let server = this.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let server = server.clone();
                std::thread::spawn(move || server.handle_request(&stream));
            }
        });
        Ok(this)
    }

    /// Returns the command prefix that connects a node to this appliance.
    pub fn wrapper(&self) -> Vec<String> {
        vec!["env".to_owned(), format!("POSTHOUSE_UPDATE_SOCKET={}", self.socket.display())]
    }

    /// Returns a copy of the current state.
    pub fn state(&self) -> ApplianceState {
        self.lock().clone()
    }

    /// Makes a release fail its trial boot on this appliance.
    pub fn fail_trial_of(&self, version: &str) {
        self.lock().bad.push(version.to_owned());
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, ApplianceState> {
        self.state.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Waits until the node has requested a reboot.
    pub fn wait_for_restart(&self, max_wait: Duration) -> Result<()> {
        let waiting =
            self.state.1.wait_timeout_while(self.lock(), max_wait, |state| state.restarts == 0);
        let (mut state, timeout) = waiting.ok().context("the machine failed")?;
        ensure!(!timeout.timed_out(), "nobody starts the machine again");
        state.restarts = 0;
        Ok(())
    }

    /// Boots the installed release, and rolls back if it fails its trial. Call this while the node
    /// is stopped.
    pub fn boot(&self) {
        let mut state = self.lock();
        // The node may have requested the reboot more than once.
        state.restarts = 0;
        let version = std::mem::take(&mut state.written);
        if version.is_empty() {
            return;
        }
        let passed = !state.bad.contains(&version);
        state.last = json!({ "version": version, "kept": passed, "reason": if passed { "" } else { "it is bad" } });
        if passed {
            state.running = version;
        }
    }

    fn handle_request(&self, stream: &UnixStream) -> Option<()> {
        let mut input = BufReader::new(stream);
        let mut line = String::new();
        input.read_line(&mut line).ok()?;
        let respond = |value: Value| writeln!(&*stream, "{value}").ok();
        let response = match line.trim() {
            "\"releases\"" => {
                let state = self.lock();
                json!({ "releases": {
                    "running": state.running, "on_trial": false, "written": state.written,
                    "installed": [[state.running, "good"]], "last": state.last,
                } })
            }
            "\"check\"" => {
                let mut head = Vec::new();
                input.read_to_end(&mut head).ok()?;
                match version_of(&head) {
                    Some(version) => json!({ "version": version }),
                    None => json!({ "failed": "the file is not a Posthouse update" }),
                }
            }
            "\"install\"" => {
                respond(json!({ "told": "writing it" }))?;
                let mut content = Vec::new();
                input.read_to_end(&mut content).ok()?;
                let version = version_of(&content)?;
                let mut state = self.lock();
                (state.written, state.content, state.last) =
                    (version.clone(), content, Value::Null);
                json!({ "version": version })
            }
            request if request == "\"disks\"" || request.starts_with("{\"move_data\"") => {
                let request: Value = serde_json::from_str(request).ok()?;
                let mut state = self.lock();
                if let Some(name) = request["move_data"].as_str() {
                    state.data_disk = Some(name.to_owned());
                }
                json!({ "disks": {
                    "data_disk": state.data_disk, "size_bytes": 2, "free_bytes": 1, "unused": [],
                } })
            }
            _ => {
                let mut state = self.lock();
                state.restarts += 1;
                self.state.1.notify_all();
                json!({ "version": state.running })
            }
        };
        respond(response)
    }
}

fn version_of(update: &[u8]) -> Option<String> {
    if let Some(rest) = update.strip_prefix(b"posthouse-update 1\n") {
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let manifest = rest.get(..u32::from_be_bytes(*length) as usize)?;
        let manifest: Value = serde_json::from_slice(manifest).ok()?;
        return manifest["version"].as_str().map(str::to_owned);
    }
    let line = String::from_utf8_lossy(update).lines().next()?.to_owned();
    line.starts_with(|first: char| first.is_ascii_digit()).then_some(line)
}
