//! Generates man pages and shell completions from the command-line definition.

use std::{io::Write, path::PathBuf};

use anyhow::{Context, Result};
use clap::{Args, CommandFactory};
use clap_complete::Shell;

use super::Arguments;

/// Selects the shell.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  posthouse completions bash > ~/.local/share/bash-completion/completions/posthouse
  posthouse completions zsh  > ~/.zfunc/_posthouse
  posthouse completions fish > ~/.config/fish/completions/posthouse.fish")]
pub(super) struct CompletionsArguments {
    /// The shell.
    shell: Shell,
}

/// Selects the output directory.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  posthouse manual ~/.local/share/man/man1        then: man posthouse, man posthouse-user-add")]
pub(super) struct ManualArguments {
    /// The output directory. It is created if it does not exist.
    folder: PathBuf,
}

/// Prints the completion script.
pub(super) fn completions(arguments: &CompletionsArguments) -> Result<()> {
    let mut text = Vec::new();
    clap_complete::generate(arguments.shell, &mut Arguments::command(), "posthouse", &mut text);
    match std::io::stdout().write_all(&text) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}

/// Writes a man page for each command.
pub(super) fn manual(arguments: &ManualArguments) -> Result<()> {
    let folder = &arguments.folder;
    let write = || {
        std::fs::create_dir_all(folder)?;
        clap_mangen::generate_to(Arguments::command(), folder)
    };
    write().with_context(|| format!("cannot write {}", folder.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn man_pages_cover_all_commands_except_hidden_ones() {
        let folder = tempfile::tempdir().unwrap();
        manual(&ManualArguments { folder: folder.path().to_owned() }).unwrap();
        let page = |name: &str| std::fs::read_to_string(folder.path().join(name));
        assert!(page("posthouse.1").unwrap().contains("/var/lib/posthouse"));
        assert!(page("posthouse-user-add.1").unwrap().contains("display\\-name"));
        assert!(page("posthouse-appliance.1").is_err());
    }
}
