//! Handles the node's update requests ([`posthouse_datadir::update_protocol`]). The handler has the
//! privileges that the node lacks, and does not trust it: an update needs a signature, and only a
//! blank disk is formatted.

use std::{
    io::{BufRead, BufReader, Read, Write},
    path::Path,
};

use anyhow::{Context, Result};
use posthouse_api_types::MANUAL_UPDATE_NOTE;
use posthouse_datadir::update_protocol::{ReleaseStatus, UpdateRequest, UpdateResponse};
use posthouse_releases::PublicKey;

use super::{TRUSTED_KEYS_DIR, boot::BootPartition, bundle, install, revert, trial::UpdateState};
use crate::{
    data_disk::{self, Overwrite},
    system,
};

const MAX_REQUEST_BYTES: u64 = 4096;

/// Returns the releases of this machine, or `None` if it is not an appliance.
fn releases() -> Option<ReleaseStatus> {
    let running = super::running_version()?;
    let boot = BootPartition::system();
    let UpdateState { pending, last, .. } = UpdateState::load();
    let written = pending.map(|pending| pending.to).filter(|to| *to != running);
    let installed = boot.releases().into_iter().map(|one| (one.version.clone(), one.status_text()));
    Some(ReleaseStatus {
        on_trial: boot.on_trial(&running).unwrap_or(false),
        written: written.unwrap_or_default(),
        installed: installed.collect(),
        last,
        running,
    })
}

/// Handles the single request of a connection.
pub(super) fn handle_request(data: &Path, input: impl Read, mut output: impl Write) -> Result<()> {
    let mut input = BufReader::with_capacity(1 << 20, input);
    let mut line = String::new();
    input.by_ref().take(MAX_REQUEST_BYTES).read_line(&mut line)?;
    let request: UpdateRequest = serde_json::from_str(&line).context("malformed request")?;
    let mut on_progress = |text: &str| {
        // The request is carried out even if the client has stopped listening.
        let _ = write_response(&mut output, &UpdateResponse::Progress(text.to_owned()));
    };
    let response = match request {
        UpdateRequest::Releases => {
            releases().map(UpdateResponse::Releases).context(MANUAL_UPDATE_NOTE)
        }
        UpdateRequest::Check => {
            let manifest =
                bundle::read_manifest(&mut input, &PublicKey::load_all(TRUSTED_KEYS_DIR.as_ref()));
            manifest.map(|manifest| UpdateResponse::Version(manifest.version))
        }
        UpdateRequest::Install => {
            install::install(&mut input, &mut on_progress).map(UpdateResponse::Version)
        }
        UpdateRequest::Restart => system::shut_down("reboot")
            .map(|()| UpdateResponse::Version(super::running_version().unwrap_or_default())),
        UpdateRequest::Revert => revert(data).and_then(|version| {
            system::shut_down("reboot")?;
            Ok(UpdateResponse::Version(version))
        }),
        UpdateRequest::Disks => Ok(UpdateResponse::Disks(data_disk::status(data))),
        UpdateRequest::MoveData(name) => {
            data_disk::start_move(data, &name, Overwrite::Never).map(UpdateResponse::Disks)
        }
    };
    write_response(
        &mut output,
        &response.unwrap_or_else(|error| UpdateResponse::Failed(format!("{error:#}"))),
    )
}

fn write_response(output: &mut impl Write, response: &UpdateResponse) -> Result<()> {
    let mut line = serde_json::to_vec(response)?;
    line.push(b'\n');
    output.write_all(&line)?;
    Ok(output.flush()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn send_request(request: &[u8]) -> Result<UpdateResponse> {
        let mut output = Vec::new();
        handle_request(Path::new("/nowhere"), request, &mut output)?;
        Ok(serde_json::from_slice(&output)?)
    }

    #[test]
    fn invalid_bundles_and_non_appliance_hosts_get_errors() {
        for (request, expected) in [
            ("\"releases\"\n", "not an appliance"),
            ("\"check\"\nposthouse-update 0\n", "not a Posthouse update"),
            ("\"check\"\n", "too short"),
            ("\"install\"\nposthouse-update 1\n", "not an appliance"),
            ("\"revert\"\n", "not an appliance"),
        ] {
            let UpdateResponse::Failed(text) = send_request(request.as_bytes()).unwrap() else {
                panic!("{request}")
            };
            assert!(text.contains(expected), "{request}: {text}");
        }
    }

    #[test]
    fn malformed_request_gets_no_response() {
        for request in ["", "\n", "\"format_disk\"\n", "{\"install\":", &"x".repeat(1 << 20)] {
            assert!(send_request(request.as_bytes()).is_err(), "{request:.20}");
        }
    }
}
