//! Decides what happens to a message, from its spam score, the sender's DMARC policy and the other
//! filter results.

use std::fmt::Write;

use posthouse_mime::Header;

use crate::{
    rating::{Points, Reason, shown},
    rules::{Decision, Listed, Own},
    sender::{Outcome, Policy, Sender},
};

pub(crate) const FIELD: &str = "X-Posthouse-Rating";

/// The action for a message, in ascending order of severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// Deliver the message normally.
    Take,
    /// Deliver the message to the Junk folder.
    Junk,
    /// Reject the message, so that the sender is notified that it was not delivered.
    Refuse,
}

/// How far the DMARC policy of the sender's domain is enforced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obey {
    /// The policy is applied as published.
    Domain,
    /// Mail that fails is filed as junk but never rejected.
    Junk,
    /// A failure only adds to the spam score.
    Nothing,
}

/// The spam scores at or above which each action applies. `None` disables the action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The threshold for filing a message as junk.
    pub junk: Option<Points>,
    /// The threshold for rejecting a message.
    pub refuse: Option<Points>,
    pub obey: Obey,
}

/// The check that determined a verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum By {
    /// The total spam score.
    Rating,
    /// The DMARC policy of the `From` domain, which did not send the message.
    Domain(String),
    /// An allow or block list.
    List,
    /// The administrator rule with this name.
    Rule(String),
    /// The attachment with this name.
    File(String),
    /// The threat that a virus scanner found.
    Virus(String),
    /// The message was sent to a spam trap address, which belongs to no user.
    Trap,
}

/// The action for a message and the reasons for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    pub action: Action,
    /// The total spam score.
    pub points: Points,
    /// The scoring rules that matched.
    pub reasons: Vec<Reason>,
    pub by: By,
}

/// The filter results that contribute to a verdict.
#[derive(Clone, Debug, Default)]
pub struct Opinions {
    /// The scoring rules that matched.
    pub reasons: Vec<Reason>,
    /// The result of the allow and block lists.
    pub listed: Option<Listed>,
    /// The result of the administrator rules.
    pub own: Own,
    /// The most severe action that an attachment calls for, and the name of that attachment.
    pub file: Option<(Action, String)>,
    /// The threat that a virus scanner found.
    pub virus: Option<String>,
    /// The message was sent to a spam trap address.
    pub trapped: bool,
}

impl Verdict {
    /// Combines the filter results. Sender lists and administrator rules override the spam score,
    /// and a virus overrides everything.
    pub fn of(sender: &Sender, opinions: Opinions, limits: &Limits) -> Self {
        let Opinions { mut reasons, listed, own, file, virus, trapped } = opinions;
        let rated = own.rated.into_iter();
        reasons.extend(rated.map(|(name, points)| Reason::own(name, points, "A rule of yours.")));
        let points = reasons.iter().map(|reason| reason.points).sum();
        let rule = |decision| match &own.decided {
            Some((name, decided)) if *decided == decision => Some(By::Rule(name.clone())),
            _ => None,
        };
        let is = |wanted| listed == Some(wanted);
        let refused = |(action, name): &(Action, String)| {
            (*action == Action::Refuse).then(|| By::File(name.clone()))
        };
        let first = [
            virus.map(|name| (Action::Refuse, By::Virus(name))),
            file.as_ref().and_then(refused).map(|by| (Action::Refuse, by)),
            is(Listed::Allowed).then_some((Action::Take, By::List)),
            is(Listed::Blocked).then_some((Action::Refuse, By::List)),
            rule(Decision::Take).map(|by| (Action::Take, by)),
            rule(Decision::Refuse).map(|by| (Action::Refuse, by)),
            rule(Decision::Junk).map(|by| (Action::Junk, by)),
            trapped.then_some((Action::Refuse, By::Trap)),
        ];
        let decided = first.into_iter().flatten().next();
        let (action, by) = decided.unwrap_or_else(|| {
            let others = [
                (limits.by_sum(points), By::Rating),
                (limits.by_domain(sender), By::Domain(sender.dmarc.domain.clone())),
                file.map_or((Action::Take, By::Rating), |(action, name)| (action, By::File(name))),
            ];
            // Among equally severe actions, the first one wins.
            others
                .into_iter()
                .rev()
                .max_by_key(|(action, _)| *action)
                .unwrap_or((Action::Take, By::Rating))
        });
        Self { action, points, reasons, by }
    }

