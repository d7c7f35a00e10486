//! A model-based test of scheduling. An organiser, two attendees and a room act at random on a
//! recurring meeting. After each action, all copies must agree with the model and with each other,
//! and must have their owner's personal settings and nobody else's.

mod clients;
mod icalendar;
mod model;

use anyhow::{Context, Result, bail, ensure};
use jiff::{Span, Timestamp, ToSpan, tz::TimeZone};
use posthouse_cluster::{
    env::Random,
    sim::{SEED_VAR, SimRandom, seeds},
};
use posthouse_tests::{
    dav::DavClient,
    node::{NodeOptions, TestNode},
};

use clients::Clients;
use icalendar::{Instance, TimeFormat, Times};
use model::{
    ACCEPTED, ANNA, Action, BOB, CHEN, Change, DECLINED, Entry, Model, NAMES, NEEDS_ACTION,
    OCCURRENCES, PRIVATE, Protocol, ROOM, SERIES,
};

const DEFAULT_SEEDS: u64 = 12;
/// The number of actions that a seed generates. Those that the state does not allow are skipped.
const ACTIONS: usize = 48;

/// Returns whether `SCHEDULING_SKIP` names a change, a protocol, or `OtherAttendees`, which is the
/// check that attendees see each other's replies. It helps to look past a known failure.
fn is_skipped(name: &str) -> bool {
    let skipped = std::env::var("SCHEDULING_SKIP").unwrap_or_default();
    skipped.split(',').any(|one| name.split('(').next() == Some(one))
}

fn choose<T: Copy>(random: &SimRandom, choices: &[T]) -> T {
    choices[(random.u64() % choices.len() as u64) as usize]
}

fn random_action(random: &SimRandom, id: usize, chen_uses_mail: bool) -> Action {
    use Change::*;
    let actor = choose(random, &[ANNA, ANNA, ANNA, ANNA, BOB, BOB, BOB, CHEN, CHEN]);
    let attendee = choose(random, &[BOB, CHEN, ROOM]);
    let reply = Reply(choose(random, &[ACCEPTED, ACCEPTED, DECLINED, "TENTATIVE"]));
    // Most actions concern the same two occurrences, so that they interact.
    let one = choose(random, &[1, 2, 2, 2, 3, 3, OCCURRENCES]);
    let any = choose(random, &[SERIES, one]);
    #[rustfmt::skip]
    let choices: &[_] = match actor {
        ANNA => &[
            (Retitle, SERIES), (Retitle, SERIES), (Retitle, any), (Move, any), (Move, one),
            (Revert, one), (Exclude, one), (Restore, one), (Restore, one), (Shorten, one), (Alarm, any),
            (Uninvite(attendee), SERIES), (Invite(BOB), SERIES), (Invite(attendee), SERIES),
        ],
        CHEN if chen_uses_mail => &[(reply, any)],
        _ => &[
            (reply, SERIES), (reply, SERIES), (reply, any), (reply, one), (reply, one), (Exclude, one),
            (Exclude, one), (Alarm, any), (Alarm, one), (Category, any), (Private, any), (Delete, SERIES),
        ],
    };
    let (change, target) = choose(random, choices);
    let protocol = match choose(random, &[Protocol::CalDav, Protocol::StaleCalDav, Protocol::Jmap])
    {
        _ if actor == CHEN && chen_uses_mail => Protocol::Mail,
        // JSCalendar does not allow an override to change `privacy` (RFC 8984 §4.3.5).
        Protocol::Jmap if change == Private && target != SERIES => Protocol::CalDav,
        protocol => protocol,
    };
    Action { id, actor, change, target, protocol }
}

/// The input of one run, which a seed determines.
struct Scenario {
    format: TimeFormat,
    /// Whether Chen replies from a mail client, which does not record the reply in his calendar.
    chen_uses_mail: bool,
    actions: Vec<Action>,
}

