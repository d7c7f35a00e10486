//! A single-node cluster for tests of the background jobs.

use std::path::Path;

use posthouse_datadir::{DataDirectory, NodeConfig, PortProfile};
use posthouse_provisioning::{Answers, apply};
use rcgen::CertificateParams;
use time::{Duration, OffsetDateTime};

use crate::start::{LazyNode, OpenNode, SetupOpener, open};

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

/// Returns a self-signed certificate for `names` and its key. It is valid from `past` days ago
/// until `future` days from now.
pub(super) fn certificate(names: &[&str], past: i64, future: i64) -> (String, String) {
    let names: Vec<_> = names.iter().map(ToString::to_string).collect();
    let mut params = CertificateParams::new(names).unwrap();
    // The extra hours keep the number of remaining whole days from rounding down.
    let now = OffsetDateTime::now_utc() + Duration::hours(2);
    params.not_before = now - Duration::days(past);
    params.not_after = now + Duration::days(future);
    let key = rcgen::KeyPair::generate().unwrap();
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}