    /// Returns the header field that records the verdict, with its line ending.
    pub fn field(&self) -> String {
        let plain = |text: &str| -> String {
            let kept = |c: char| if c.is_ascii_graphic() && c != ';' { c } else { '_' };
            text.chars().map(kept).take(64).collect()
        };
        let mut text = format!("{FIELD}: {}, {}", self.action.word(), shown(self.points));
        for reason in &self.reasons {
            let _ = write!(text, ";\r\n\t{} {}", plain(&reason.name), shown(reason.points));
        }
        if let Some(by) = self.by.word() {
            let _ = write!(text, ";\r\n\tby {}", plain(&by));
        }
        text.push_str("\r\n");
        text
    }
}

impl By {
    /// Returns the value for the header field, or `None` for the spam score, which is the default.
    fn word(&self) -> Option<String> {
        Some(match self {
            Self::Rating => return None,
            Self::Domain(domain) => format!("policy:{domain}"),
            Self::List => "list".to_owned(),
            Self::Rule(name) => format!("rule:{name}"),
            Self::File(name) => format!("file:{name}"),
            Self::Virus(name) => format!("virus:{name}"),
            Self::Trap => "trap".to_owned(),
        })
    }

    /// Returns the short name of the cause, as message tracking and JMAP report it.
    pub const fn cause(&self) -> &'static str {
        match self {
            Self::Rating => "rating",
            Self::Domain(_) => "policy",
            Self::List => "list",
            Self::Rule(_) => "rule",
            Self::File(_) => "attachment",
            Self::Virus(_) => "virus",
            Self::Trap => "trap",
        }
    }

    /// Returns a one-sentence explanation for an administrator.
    pub fn sentence(&self) -> String {
        match self {
            Self::Rating => "The sum of the rules has decided.".to_owned(),
            Self::Domain(domain) => format!("{domain} says that it has not sent this."),
            Self::List => "The sender is on a list of yours.".to_owned(),
            Self::Rule(name) => format!("Your rule {name:?} has decided."),
            Self::File(name) => format!("The attachment {name:?} has decided."),
            Self::Virus(name) => format!("A virus scanner has found {name}."),
            Self::Trap => "It was written to an address that nobody has.".to_owned(),
        }
    }
}

impl Action {
    /// Returns the keyword that the header field uses.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Take => "take",
            Self::Junk => "junk",
            Self::Refuse => "refuse",
        }
    }
}

impl Limits {
    fn by_sum(&self, points: Points) -> Action {
        let reaches = |limit: Option<Points>| limit.is_some_and(|limit| points >= limit);
        match () {
            () if reaches(self.refuse) => Action::Refuse,
            () if reaches(self.junk) => Action::Junk,
            () => Action::Take,
        }
    }

    fn by_domain(&self, sender: &Sender) -> Action {
        match (sender.dmarc.outcome, sender.dmarc.policy, self.obey) {
            (Outcome::Fail, Policy::Reject, Obey::Domain) => Action::Refuse,
            (Outcome::Fail, Policy::Reject, Obey::Junk) => Action::Junk,
            (Outcome::Fail, Policy::Quarantine, Obey::Domain | Obey::Junk) => Action::Junk,
            _ => Action::Take,
        }
    }
}

