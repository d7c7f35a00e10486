//! Shortens the script of a finding.

use std::time::{Duration, Instant};

use crate::{
    run::{Finding, applicable},
    script::{self, Step},
};

/// A script whose last step fails.
pub(crate) trait Failure {
    type Step: Clone + PartialEq;

    fn steps(&self) -> &[Self::Step];

    /// Drops the steps whose prerequisites are missing.
    fn applicable(steps: &[Self::Step]) -> Vec<Self::Step>;
}

impl Failure for Finding {
    type Step = Step;

    fn steps(&self) -> &[Step] {
        &self.steps
    }

    fn applicable(steps: &[Step]) -> Vec<Step> {
        applicable(steps)
    }
}

/// Removes ever smaller runs of steps while the last step still fails, until no single step can be
/// removed or the time is up.
pub(crate) fn shrink<F: Failure>(
    mut finding: F,
    limit: Duration,
    run: impl Fn(&[F::Step]) -> Option<F>,
) -> F {
    let start = Instant::now();
    let mut size = finding.steps().len();
    while size > 0 {
        let before = finding.steps().len();
        let mut end = before - 1;
        while end > 0 && start.elapsed() < limit {
            let first = end.saturating_sub(size);
            let rest = [&finding.steps()[..first], &finding.steps()[end..]].concat();
            let steps = F::applicable(&rest);
            if steps.last() == finding.steps().last()
                && let Some(shorter) = run(&steps).filter(|found| found.steps() == steps.as_slice())
            {
                finding = shorter;
            }
            end = first;
        }
        if size > 1 || finding.steps().len() == before {
            size = size.min(finding.steps().len()) / 2;
        }
    }
    finding
}

#[test]
fn only_the_cause_and_its_prerequisites_remain() {
    let needed = script::parse(
        "owner imap draft id=1 at=owner/drafts; owner ews revise id=1 at=owner/drafts version=2
         owner jmap delete id=1 at=owner/drafts",
    );
    let noise = script::parse("member1 sieve filter into=archive; member2 sieve forward to=owner");
    let fails_after_revision = |steps: &[Step]| {
        let finding = Finding { steps: steps.to_vec(), differences: Default::default() };
        script::print(steps).contains("revise").then_some(finding)
    };
    let steps: Vec<_> = needed.chunks(1).flat_map(|step| [&noise[..], step].concat()).collect();
    let finding = fails_after_revision(&steps).unwrap();
    assert_eq!(shrink(finding, Duration::MAX, fails_after_revision).steps, needed);
}
