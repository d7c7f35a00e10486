//! Answers to the node, which asks for updates of its machine ([`posthouse_datadir::door`]). The process that answers has the
//! rights that the node lacks, and believes nothing but signatures.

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

/// Longest question in bytes.
const MAX_QUESTION: u64 = 4096;

/// The releases of this machine; `None`: it is no appliance.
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

/// Answers the one question that comes through a connection.
pub(super) fn answer(data: &Path, input: impl Read, mut output: impl Write) -> Result<()> {
    let mut input = BufReader::with_capacity(1 << 20, input);
    let mut line = String::new();
    input.by_ref().take(MAX_QUESTION).read_line(&mut line)?;
    let question: Question = serde_json::from_str(&line).context("this is no question")?;
    let mut tell = |text: &str| {
        // who does not listen any more has asked nevertheless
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
