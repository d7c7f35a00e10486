//! A client for the IPC socket of the appliance that this node runs on. See
//! [`posthouse_datadir::update_protocol`].

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use posthouse_datadir::door::{Answer, Question, Releases, SOCKET};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::UnixStream,
    sync::mpsc,
};

/// The environment variable that overrides [`SOCKET`]. It gives the node no privileges that the
/// user who sets it does not already have.
const VARIABLE: &str = "POSTHOUSE_UPDATE_SOCKET";
const MAX_ANSWER: u64 = 64 << 10;

/// The machine that this node runs on.
#[derive(Clone, Debug)]
pub(super) struct Host(PathBuf);

impl Host {
    /// Returns the host of this node.
    pub(super) fn of_node() -> Self {
        Self(std::env::var_os(VARIABLE).map_or_else(|| SOCKET.into(), PathBuf::from))
    }

    /// Returns whether the host is an appliance.
    pub(super) fn is_appliance(&self) -> bool {
        self.0.exists()
    }

    /// Returns the releases that are installed on the host.
    pub(super) async fn releases(&self) -> Result<Releases> {
        match self.ask(Question::Releases, None, |_| {}).await? {
            Answer::Releases(releases) => Ok(releases),
            other => bail!("a strange answer: {other:?}"),
        }
    }

    /// Sends a request whose response is a version. `content` is the update that accompanies the
    /// request, if any.
    pub(super) async fn version(
        &self,
        question: Question,
        content: Option<mpsc::Receiver<Bytes>>,
        tell: impl FnMut(String),
    ) -> Result<String> {
        match self.ask(question, content, tell).await? {
            Answer::Version(version) => Ok(version),
            other => bail!("a strange answer: {other:?}"),
        }
    }

    async fn ask(
        &self,
        question: Question,
        content: Option<mpsc::Receiver<Bytes>>,
        mut tell: impl FnMut(String),
    ) -> Result<Answer> {
        let stream = UnixStream::connect(&self.0).await;
        let (input, mut output) =
            stream.context("the machine does not answer the node")?.into_split();
        let mut line = serde_json::to_vec(&question)?;
        line.push(b'\n');
        output.write_all(&line).await?;
        let sending = async {
            let Some(mut content) = content else { return };
            while let Some(piece) = content.recv().await {
                // If the host stops reading, its response gives the reason.
                if output.write_all(&piece).await.is_err() {
                    return;
                }
            }
            let _ = output.shutdown().await;
        };
        let mut input = BufReader::new(input);
        let hearing = async {
            loop {
                let mut line = Vec::new();
                (&mut input).take(MAX_ANSWER).read_until(b'\n', &mut line).await?;
                if line.is_empty() {
                    bail!("the machine broke off");
                }
                match serde_json::from_slice(&line)? {
                    Answer::Told(text) => tell(text),
                    Answer::Failed(text) => bail!("{text}"),
                    answer => return Ok(answer),
                }
            }
        };
        tokio::pin!(sending, hearing);
        tokio::select! {
            answer = &mut hearing => answer,
            () = &mut sending => hearing.await,
        }
    }
}