impl Scenario {
    fn new(seed: u64) -> Self {
        let (random, chen_uses_mail) = (SimRandom::new(seed), seed % 2 == 1);
        let format = [TimeFormat::Utc, TimeFormat::Zoned, TimeFormat::AllDay][(seed % 3) as usize];
        let mut actions: Vec<_> =
            (1..=ACTIONS).map(|id| random_action(&random, id, chen_uses_mail)).collect();
        actions.retain(|one| {
            !is_skipped(&format!("{:?}", one.change)) && !is_skipped(&format!("{:?}", one.protocol))
        });
        let protocol = choose(&random, &[Protocol::CalDav, Protocol::Jmap]);
        actions.push(Action {
            id: 0,
            actor: ANNA,
            change: Change::Delete,
            target: SERIES,
            protocol,
        });
        Self { format, chen_uses_mail, actions }
    }

    /// Runs the actions on a new meeting, and adds those that were performed to `performed`.
    fn run(
        &self,
        node: &TestNode,
        users: &[DavClient; 3],
        performed: &mut Vec<Action>,
    ) -> Result<()> {
        let now = Timestamp::now();
        let origin = TimeZone::UTC.to_datetime(now).start_of_day() + 7.days();
        let times = Times { format: self.format, origin };
        let mut clients =
            Clients::create_meeting(node, users, now.as_microsecond().to_string(), times)?;
        let mut model = Model::new();
        self.check(&mut model, &mut clients, times)?;
        for action in &self.actions {
            if model.allows(action) {
                performed.push(*action);
                model.apply(action);
                clients.perform(action)?;
                self.check(&mut model, &mut clients, times)?;
            }
        }
        Ok(())
    }

    fn check(&self, model: &mut Model, clients: &mut Clients<'_>, times: Times) -> Result<()> {
        // The organiser's copy comes first, because it settles what the model leaves open.
        for user in [ANNA, BOB, CHEN] {
            self.check_copy(model, clients, user, times).map_err(|error| {
                let copies = [ANNA, user].map(|one| clients.copy(one).text().replace('\r', ""));
                let context = format!("{}'s copy is wrong: {error:#}", NAMES[user]);
                anyhow::anyhow!("{context}\n{}", copies[..=user.min(1)].join("\n"))
            })?;
        }
        let mut expected = Vec::new();
        for (number, entry) in model.entries.iter().enumerate().skip(1) {
            let start = times.start(number, entry.time).to_zoned_datetime(times.zone())?;
            let end = &start + times.duration().parse::<Span>()?;
            let is_booked = model.is_invited[ROOM] && !entry.is_cancelled;
            expected.extend(is_booked.then(|| (start.timestamp(), end.timestamp())));
        }
        let booked = clients.room_bookings()?;
        ensure!(booked == expected, "the room's copy is wrong: {booked:?} instead of {expected:?}");
        Ok(())
    }

    fn check_copy(
        &self,
        model: &mut Model,
        clients: &Clients<'_>,
        user: usize,
        times: Times,
    ) -> Result<()> {
        let copy = clients.copy(user);
        let is_private = copy.text().contains(&format!("CLASS:{PRIVATE}"));
        ensure!(is_private || !model.is_private[user], "it is no longer private");
        let mut shown = copy.expand()?;
        let is_live =
            |(_, entry): &(usize, &mut Entry)| model.is_invited[user] && !entry.is_cancelled;
        for (number, entry) in model.entries.iter_mut().enumerate().filter(is_live) {
            let name = describe_target(number);
            let own = &mut entry.participants[user];
            let Some(instance) = shown.remove(&number) else {
                let is_expected = !matches!(own.partstats[..], [DECLINED | NEEDS_ACTION]);
                ensure!(own.is_deleted && !is_expected, "{name} is missing");
                continue;
            };
            own.is_deleted = false;
            let Instance { start, title, settings, .. } = &instance;
            let (has_own, has_no_others) =
                (own.settings.is_subset(settings), settings.is_subset(&model.own_settings[user]));
            ensure!(has_own, "{name} has the settings {settings:?} instead of {:?}", own.settings);
            ensure!(has_no_others, "{name} has another user's settings: {settings:?}");
            let expected = (times.start(number, entry.time), format!("Title {}", entry.title));
            ensure!((start, title) == (&expected.0, &expected.1), "{name} is not {expected:?}");
            self.check_partstats(entry, &instance, model.is_invited, user).context(name)?;
        }
        ensure!(shown.is_empty(), "these events do not take place: {shown:?}");
        Ok(())
    }

