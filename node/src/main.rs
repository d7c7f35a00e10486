//! The `posthouse` binary: the server and its command-line interface.
#![forbid(unsafe_code)]

mod certificates;
mod cli;
mod corruption;
#[cfg(test)]
mod golden;
mod identity;
mod join;
mod keepalive;
mod listen;
mod logging;
mod orphaned_store;
mod privileges;
mod replica_removal;
mod restore;
mod run;
mod setup;
mod start;
mod web_ui;

use std::process::ExitCode;

fn main() -> ExitCode {
    let arguments = cli::Arguments::from_command_line().unwrap_or_else(|error| error.exit());
    posthouse_auth::set_krb5_config_path(&posthouse_datadir::auth_folder(arguments.data()));
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("posthouse: cannot start the runtime: {error}");
            return ExitCode::FAILURE;
        }
    };
    match runtime.block_on(cli::dispatch(arguments)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("posthouse: {error:#}");
            ExitCode::FAILURE
        }
    }
}
