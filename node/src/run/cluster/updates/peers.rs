//! What nodes ask each other about updates.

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

/// How long an answer about a state is waited for: a process is started for it, on a machine that may be slow.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);
/// How long a piece of an update is waited for.
const PIECE_PATIENCE: Duration = Duration::from_secs(60);
/// How often a piece is asked for when the line breaks.
const PIECE_TRIES: u32 = 10;
const PIECE_PAUSE: Duration = Duration::from_secs(3);

/// A question to another node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Question {
    /// What do you run?
    State,
    /// A piece of the update that lies on the node.
    Read {
        /// Where it begins.
        offset: u64,
    },
    /// Fetch the update from the node that asks, and write it.
    Write {
        /// Its size.
        size: u64,
    },
    /// Start again, to try what was written.
    Start {
        /// Its version.
        version: String,
    },
}

/// What a node says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodeSaid {
    /// Its releases; missing: it is no appliance.
    pub(super) releases: Option<Releases>,
    /// Version of its program.
    pub(super) program: String,
    /// What it does, or did without success.
    pub(super) work: Option<Work>,
    /// The round that it leads or has led.
    pub(super) round: Option<UpdateRound>,
}

/// Writing an update.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Work {
    /// How far it is, or why it failed.
    pub(super) text: String,
    /// Whether it has failed.
    pub(super) failed: bool,
}

impl Updates {
    /// Asks another node.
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

    /// Asks a node, this one included.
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

    /// A piece of the update that lies on another node.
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

/// Answers other nodes.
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
