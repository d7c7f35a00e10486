//! Asking the machine that this node runs on: see [`posthouse_datadir::door`].

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use posthouse_datadir::door::{Answer, Question, Releases, SOCKET};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::UnixStream,
    sync::mpsc,
};

/// Names another socket than [`SOCKET`]. The node has no rights there that whoever sets this has not.
const VARIABLE: &str = "POSTHOUSE_UPDATE_SOCKET";
/// Longest answer in bytes.
const MAX_ANSWER: u64 = 64 << 10;

/// The machine.
#[derive(Clone, Debug)]
pub(super) struct Host(PathBuf);

impl Host {
    /// That of this node.
    pub(super) fn of_node() -> Self {
        Self(std::env::var_os(VARIABLE).map_or_else(|| SOCKET.into(), PathBuf::from))
    }

    /// Whether it is an appliance.
    pub(super) fn is_appliance(&self) -> bool {
        self.0.exists()
    }

    /// Its releases.
    pub(super) async fn releases(&self) -> Result<Releases> {
        match self.ask(Question::Releases, None, |_| {}).await? {
            Answer::Releases(releases) => Ok(releases),
            other => bail!("a strange answer: {other:?}"),
        }
    }

    /// Asks what has a version as its answer. `content`: the update that belongs to the question.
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
                // why it does not listen any more, it says itself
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