/// Returns whether the message was classified as spam when it was accepted. A sender cannot forge
/// the field ([`crate::auth_results::strip_forged`]).
pub fn is_junk(message: &[u8]) -> bool {
    let header = Header::of(message);
    header.all(FIELD).next().is_some_and(|field| field.value.trim_ascii().starts_with(b"junk,"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sender::{Dmarc, Spf};

    #[test]
    fn the_sum_decides_and_the_domain_of_the_sender_as_far_as_it_may() {
        let limits = |obey| Limits { junk: Some(60), refuse: Some(150), obey };
        for (outcome, policy, points, obey, action, asked) in [
            (Outcome::Pass, Policy::Reject, 0, Obey::Domain, Action::Take, false),
            (Outcome::Pass, Policy::Reject, 59, Obey::Domain, Action::Take, false),
            (Outcome::Pass, Policy::Reject, 60, Obey::Domain, Action::Junk, false),
            (Outcome::Pass, Policy::Reject, 150, Obey::Domain, Action::Refuse, false),
            (Outcome::Fail, Policy::Reject, 0, Obey::Domain, Action::Refuse, true),
            (Outcome::Fail, Policy::Reject, 0, Obey::Junk, Action::Junk, true),
            (Outcome::Fail, Policy::Reject, 0, Obey::Nothing, Action::Take, false),
            (Outcome::Fail, Policy::Quarantine, 0, Obey::Domain, Action::Junk, true),
            (Outcome::Fail, Policy::Quarantine, 70, Obey::Domain, Action::Junk, false),
            (Outcome::TempError, Policy::Reject, 0, Obey::Domain, Action::Take, false),
        ] {
            let sender = Sender {
                spf: Spf { outcome: Outcome::None, domain: String::new(), by_helo: false },
                signatures: Vec::new(),
                dmarc: Dmarc { outcome, domain: "x.test".into(), policy },
            };
            let reasons = vec![Reason::own("rule", points, ".")];
            let opinions = Opinions { reasons, ..Opinions::default() };
            let verdict = Verdict::of(&sender, opinions, &limits(obey));
            let case = format!("{outcome:?} {policy:?} {points} {obey:?}");
            let by_domain = matches!(verdict.by, By::Domain(_));
            assert_eq!((verdict.action, by_domain), (action, asked), "{case}");
        }
    }

    #[test]
    fn the_field_names_each_rule() {
        let reasons = vec![Reason::own("a", 65, "."), Reason::own("my \r\nrule;", -5, ".")];
        let by = By::File("x y.exe".to_owned());
        let verdict = Verdict { action: Action::Junk, points: 60, reasons, by };
        let field = "X-Posthouse-Rating: junk, 6.0;\r\n\ta 6.5;\r\n\tmy___rule_ -0.5;\r\n\tby file:x_y.exe\r\n";
        assert_eq!(verdict.field(), field);
    }
    #[test]
    fn the_word_of_people_is_above_the_rating_and_viruses_are_above_all() {
        let sender = Sender {
            spf: Spf { outcome: Outcome::None, domain: String::new(), by_helo: false },
            signatures: Vec::new(),
            dmarc: Dmarc {
                outcome: Outcome::Fail,
                domain: "x.test".into(),
                policy: Policy::Reject,
            },
        };
        let limits = Limits { junk: Some(60), refuse: None, obey: Obey::Domain };
        let rule = |decision| Own { decided: Some(("r".into(), decision)), rated: vec![] };
        let none = Opinions::default;
        let exe = || Some((Action::Refuse, "x.exe".to_owned()));
        for (opinions, action, by) in [
            (none(), Action::Refuse, By::Domain("x.test".into())),
            (Opinions { listed: Some(Listed::Allowed), ..none() }, Action::Take, By::List),
            (
                Opinions { listed: Some(Listed::Allowed), virus: Some("v".into()), ..none() },
                Action::Refuse,
                By::Virus("v".into()),
            ),
            (
                Opinions { listed: Some(Listed::Allowed), file: exe(), ..none() },
                Action::Refuse,
                By::File("x.exe".into()),
            ),
            (Opinions { own: rule(Decision::Take), ..none() }, Action::Take, By::Rule("r".into())),
            (Opinions { own: rule(Decision::Junk), ..none() }, Action::Junk, By::Rule("r".into())),
            (Opinions { trapped: true, ..none() }, Action::Refuse, By::Trap),
        ] {
            let case = format!("{opinions:?}");
            let verdict = Verdict::of(&sender, opinions, &limits);
            assert_eq!((verdict.action, verdict.by), (action, by), "{case}");
        }
    }
}
