//! Opens the node on demand during set-up.

use std::sync::Arc;

use anyhow::Result;
use posthouse_cluster::env::BoxFuture;
use posthouse_control::{
    identity,
    start::{OpenNode, open},
};
use posthouse_datadir::{
    DataDirectory, NodeConfig, notice::PENDING_CONFIGURATION_FILE, write_file,
};
use posthouse_jobs::NodeState;
use posthouse_provisioning::NodeOpener;
use tokio::sync::Mutex;

/// Opens a node during set-up, once its host name is known. Later calls reuse the open node.
pub(crate) struct LazyNode {
    layout: DataDirectory,
    config: NodeConfig,
    open: Mutex<Option<OpenNode>>,
}

impl LazyNode {
    pub(crate) fn new(
        layout: DataDirectory,
        config: NodeConfig,
        open: Option<OpenNode>,
    ) -> Arc<Self> {
        Arc::new(Self { layout, config, open: Mutex::new(open) })
    }

    /// Takes the node, if it has been opened.
    pub(crate) async fn take(&self) -> Option<OpenNode> {
        self.open.lock().await.take()
    }

    async fn get(&self, host: &str, site: &str) -> Result<NodeState> {
        let mut slot = self.open.lock().await;
        // The configuration is written first, because a node that is set up must know its host name
        // after a crash.
        let host = host.to_ascii_lowercase();
        let config = NodeConfig { host, site: site.to_owned(), ..self.config.clone() };
        if slot.is_none() {
            identity::discard_incomplete_join(&self.layout.links())?;
        }
        config.save(&self.layout.data)?;
        match &*slot {
            Some(open) => Ok(open.parts.clone()),
            None => Ok(slot.insert(open(&self.layout, &config).await?).parts.clone()),
        }
    }
}

/// Opens the node for each of the set-up methods.
pub(crate) struct SetupOpener(pub(crate) Arc<LazyNode>);

impl NodeOpener for SetupOpener {
    fn open(&self, host: &str, site: &str) -> BoxFuture<Result<NodeState, String>> {
        let (this, host, site) = (self.0.clone(), host.to_owned(), site.to_owned());
        Box::pin(async move { this.get(&host, &site).await.map_err(|error| format!("{error:#}")) })
    }

    fn store_configuration(&self, sealed: &[u8]) -> Result<(), String> {
        let path = self.0.layout.data.join(PENDING_CONFIGURATION_FILE);
        write_file(&path, sealed, true).map_err(|error| format!("{error:#}"))
    }
}
