//! The set-up steps that `posthouse setup` and `posthouse run` share.

use std::{net::SocketAddr, path::Path, sync::Arc};

use anyhow::{Context, Result};
use posthouse_cli::say;
use posthouse_config::{Model, api::ConfigError};
use posthouse_datadir::{NodeConfig, Port};
use posthouse_provisioning::{
    Answers, ClusterJoiner, IncludedFiles, PreflightChecker, SetupOutcome, apply,
};
use posthouse_text::{Encoding, Guess};

use crate::lazy_node::{LazyNode, SetupOpener};

/// Returns the set-up checks for a node with this data directory and configuration.
pub(crate) fn checker(data: &Path, config: &NodeConfig) -> PreflightChecker {
    let named = |(port, address): (Port, SocketAddr)| (port.name().to_owned(), address);
    // The admin port is excluded because the running node uses it.
    let busy = |port: Port| matches!(port, Port::Admin);
    let listen =
        config.addresses().into_iter().filter(|(port, _)| !busy(*port)).map(named).collect();
    PreflightChecker { data: data.to_owned(), listen }
}

/// Returns the host name of the machine, or an empty string if it is unknown.
pub(crate) fn system_hostname() -> String {
    nix::unistd::gethostname().ok().and_then(|name| name.into_string().ok()).unwrap_or_default()
}

/// Returns the errors of a configuration file that can be found before the node is set up.
pub(crate) fn check_configuration(text: &str) -> Vec<ConfigError> {
    let openapi = serde_json::from_str(&posthouse_api::openapi()).unwrap_or_default();
    Model::new(&openapi).check(text)
}

/// Reads an answers file with the configuration that it includes, and names its charset if that was
/// guessed.
pub(crate) fn read_answers(path: &Path, charset: Option<&'static Encoding>) -> Result<Answers> {
    let unreadable = || format!("the answers file {} cannot be read", path.display());
    let bytes = std::fs::read(path).with_context(unreadable)?;
    let decoded = posthouse_text::decode(&bytes, charset, "");
    let guessed = decoded.is_guessed.then_some(decoded.charset);
    let mut answers = Answers::from_toml(&decoded.into_text().with_context(unreadable)?)?;
    if let Some(configuration) = &mut answers.configuration {
        let files = IncludedFiles::RelativeTo(path.parent().unwrap_or(Path::new("")));
        configuration.load(files, check_configuration)?;
    }
    if let Some(charset) = guessed {
        let guess = Guess::new(charset.name(), answers.names());
        eprintln!(
            "{guess}. If that is wrong, save it as UTF-8, or use `posthouse setup --charset`."
        );
    }
    Ok(answers)
}

/// Sets up the node or joins a cluster, as the answers specify.
pub(crate) async fn apply_answers(
    answers: &Answers,
    joiner: &dyn ClusterJoiner,
    lazy: &Arc<LazyNode>,
) -> Result<()> {
    if answers.join.is_some() {
        let joined = posthouse_provisioning::join(answers, joiner).await?;
        tracing::info!(target: "config", cluster = joined.cluster, node = joined.node,
            "joined the cluster using the answers file");
        println!("This is node {} of {} now.", joined.node, joined.cluster);
        return Ok(());
    }
    let outcome = apply(answers, &SetupOpener(lazy.clone())).await?;
    tracing::info!(target: "config", host = answers.host, "set up from the answers file");
    println!("{} is set up.", answers.host);
    print_outcome(&outcome);
    Ok(())
}

/// Prints the generated passwords, which are shown only once, and any warnings.
pub(crate) fn print_outcome(outcome: &SetupOutcome) {
    for generated in &outcome.generated {
        say!(
            "Password for {} (shown only once): {}",
            generated.address,
            generated.password.expose()
        );
    }
    if let Some(account) = &outcome.joined {
        say!("Joined the directory as {account}.");
    }
    for warning in &outcome.warnings {
        say!("Warning: {warning}");
    }
}
