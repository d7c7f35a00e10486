//! A client for the IPC socket of the appliance that this node runs on. See
//! [`posthouse_datadir::update_protocol`].

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use posthouse_datadir::update_protocol::{ReleaseStatus, SOCKET, UpdateRequest, UpdateResponse};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::UnixStream,
    sync::mpsc,
};

/// The environment variable that overrides [`SOCKET`]. It gives the node no privileges that the
/// user who sets it does not already have.
const SOCKET_ENV_VAR: &str = "POSTHOUSE_UPDATE_SOCKET";
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

/// The machine that this node runs on.
#[derive(Clone, Debug)]
pub(super) struct ApplianceHost(PathBuf);

impl ApplianceHost {
    /// Returns the host of this node.
    pub(super) fn from_env() -> Self {
        Self(std::env::var_os(SOCKET_ENV_VAR).map_or_else(|| SOCKET.into(), PathBuf::from))
    }

    /// Returns whether the host is an appliance.
    pub(super) fn is_appliance(&self) -> bool {
        self.0.exists()
    }

    /// Returns the releases that are installed on the host.
    pub(super) async fn releases(&self) -> Result<ReleaseStatus> {
        match self.send_request(UpdateRequest::Releases, None, |_| {}).await? {
            UpdateResponse::Releases(releases) => Ok(releases),
            _ => bail!("unexpected response from the appliance's update service"),
        }
    }

    /// Sends a request whose response is a version. `content` is the update that accompanies the
    /// request, if any.
    pub(super) async fn request_version(
        &self,
        request: UpdateRequest,
        content: Option<mpsc::Receiver<Bytes>>,
        on_progress: impl FnMut(String),
    ) -> Result<String> {
        match self.send_request(request, content, on_progress).await? {
            UpdateResponse::Version(version) => Ok(version),
            _ => bail!("unexpected response from the appliance's update service"),
        }
    }

    /// Sends a request and returns its final response.
    pub(super) async fn send_request(
        &self,
        request: UpdateRequest,
        content: Option<mpsc::Receiver<Bytes>>,
        mut on_progress: impl FnMut(String),
    ) -> Result<UpdateResponse> {
        let stream = UnixStream::connect(&self.0).await;
        let (input, mut output) =
            stream.context("the appliance's update service is not responding")?.into_split();
        let mut line = serde_json::to_vec(&request)?;
        line.push(b'\n');
        output.write_all(&line).await?;
        let sending = async {
            let Some(mut content) = content else { return };
            while let Some(chunk) = content.recv().await {
                // If the host stops reading, its response gives the reason.
                if output.write_all(&chunk).await.is_err() {
                    return;
                }
            }
            let _ = output.shutdown().await;
        };
        let mut input = BufReader::new(input);
        let receiving = async {
            loop {
                let mut line = Vec::new();
                (&mut input).take(MAX_RESPONSE_BYTES).read_until(b'\n', &mut line).await?;
                if line.is_empty() {
                    bail!("the appliance's update service closed the connection");
                }
                match serde_json::from_slice(&line)? {
                    UpdateResponse::Progress(text) => on_progress(text),
                    UpdateResponse::Failed(text) => bail!("{text}"),
                    response => return Ok(response),
                }
            }
        };
        tokio::pin!(sending, receiving);
        tokio::select! {
            response = &mut receiving => response,
            () = &mut sending => receiving.await,
        }
    }
}
