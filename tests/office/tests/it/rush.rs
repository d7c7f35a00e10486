//! Lets many actors work at once. The actions of a round have the same result in any order, except
//! that any one of the meetings that compete for the room may get it.

mod administration;
mod mail;
mod meetings;
mod session;

use futures_util::future::{LocalBoxFuture, join_all};
use posthouse_directory::User;
use rand::{SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;

use self::{
    administration::Administration,
    mail::Mail,
    meetings::Meetings,
    session::{Admin, Person},
};
use crate::{run::Link, server::Server};

const PEOPLE: usize = 20;
const ROUNDS: u32 = 4;
const BACKUP_ROUND: u32 = 1;
const RESTORE_ROUND: u32 = 3;

type Random = ChaCha8Rng;
type Task<'a> = LocalBoxFuture<'a, ()>;

struct Office<'a> {
    server: &'a Server,
    admin: Admin<'a>,
    people: Vec<Person<'a>>,
}

/// Panics if the server differs from what the actors were told.
pub(crate) fn run(seed: u64) {
    println!("seed {seed}: many actors at once");
    let server = Server::start(Link::Up);
    server.block_on(play(&server, &mut Random::seed_from_u64(seed)));
}

async fn play(server: &Server, random: &mut Random) {
    let mut people = Vec::new();
    for number in 0..PEOPLE {
        let name = format!("colleague{number}");
        server.node().add_user(&name, User::default()).await;
        people.push(Person::sign_in(server, name).await);
    }
    let office = &Office { server, admin: Admin::sign_in(server).await, people };
    let (mut mail, mut meetings) = (Mail::new(office).await, Meetings::new(office).await);
    let mut administration = Administration::new(office).await;
    for round in 0..ROUNDS {
        mail.change_rules(random).await;
        let mut tasks = meetings.round(round, random);
        tasks.extend(administration.round(round, random));
        tasks.extend(mail.round(round, random));
        tasks.shuffle(random);
        join_all(tasks).await;
        server.node().settle().await;
        mail.check().await;
        meetings.check().await;
        administration.check().await;
    }
}
