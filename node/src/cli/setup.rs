//! `posthouse setup`: sets up a stopped node interactively or from an answers file.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use clap::Args;
use posthouse_cli::{say, source_preview_lines};
use posthouse_datadir::{DataDirectory, NodeConfig, PortProfile};
use posthouse_provisioning::{
    Answers, ApplyError, DirectoryAnswers, DirectoryJoinError, PreflightCheck, PreflightChecker,
    apply_with_progress, preview_directory, terminal,
};
use posthouse_text::Encoding;

use crate::{
    join::DataDirJoiner,
    lazy_node::{LazyNode, SetupOpener},
    privileges::switch_to_data_dir_owner,
    setup::{checker, print_outcome, read_answers, system_hostname},
};

/// Set-up options.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  posthouse setup --data /var/lib/posthouse
  posthouse setup --data /var/lib/posthouse --answers answers.toml
  posthouse setup --answers answers.toml --dry-run
  posthouse setup --example                  print an example answers file")]
pub(crate) struct SetupArguments {
    /// Read the answers from this file (TOML) instead of prompting for them.
    #[arg(long)]
    answers: Option<PathBuf>,
    /// Character encoding of the answers file, such as windows-1252. Guessed by default.
    #[arg(long, value_name = "NAME", value_parser = posthouse_text::charset, requires = "answers")]
    charset: Option<&'static Encoding>,
    /// Validate the answers file and preview its directory, without changing anything.
    #[arg(long, requires = "answers")]
    dry_run: bool,
    /// Ports that the node will use; see `posthouse run --help`.
    #[arg(long, value_enum, default_value_t)]
    listen: PortProfile,
    /// Print an example answers file.
    #[arg(long)]
    example: bool,
}

/// The answers file that `--example` prints and that `make run` uses.
pub(crate) const EXAMPLE: &str = include_str!("../../example-answers.toml");

pub(super) async fn setup(data: &Path, arguments: SetupArguments) -> Result<()> {
    if arguments.example {
        say!("{}", EXAMPLE.trim_end());
        return Ok(());
    }
    let read = |file: &Path| read_answers(file, arguments.charset);
    if let Some(file) = arguments.answers.as_deref().filter(|_| arguments.dry_run) {
        return dry_run(&read(file)?).await;
    }
    let mut config = NodeConfig::load(data)?;
    if !config.host.is_empty() {
        bail!("{} belongs to a node that is already set up; nothing was changed", data.display());
    }
    config.profile = arguments.listen;
    let mut checker = checker(data, &config);
    // The steps that may need root privileges come before the switch to the owner of the data
    // directory.
    let ports = checker.take_port_checks();
    let prepared = arguments.answers.as_deref().map(read).transpose()?;
    switch_to_data_dir_owner(data)?;
    let layout = DataDirectory::create(data)?;
    checker.data.clone_from(&layout.data);
    let answers = match prepared {
        Some(answers) => answers,
        None => prompt_for_answers(checker.clone(), &ports).await?,
    };
    let ok = {
        let mut checks = checker.run(&answers.host, &answers.domain).await;
        checks.extend(ports);
        terminal::show_checks(&mut terminal::Terminal, &checks)?
    };
    if !ok {
        bail!("setup cannot continue until the checks marked FAIL pass; nothing was changed");
    }
    if answers.join.is_some() {
        let joiner = DataDirJoiner { layout: layout.clone(), config };
        let joined = posthouse_provisioning::join(&answers, &joiner).await?;
        say!("This is node {} of {} now.", joined.node, joined.cluster);
        print_start_hint(&layout);
        return Ok(());
    }
    let lazy = LazyNode::new(layout.clone(), config, None);
    let on_progress = |stage: &str| say!("{stage} ...");
    let outcome = apply_with_progress(&answers, &SetupOpener(lazy.clone()), &on_progress).await?;
    if let Some(open) = lazy.take().await {
        open.node.shutdown().await?;
    }
    say!("{} is set up.", answers.host);
    print_outcome(&outcome);
    if answers.configuration.is_some() {
        say!("The configuration will be applied when the node runs.");
    }
    print_start_hint(&layout);
    // Nobody reads the warnings of a script.
    let joins = answers.directory.as_ref().is_some_and(DirectoryAnswers::creates_machine_account);
    if joins && outcome.joined.is_none() && arguments.answers.is_some() {
        bail!("the node is set up, but has not joined the Active Directory domain");
    }
    Ok(())
}

async fn dry_run(answers: &Answers) -> Result<()> {
    let problems = answers.problems();
    if !problems.is_empty() {
        return Err(ApplyError::Invalid(problems).into());
    }
    for line in preview_lines(answers).await? {
        say!("{line}");
    }
    say!("The answers file is valid.");
    Ok(())
}

/// Checks the directory in the answers, and describes what it would provide.
async fn preview_lines(answers: &Answers) -> Result<Vec<String>, DirectoryJoinError> {
    let Some(preview) = preview_directory(answers).await? else { return Ok(Vec::new()) };
    let mut lines = match preview.accounts {
        Ok(accounts) => source_preview_lines(&accounts),
        Err(error) => vec![format!("The accounts cannot be shown: {error}")],
    };
    if preview.is_sealed {
        lines.insert(0, "The connection is encrypted with Kerberos instead of TLS.".to_owned());
    }
    Ok(lines)
}

/// The data directory and the systemd unit of the Debian package.
const DEBIAN_SERVICE_PATHS: (&str, &str) =
    ("/var/lib/posthouse", "/lib/systemd/system/posthouse.service");

/// Prints how to start the node. Prints nothing on an appliance, where the console starts the node
/// and there is no shell.
pub(super) fn print_start_hint(layout: &DataDirectory) {
    let is_service = layout.data == Path::new(DEBIAN_SERVICE_PATHS.0)
        && Path::new(DEBIAN_SERVICE_PATHS.1).exists();
    match (posthouse_appliance::is_appliance(), is_service) {
        (true, _) => {}
        (false, true) => say!("Start the node: systemctl start posthouse"),
        (false, false) => say!("Start the node: posthouse run --data {}", layout.data.display()),
    }
}

async fn prompt_for_answers(
    checker: PreflightChecker,
    ports: &[PreflightCheck],
) -> Result<Answers> {
    let host = system_hostname();
    let mut checks = checker.run("", "").await;
    checks.extend_from_slice(ports);
    let runtime = tokio::runtime::Handle::current();
    let prompting = tokio::task::spawn_blocking(move || {
        terminal::show_checks(&mut terminal::Terminal, &checks)?;
        let probe_directory = |answers: &Answers| runtime.block_on(preview_lines(answers));
        terminal::prompt_answers(&mut terminal::Terminal, &host, &probe_directory)
    });
    Ok(prompting.await??)
}
