//! Prompts for the recovery key on both the screen and the serial port during early boot.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    sync::mpsc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};

use super::recovery_key::RecoveryKey;

/// The terminals that the console uses later.
const TERMINALS: [&str; 2] = ["/dev/tty1", "/dev/ttyS0"];
/// The input that boots the machine without its data partition.
const SKIP_KEYWORD: &str = "without";
/// The text starts by clearing the screen of unrelated kernel messages.
const INTRO_TEXT: &str = "\x1b[H\x1b[2J
The disk of this machine is locked.

The TPM did not release the key. The disk was moved to another machine, the
mainboard was replaced, the TPM was cleared, or Secure Boot was changed.

Enter the recovery key; case, spaces and dashes are ignored.
Or enter \"without\" to start without the data partition, in order to roll back
to the other release, create a support bundle or perform a factory reset.
";
const PROMPT: &str = "\nRecovery key: ";

/// The input and output of one terminal.
pub(super) struct Terminal {
    pub(super) input: Box<dyn BufRead + Send>,
    pub(super) output: Box<dyn Write>,
}

/// Opens the terminals of this machine.
pub(super) fn terminals() -> Vec<Terminal> {
    let open = |path: &&str| {
        let output = fs::OpenOptions::new().read(true).write(true).open(path).ok()?;
        let input = BufReader::new(output.try_clone().ok()?);
        Some(Terminal { input: Box::new(input), output: Box::new(output) })
    };
    TERMINALS.iter().filter_map(open).collect()
}

/// Prompts until a key unlocks the disk. `open` tries a key and returns the success message. Fails
/// if the user chooses to boot without the data or the prompt times out.
pub(super) fn until_unlocked(
    terminals: Vec<Terminal>,
    timeout: Option<Duration>,
    mut open: impl FnMut(&RecoveryKey) -> Result<String>,
) -> Result<()> {
    let (sender, lines) = mpsc::channel();
    let mut outputs = Vec::new();
    for (number, mut terminal) in terminals.into_iter().enumerate() {
        write_text(&mut terminal.output, &[INTRO_TEXT, PROMPT]);
        outputs.push(terminal.output);
        let sender = sender.clone();
        // The reader thread is never joined and ends with the process, because a terminal read
        // cannot be interrupted.
        std::thread::spawn(move || {
            let mut line = String::new();
            while terminal.input.read_line(&mut line).is_ok_and(|length| length > 0) {
                if sender.send((number, std::mem::take(&mut line))).is_err() {
                    return;
                }
            }
        });
    }
    drop(sender);
    let deadline = timeout.map(|timeout| Instant::now() + timeout);
    loop {
        let line = match deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()))
        {
            Some(left) => {
                lines.recv_timeout(left).context("timed out waiting for the recovery key")
            }
            None => {
                lines.recv().context("there is no terminal on which to prompt for the recovery key")
            }
        };
        let (number, line) = line?;
        let Some(output) = outputs.get_mut(number) else { continue };
        match (line.trim(), RecoveryKey::parse(&line)) {
            ("", _) => write_text(output, &[PROMPT]),
            (SKIP_KEYWORD, _) => bail!("started without the data partition, as requested"),
            (_, None) => {
                write_text(output, &["A recovery key has 32 letters in groups of four.", PROMPT])
            }
            (_, Some(key)) => match open(&key) {
                Ok(text) => {
                    outputs.iter_mut().for_each(|output| write_text(output, &["\n", &text, "\n"]));
                    return Ok(());
                }
                Err(error) => {
                    eprintln!("{error:#}");
                    write_text(output, &["This key does not unlock the disk.", PROMPT]);
                }
            },
        }
    }
}

fn write_text(output: &mut dyn Write, parts: &[&str]) {
    // Errors are ignored because the other terminal may still work.
    let _ = output.write_all(parts.concat().as_bytes()).and_then(|()| output.flush());
}

#[cfg(test)]
mod tests {
    use std::{
        io::Cursor,
        sync::{Arc, Mutex},
    };

    use super::*;

    #[derive(Clone, Default)]
    struct Screen(Arc<Mutex<Vec<u8>>>);

    impl Screen {
        fn text(&self) -> String {
            String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
        }
    }

    impl Write for Screen {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    fn terminal_with_input(lines: &str) -> (Terminal, Screen) {
        let screen = Screen::default();
        let input = Box::new(Cursor::new(lines.to_owned()));
        (Terminal { input, output: Box::new(screen.clone()) }, screen)
    }

    fn open(key: &RecoveryKey) -> Result<String> {
        match key.text().starts_with("cccc") {
            true => Ok("it is open".to_owned()),
            false => bail!("no key with this passphrase"),
        }
    }

    #[test]
    fn prompts_until_a_key_unlocks_and_explains_errors() {
        let (right, wrong) = ("cccc ".repeat(8), "bbbb".repeat(8));
        let (terminal, screen) = terminal_with_input(&format!("\nnonsense\n{wrong}\n{right}\n"));
        until_unlocked(vec![terminal], None, open).unwrap();
        let text = screen.text();
        assert_eq!(text.matches(PROMPT).count(), 4, "{text}");
        for part in ["is locked", "32 letters", "does not unlock", "it is open"] {
            assert_eq!(text.matches(part).count(), 1, "{part} in {text}");
        }
        assert!(!text.contains("bbbb"), "{text}");
        assert!(text.lines().all(|line| line.len() <= 82), "{text}");
    }

    #[test]
    fn unlock_is_announced_on_all_terminals() {
        let (silent, screen) = terminal_with_input("");
        let (terminal, _) = terminal_with_input(&"c".repeat(32));
        until_unlocked(vec![silent, terminal], None, open).unwrap();
        assert!(screen.text().contains("it is open"));
    }

    #[test]
    fn prompt_can_be_skipped_or_time_out() {
        let (terminal, _) = terminal_with_input("without\n");
        let message = until_unlocked(vec![terminal], None, open).unwrap_err().to_string();
        assert!(message.contains("without the data"), "{message}");
        // This terminal never receives input.
        let (reader, _writer) = std::io::pipe().unwrap();
        let input = Box::new(BufReader::new(reader));
        let terminal = Terminal { input, output: Box::new(Screen::default()) };
        let message =
            until_unlocked(vec![terminal], Some(Duration::ZERO), open).unwrap_err().to_string();
        assert!(message.contains("timed out"), "{message}");
        assert!(until_unlocked(Vec::new(), None, open).is_err(), "nobody can be asked");
    }
}
