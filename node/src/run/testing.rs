//! A single-node cluster for tests of the background jobs.

use std::path::Path;

use posthouse_control::start::{OpenNode, open};
use posthouse_datadir::{DataDirectory, NodeConfig, PortProfile};
use posthouse_provisioning::{Answers, apply};

use crate::lazy_node::{LazyNode, SetupOpener};

const ANSWERS: &str = "host = 'mail.example.test'\ndomain = 'example.test'\n\
    administrator = { name = 'admin', password = 'a good Passphrase 26' }";

/// Opens the node in `folder`. A new node is set up with the user `admin`.
pub(super) async fn node(folder: &Path) -> OpenNode {
    let layout = DataDirectory::create(folder).unwrap();
    let config = NodeConfig::load(folder).unwrap();
    if !config.host.is_empty() {
        return open(&layout, &config).await.unwrap();
    }
    let config = NodeConfig { profile: PortProfile::Free, ..config };
    let lazy = LazyNode::new(layout, config, None);
    let answers: Answers = toml::from_str(ANSWERS).unwrap();
    apply(&answers, &SetupOpener(lazy.clone())).await.unwrap();
    lazy.take().await.unwrap()
}
