//! The requests that nodes exchange during a rolling update.

use std::{sync::Weak, time::Duration};

use bytes::Bytes;
use posthouse_cluster::{
    NodeId,
    env::BoxFuture,
    network::{Handler, LinkError, Network, Service},
};
use posthouse_datadir::door::{self, Releases};
use posthouse_http::UpdateRound;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{Updates, offer::Offer};

/// The timeout of a state request. The receiver starts a process to answer it, possibly on a slow
/// machine.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);
const PIECE_PATIENCE: Duration = Duration::from_secs(60);
/// The number of attempts to fetch a chunk when the connection fails.
const PIECE_TRIES: u32 = 10;
const PIECE_PAUSE: Duration = Duration::from_secs(3);

/// An update request to another node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Question {
    /// Returns the node's releases and update state.
    State,
    /// Returns a chunk of the update that is staged on the node.
    Read {
        /// The byte offset of the chunk.
        offset: u64,
    },
    /// Fetches the update from the requesting node and installs it.
    Write {
        /// The size of the update in bytes.
        size: u64,
    },
    /// Reboots into the installed update on trial.
    Start {
        /// The version of the update.
        version: String,
    },
}

/// The update state that a node reports about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodeSaid {
    /// The node's releases, or `None` if the node is not an appliance.
    pub(super) releases: Option<Releases>,
    /// The version of the server binary.
    pub(super) program: String,
    /// The installation that is in progress or has failed.
    pub(super) work: Option<Work>,
    /// The rollout that the node coordinates or last coordinated.
    pub(super) round: Option<UpdateRound>,
}

/// The progress of installing an update.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Work {
    /// The progress message, or the reason for the failure.
    pub(super) text: String,
    pub(super) failed: bool,
}

impl Updates {
    /// Sends a request to another node.
    async fn ask(
        &self,
        node: u64,
        question: &Question,
        patience: Duration,
    ) -> Result<Bytes, LinkError> {
        let to = NodeId(node);
        let bytes = serde_json::to_vec(question)
            .map_err(|error| LinkError::Unreachable(to, error.to_string()))?;
        self.cluster.links.ask(to, Service::UPDATES, bytes.into(), patience).await
    }

    /// Sends a request to any node, including this one, and decodes the response.
    pub(super) async fn ask_any<T: DeserializeOwned>(
        &self,
        node: u64,
        question: &Question,
    ) -> Result<T, String> {
        let own = self.cluster.parts.node;
        let answer = match node == own {
            true => self.answer(NodeId(own), question.clone()).await?,
            false => self.ask(node, question, PATIENCE).await.map_err(|error| error.to_string())?,
        };
        serde_json::from_slice(&answer).map_err(|error| error.to_string())
    }

    /// Fetches a chunk of the update that is staged on another node.
    pub(super) async fn piece(&self, node: u64, offset: u64) -> Result<Bytes, String> {
        let mut tries = 0;
        loop {
            tries += 1;
            match self.ask(node, &Question::Read { offset }, PIECE_PATIENCE).await {
                Ok(piece) => return Ok(piece),
                Err(error @ LinkError::Refused(..)) => return Err(error.to_string()),
                Err(error) if tries >= PIECE_TRIES => return Err(error.to_string()),
                Err(_) => self.cluster.parts.env.clock.sleep(PIECE_PAUSE).await,
            }
        }
    }

    async fn answer(&self, from: NodeId, question: Question) -> Result<Bytes, String> {
        let json = |value: Result<Vec<u8>, serde_json::Error>| {
            value.map(Bytes::from).map_err(|error| error.to_string())
        };
        match question {
            Question::State => json(serde_json::to_vec(&self.own_state().await)),
            Question::Read { offset } => {
                let path = self.state.lock().offer.file();
                let piece = super::on_disk(move || Offer::read(&path, offset)).await;
                piece.map(Bytes::from).map_err(|error| format!("{error:#}"))
            }
            Question::Write { size } => {
                self.write(from.0, size)?;
                json(serde_json::to_vec(&()))
            }
            Question::Start { version } => {
                let releases = self.host.releases().await.map_err(|error| format!("{error:#}"))?;
                if releases.written != version {
                    return Err(format!("{version} is not written here"));
                }
                tracing::info!(target: "operation", %from, version, "this machine starts again to try an update");
                let asked = self.host.version(door::Question::Restart, None, |_| {}).await;
                asked.map_err(|error| format!("{error:#}"))?;
                json(serde_json::to_vec(&()))
            }
        }
    }
}

/// Handles update requests from other nodes.
pub(super) struct Answerer(pub(super) Weak<Updates>);

impl Handler for Answerer {
    fn handle(&self, from: NodeId, question: Bytes) -> BoxFuture<Result<Bytes, String>> {
        let updates = self.0.upgrade();
        Box::pin(async move {
            let updates = updates.ok_or("the node is stopping")?;
            let question = serde_json::from_slice(&question)
                .map_err(|_| "this program does not know the question".to_owned())?;
            updates.answer(from, question).await
        })
    }
}
