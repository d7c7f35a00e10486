//! The state machine of a rolling update, which decides the next action for the current node. It
//! uses neither a clock nor the network.

use std::time::Duration;

use posthouse_http::{NoUpdates, RoundState, UpdateRound};
use serde::{Deserialize, Serialize};

use super::peers::NodeSaid;

/// How long the rollout waits for a node and the cluster to become healthy before it updates the
/// node.
const CALM: Duration = Duration::from_secs(15 * 60);
/// How long the installation may take. A node may have to fetch the update over a link between
/// sites.
const WRITE: Duration = Duration::from_secs(2 * 3600);
/// How long a node may take to shut down after the restart request.
const STOP: Duration = Duration::from_secs(5 * 60);
/// The delay after which the restart request is sent again, in case it was lost.
const REMIND: Duration = Duration::from_secs(60);
/// How long a rebooting node may be unreachable before the connection error is shown, which would
/// needlessly alarm administrators.
const SILENCE: Duration = Duration::from_secs(10 * 60);
/// How long the trial of a release may take: three attempts of ten minutes each, plus the rollback.
const JUDGE: Duration = Duration::from_secs(45 * 60);

/// A rolling update, as persisted by its coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Round {
    /// The status that the API shows.
    pub(super) shown: UpdateRound,
    /// The size of the update in bytes.
    pub(super) size: u64,
    /// The step that the first waiting node has reached.
    pub(super) step: Step,
}

/// The step that a node has reached in a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Step {
    /// No request has been sent yet.
    Begun,
    /// The node was asked to install the update.
    Writing,
    /// The node was asked to restart.
    Starting,
}

/// The next action of a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Poll again shortly. The string describes what the rollout is waiting for.
    Wait(String),
    /// Ask the node to install the update.
    Write,
    /// Ask the node to restart.
    Start,
    /// The node runs the new release, which has passed its trial.
    Good,
    /// Abort the rollout for the given reason.
    Stop(String),
}

/// Decides the next action from the state that the node reported. `health` is whether the rest of
/// the cluster is healthy, and `waited` is the time since the step began.
pub(super) fn next(
    step: Step,
    version: &str,
    said: Result<&NodeSaid, String>,
    calm: Result<(), String>,
    waited: Duration,
) -> Next {
    let patient = |patience: Duration, text: String| match waited < patience {
        true => Next::Wait(text),
        false => Next::Stop(text),
    };
    let said = match said {
        Ok(said) => said,
        Err(_) if step == Step::Starting && waited < SILENCE => {
            return Next::Wait("it starts again".to_owned());
        }
        Err(why) if step == Step::Starting && waited < JUDGE => {
            let minutes = waited.as_secs() / 60;
            return Next::Wait(format!(
                "it was started again {minutes} minutes ago and does not answer, which may be the way back to the release before: {why}"
            ));
        }
        Err(why) if step == Step::Starting => {
            return Next::Stop(format!("it does not answer since it was started again: {why}"));
        }
        Err(why) => return patient(CALM, format!("it does not answer: {why}")),
    };
    let Some(releases) = &said.releases else {
        return Next::Stop(NoUpdates::BY_HAND.to_owned());
    };
    if releases.running == version {
        return match releases.on_trial {
            true => patient(JUDGE, "the release is on trial".to_owned()),
            false => Next::Good,
        };
    }
    let written = releases.written == version;
    match step {
        Step::Begun => match calm {
            Ok(()) => Next::Write,
            Err(why) => patient(CALM, format!("the cluster is not whole: {why}")),
        },
        Step::Writing if written => match calm {
            Ok(()) => Next::Start,
            Err(why) => patient(WRITE, format!("the cluster is not whole: {why}")),
        },
        Step::Writing => match &said.work {
            Some(work) if work.failed => Next::Stop(work.text.clone()),
            Some(work) => patient(WRITE, work.text.clone()),
            // The node restarted during the installation.
            None if waited < WRITE => Next::Write,
            None => Next::Stop("it does not write the update".to_owned()),
        },
        Step::Starting if written && (REMIND..STOP).contains(&waited) => Next::Start,
        Step::Starting if written => patient(STOP, "it stops".to_owned()),
        Step::Starting => match &releases.last {
            Some(last) if last.version == version && !last.kept => {
                Next::Stop(format!("the update was taken back: {}", last.reason))
            }
            _ => Next::Stop(format!("it runs {} and not the update", releases.running)),
        },
    }
}

impl Round {
    /// Returns the node that is being updated, or `None` if the rollout has ended.
    pub(super) fn turn(&self) -> Option<u64> {
        let runs = self.shown.state == RoundState::Running;
        self.shown.waiting.first().copied().filter(|_| runs)
    }

    /// Applies an action to the rollout state. Returns true if the change must be persisted.
    pub(super) fn take(&mut self, next: &Next) -> bool {
        let before = self.clone();
        let shown = &mut self.shown;
        let node = shown.waiting.first().copied().unwrap_or_default();
        match next {
            Next::Wait(text) => shown.note = format!("node {node}: {text}"),
            Next::Write => {
                self.step = Step::Writing;
                shown.note = format!("node {node} writes the update");
            }
            Next::Start => {
                self.step = Step::Starting;
                shown.note = format!("node {node} starts again");
            }
            Next::Good => {
                self.step = Step::Begun;
                shown.waiting.retain(|other| *other != node);
                shown.done.push(node);
                shown.note.clear();
                if shown.waiting.is_empty() {
                    shown.state = RoundState::Done;
                }
            }
            Next::Stop(text) => {
                shown.state = RoundState::Stopped;
                shown.note = format!("node {node}: {text}");
            }
        }
        // A progress message alone need not be persisted.
        !matches!(next, Next::Wait(_)) && *self != before
    }
}

