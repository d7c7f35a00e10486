//! Derives a script from a seed. Only the model is consulted, so a seed always gives the same script.

use rand::{
    RngExt, SeedableRng,
    seq::{IndexedRandom, SliceRandom},
};
use rand_chacha::ChaCha8Rng;

use super::{
    model::Model,
    script::{Domain, Forest, Group, Mail, Step, Unit},
};

/// A hire whose login name somebody else has or had.
const REUSE: &str = "reuse";
const OPENING: [&str; 3] = ["hire"; 3];
/// The verbs are shuffled like cards, so that a short script has all of them.
const DECK: &str = "hire hire reuse reuse reuse add-local add-local adopt make-local rename rename \
    marry marry move move join-group join-group join-group leave-group disable enable delete delete \
    delete close-unit recreate migrate purge leave-domain join-domain rename-domain alias alias";
/// How often the arguments of a verb are drawn before the verb counts as impossible.
const ATTEMPTS: usize = 30;

const LOGINS: &[&str] = &[
    "emma", "finn", "greta", "hugo", "ida", "jan", "kim", "lena", "max", "nora", "otto", "paula",
    "rita", "sven", "tara", "udo",
];
/// Few names make people collide.
const GIVEN_NAMES: &[&str] = &["Jürgen", "Zoé"];
const SURNAMES: &[&str] = &["Müller", "Weiß", "O'Brien"];
const FORESTS: &[Forest] = &[Forest::Main, Forest::Main, Forest::Partner];

/// Returns a script of this length. With an even seed, it uses account rules.
pub fn generate(seed: u64, length: usize) -> Vec<Step> {
    let random = ChaCha8Rng::seed_from_u64(seed);
    let mut generator = Generator { random, model: Model::default(), steps: Vec::new() };
    if seed.is_multiple_of(2) {
        generator.add(Step::Rules);
    }
    let mut deck = OPENING.to_vec();
    while generator.steps.len() < length {
        match deck.iter().position(|verb| generator.play(verb)) {
            Some(played) => {
                deck.remove(played);
            }
            None => {
                deck = DECK.split(' ').collect();
                deck.shuffle(&mut generator.random);
            }
        }
    }
    generator.steps
}

/// Returns the verbs that none of these steps has.
pub fn missing_verbs(steps: &[Step]) -> Vec<&'static str> {
    let is_missing = |verb: &&str| *verb != REUSE && steps.iter().all(|step| step.verb() != *verb);
    DECK.split(' ').chain(["rules"]).filter(is_missing).collect()
}

struct Generator {
    random: ChaCha8Rng,
    model: Model,
    steps: Vec<Step>,
}

impl Generator {
    fn add(&mut self, step: Step) -> bool {
        let is_possible = self.model.apply(&step).is_some();
        self.steps.extend(is_possible.then_some(step));
        is_possible
    }

    fn play(&mut self, verb: &str) -> bool {
        (0..ATTEMPTS).any(|_| self.draw(verb).is_some_and(|step| self.add(step)))
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> Option<T> {
        all.choose(&mut self.random).copied()
    }

    /// Returns a login name that has or has not been part of an address.
    fn login(&mut self, is_used: bool) -> Option<String> {
        let was_seen = |login: &str| self.model.seen.iter().any(|address| address.local == login);
        let logins = LOGINS.iter().copied().filter(|login| was_seen(login) == is_used);
        let logins: Vec<&str> = logins.collect();
        self.pick(&logins).map(str::to_owned)
    }

    fn draw(&mut self, verb: &str) -> Option<Step> {
        let people = self.model.people();
        let newcomer = people.last().map_or(1, |last| last + 1);
        let who = self.pick(&people).unwrap_or(newcomer);
        let (forest, unit) = (self.pick(FORESTS)?, self.pick(&Unit::ALL)?);
        let given = self.pick(GIVEN_NAMES)?.to_owned();
        let surname = self.pick(SURNAMES)?.to_owned();
        let coin = self.random.random_bool(0.5);
        Some(match verb {
            "hire" | REUSE => {
                let login = self.login(verb == REUSE)?;
                let mail = self.pick(&[Mail::Absent, Mail::FullName, Mail::Login])?;
                Step::Hire { who: newcomer, forest, unit, login, given, surname, mail }
            }
            "add-local" => {
                let login = self.login(false)?;
                Step::AddLocal { who: newcomer, login, given, surname, mail: coin }
            }
            "adopt" => Step::Adopt { who, mail: coin },
            "make-local" => Step::MakeLocal { who },
            "rename" => Step::Rename { who, login: self.login(coin)? },
            "marry" => Step::Marry { who, surname, proxy: coin },
            "move" => Step::Move { who, unit },
            "join-group" => Step::JoinGroup { who, group: self.pick(&Group::ALL)? },
            "leave-group" => Step::LeaveGroup { who, group: self.pick(&Group::ALL)? },
            "disable" => Step::Disable { who },
            "enable" => Step::Enable { who },
            "delete" => Step::Delete { who },
            "close-unit" => Step::CloseUnit { forest, unit },
            "recreate" => Step::Recreate { who },
            "migrate" => Step::Migrate { who, login: self.login(coin)? },
            "purge" => Step::Purge { forest },
            "leave-domain" => Step::LeaveDomain { forest },
            "join-domain" => Step::JoinDomain { forest },
            "rename-domain" => Step::RenameDomain { domain: self.pick(&Domain::ALL)? },
            "alias" => {
                let is_used = self.random.random_bool(0.7);
                Step::Alias { name: self.login(is_used)?, to: who }
            }
            _ => panic!("the verb {verb} is unknown"),
        })
    }
}
