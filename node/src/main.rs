//! The `posthouse` binary: the server and its command-line interface.

mod allocator;
mod cli;
#[cfg(test)]
mod golden;
mod initial_configuration;
mod join;
mod lazy_node;
mod privileges;
mod restore;
mod run;
mod setup;
mod text_extraction;
mod web_ui;

use std::{process::ExitCode, time::Duration};

use anyhow::Context;

/// How long a stopped node waits for blocking background work. An integrity check can take hours
/// and cannot be cancelled. Abandoning such work is as safe as a crash.
const BACKGROUND_WORK_TIMEOUT: Duration = Duration::from_secs(1);

fn main() -> ExitCode {
    allocator::configure();
    let arguments = cli::Arguments::from_command_line()
        .unwrap_or_else(|error| cli::errors::exit_with_usage(&error));
    let json = arguments.json();
    // The threads of the runtime would count towards this command's memory limits.
    if arguments.is_extract_text() {
        return match text_extraction::command() {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => cli::errors::report(&error, json),
        };
    }
    if let Some(data) = arguments.data() {
        posthouse_auth::set_krb5_config_path(&posthouse_datadir::auth_folder(data));
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = match runtime.context("cannot start the runtime") {
        Ok(runtime) => runtime,
        Err(error) => return cli::errors::report(&error, json),
    };
    let is_node = arguments.is_run();
    let result = runtime.block_on(cli::dispatch(arguments));
    if is_node {
        runtime.shutdown_timeout(BACKGROUND_WORK_TIMEOUT);
    }
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => cli::errors::report(&error, json),
    }
}