#[cfg(test)]
mod tests {
    use posthouse_datadir::door::{Outcome, Releases};

    use super::{
        super::peers::{NodeSaid, Work},
        *,
    };

    fn runs(running: &str, written: &str, last: Option<(&str, bool)>) -> NodeSaid {
        let last = last.map(|(version, kept)| Outcome {
            version: version.into(),
            kept,
            reason: "the gateway does not answer any more".into(),
        });
        let releases = Releases {
            running: running.into(),
            written: written.into(),
            last,
            ..Releases::default()
        };
        NodeSaid { releases: Some(releases), ..NodeSaid::default() }
    }

    fn works(text: &str, failed: bool) -> NodeSaid {
        NodeSaid { work: Some(Work { text: text.into(), failed }), ..runs("1", "", None) }
    }

    #[test]
    fn each_step_follows_from_what_the_node_says() {
        let (short, long) = (Duration::from_secs(5), Duration::from_secs(24 * 3600));
        let trial = |mut said: NodeSaid| {
            said.releases.as_mut().unwrap().on_trial = true;
            said
        };
        let cases = [
            (Step::Begun, runs("1", "", None), short, "write"),
            (Step::Begun, runs("1", "", Some(("2", false))), short, "write"),
            (Step::Begun, runs("2", "", None), short, "good"),
            (
                Step::Begun,
                NodeSaid::default(),
                short,
                "stop: this node runs on a system of its own",
            ),
            (Step::Writing, works("20 %", false), short, "wait: 20 %"),
            (Step::Writing, works("20 %", false), long, "stop: 20 %"),
            (Step::Writing, works("it is not signed", true), short, "stop: it is not signed"),
            (Step::Writing, runs("1", "", None), short, "write"),
            (Step::Writing, runs("1", "2", None), short, "start"),
            (Step::Starting, runs("1", "2", None), short, "wait: it stops"),
            (Step::Starting, runs("1", "2", None), REMIND, "start"),
            (Step::Starting, runs("1", "2", None), long, "stop: it stops"),
            (Step::Starting, trial(runs("2", "", None)), short, "wait: the release is on trial"),
            (Step::Starting, trial(runs("2", "", None)), long, "stop: the release is on trial"),
            (Step::Starting, runs("2", "", Some(("2", true))), short, "good"),
            (
                Step::Starting,
                runs("1", "", Some(("2", false))),
                short,
                "stop: the update was taken back: the gateway",
            ),
            (Step::Starting, runs("1", "", None), short, "stop: it runs 1"),
        ];
        for (step, said, waited, expected) in cases {
            let found = next(step, "2", Ok(&said), Ok(()), waited);
            assert!(told(&found).starts_with(expected), "{step:?} {said:?}: {found:?}");
        }
    }

    fn told(next: &Next) -> String {
        match next {
            Next::Wait(text) => format!("wait: {text}"),
            Next::Write => "write".to_owned(),
            Next::Start => "start".to_owned(),
            Next::Good => "good".to_owned(),
            Next::Stop(text) => format!("stop: {text}"),
        }
    }

    #[test]
    fn no_node_is_touched_while_another_one_is_not_well() {
        let sick = || Err("node 3 does not answer".to_owned());
        for (step, said) in
            [(Step::Begun, runs("1", "", None)), (Step::Writing, runs("1", "2", None))]
        {
            let found = next(step, "2", Ok(&said), sick(), Duration::ZERO);
            assert!(matches!(&found, Next::Wait(text) if text.contains("node 3")), "{found:?}");
            let found = next(step, "2", Ok(&said), sick(), Duration::from_secs(24 * 3600));
            assert!(matches!(found, Next::Stop(_)), "{found:?}");
        }
    }

    #[test]
    fn a_node_that_starts_again_may_be_silent_longer_than_others() {
        let silent = |step, minutes: u64| {
            let waited = Duration::from_secs(minutes * 60);
            next(step, "2", Err("no route".into()), Ok(()), waited)
        };
        assert_eq!(silent(Step::Starting, 9), Next::Wait("it starts again".into()));
        assert!(matches!(silent(Step::Starting, 20), Next::Wait(why) if why.ends_with("no route")));
        assert!(matches!(silent(Step::Starting, 50), Next::Stop(_)));
        assert!(matches!(silent(Step::Begun, 20), Next::Stop(_)));
    }

    #[test]
    fn a_round_ends_with_the_last_node_or_the_first_failure() {
        let begun = Round {
            shown: UpdateRound {
                version: "2".into(),
                waiting: vec![2, 1],
                ..UpdateRound::default()
            },
            size: 1,
            step: Step::Begun,
        };
        let mut round = begun.clone();
        assert!(round.take(&Next::Write) && round.take(&Next::Start) && round.take(&Next::Good));
        assert_eq!((round.turn(), round.step), (Some(1), Step::Begun));
        assert!(!round.take(&Next::Wait("it stops".into())), "that need not be kept");
        assert!(round.take(&Next::Good));
        assert_eq!((round.shown.state, round.shown.done.clone()), (RoundState::Done, vec![2, 1]));
        assert_eq!(round.turn(), None);
        let mut round = begun;
        round.take(&Next::Stop("it was taken back".into()));
        assert_eq!(round.shown.state, RoundState::Stopped);
        assert_eq!((round.turn(), round.shown.waiting), (None, vec![2, 1]));
    }
}