    fn check_partstats(
        &self,
        entry: &mut Entry,
        instance: &Instance,
        is_invited: [bool; 4],
        user: usize,
    ) -> Result<()> {
        for (participant, shown) in instance.partstats.iter().enumerate() {
            let is_unchecked = match user {
                ANNA => false,
                _ if user == participant => user == CHEN && self.chen_uses_mail,
                _ => is_skipped("OtherAttendees"),
            };
            let (name, valid) =
                (NAMES[participant], &mut entry.participants[participant].partstats);
            match valid.iter().find(|partstat| shown.as_deref() == Some(**partstat)) {
                _ if is_unchecked => {}
                _ if !is_invited[participant] => ensure!(shown.is_none(), "{name} is still listed"),
                Some(&partstat) => *valid = vec![partstat],
                None => bail!("{name} is {shown:?} instead of {valid:?}"),
            }
        }
        Ok(())
    }

    /// Removes every action without which the scenario still fails, and returns the last error.
    fn shrink(
        &mut self,
        node: &TestNode,
        users: &[DavClient; 3],
        mut error: anyhow::Error,
    ) -> anyhow::Error {
        let mut index = self.actions.len();
        while index > 0 {
            index -= 1;
            let (removed, mut performed) = (self.actions.remove(index), Vec::new());
            match self.run(node, users, &mut performed) {
                Ok(()) => self.actions.insert(index, removed),
                Err(next) => {
                    (index, self.actions, error) = (index.min(performed.len()), performed, next)
                }
            }
        }
        error
    }

    fn describe(&self) -> String {
        let describe = |&Action { id, actor, change, target, protocol }: &Action| {
            let change = match change {
                Change::Invite(attendee) => format!("Invite({})", NAMES[attendee]),
                Change::Uninvite(attendee) => format!("Uninvite({})", NAMES[attendee]),
                change => format!("{change:?}"),
            };
            format!(
                "\n{id:4}. {}: {change} on {} by {protocol:?}",
                NAMES[actor],
                describe_target(target)
            )
        };
        format!("{:?} series{}", self.format, self.actions.iter().map(describe).collect::<String>())
    }
}

fn describe_target(target: usize) -> String {
    if target == SERIES { "the series".to_owned() } else { format!("occurrence {target}") }
}

#[test]
fn all_copies_of_a_meeting_agree_after_random_actions() -> Result<()> {
    // A room is booked for an all-day event in the node's time zone.
    let environment = vec![("TZ".to_owned(), "UTC".to_owned())];
    let node = TestNode::with(NodeOptions { environment, ..NodeOptions::default() })?;
    let users =
        [ANNA, BOB, CHEN].map(|user| DavClient::new(&node, Vec::new(), NAMES[user]).unwrap());
    let mut failed = Vec::new();
    for seed in seeds(DEFAULT_SEEDS) {
        let (mut scenario, mut performed) = (Scenario::new(seed), Vec::new());
        let Err(mut error) = scenario.run(&node, &users, &mut performed) else {
            println!("Seed {seed} passed with {} actions.", performed.len());
            continue;
        };
        scenario.actions = performed;
        // Shrinking takes many runs, so it is done only when one seed is repeated.
        if std::env::var_os(SEED_VAR).is_some() {
            error = scenario.shrink(&node, &users, error);
        }
        println!("{SEED_VAR}={seed} failed: {}\n{error:#}", scenario.describe());
        failed.push(seed);
    }
    ensure!(failed.is_empty(), "these seeds failed: {failed:?}; repeat one with {SEED_VAR}");
    Ok(())
}
