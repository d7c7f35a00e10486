//! Handles the node's update requests ([`posthouse_datadir::update_protocol`]). The handler has the
//! privileges that the node lacks, and trusts only signatures.

use std::{
    io::{BufRead, BufReader, Read, Write},
    path::Path,
};

use anyhow::{Context, Result};
use posthouse_datadir::door::{Answer, Question, Releases};
use posthouse_http::NoUpdates;

use super::{
    KEYS,
    boot::Boot,
    bundle::{self, TrustedKey},
    install, revert,
    trial::State,
};
use crate::system;

const MAX_QUESTION: u64 = 4096;

/// Returns the releases of this machine, or `None` if it is not an appliance.
fn releases() -> Option<Releases> {
    let running = super::running()?;
    let boot = Boot::of_machine();
    let State { pending, last, .. } = State::load();
    let written = pending.map(|pending| pending.to).filter(|to| *to != running);
    let installed = boot.releases().into_iter().map(|one| (one.version.clone(), one.in_words()));
    Some(Releases {
        on_trial: boot.on_trial(&running).unwrap_or(false),
        written: written.unwrap_or_default(),
        installed: installed.collect(),
        last,
        running,
    })
}

/// Handles the single request of a connection.
pub(super) fn answer(data: &Path, input: impl Read, mut output: impl Write) -> Result<()> {
    let mut input = BufReader::with_capacity(1 << 20, input);
    let mut line = String::new();
    input.by_ref().take(MAX_QUESTION).read_line(&mut line)?;
    let question: Question = serde_json::from_str(&line).context("this is no question")?;
    let mut tell = |text: &str| {
        // The request is carried out even if the client has stopped listening.
        let _ = say(&mut output, &Answer::Told(text.to_owned()));
    };
    let answer = match question {
        Question::Releases => releases().map(Answer::Releases).context(NoUpdates::BY_HAND),
        Question::Check => {
            let manifest = bundle::open(&mut input, &TrustedKey::folder(KEYS.as_ref()));
            manifest.map(|manifest| Answer::Version(manifest.version))
        }
        Question::Install => install::install(&mut input, &mut tell).map(Answer::Version),
        Question::Restart => {
            system::end("reboot").map(|()| Answer::Version(super::running().unwrap_or_default()))
        }
        Question::Revert => revert(data).and_then(|version| {
            system::end("reboot")?;
            Ok(Answer::Version(version))
        }),
    };
    say(&mut output, &answer.unwrap_or_else(|error| Answer::Failed(format!("{error:#}"))))
}

fn say(output: &mut impl Write, answer: &Answer) -> Result<()> {
    let mut line = serde_json::to_vec(answer)?;
    line.push(b'\n');
    output.write_all(&line)?;
    Ok(output.flush()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(question: &[u8]) -> Result<Answer> {
        let mut output = Vec::new();
        answer(Path::new("/nowhere"), question, &mut output)?;
        Ok(serde_json::from_slice(&output)?)
    }

    #[test]
    fn what_is_not_signed_and_who_is_no_appliance_is_told_so() {
        for (question, told) in [
            ("\"releases\"\n", "a system of its own"),
            ("\"check\"\nposthouse-update 0\n", "not an update of Posthouse"),
            ("\"check\"\n", "too short"),
            ("\"install\"\nposthouse-update 1\n", "a system of its own"),
            ("\"revert\"\n", "a system of its own"),
        ] {
            let Answer::Failed(text) = asked(question.as_bytes()).unwrap() else {
                panic!("{question}")
            };
            assert!(text.contains(told), "{question}: {text}");
        }
    }

    #[test]
    fn what_is_no_question_gets_no_answer() {
        for question in ["", "\n", "\"format_disk\"\n", "{\"install\":", &"x".repeat(1 << 20)] {
            assert!(asked(question.as_bytes()).is_err(), "{question:.20}");
        }
    }
}
