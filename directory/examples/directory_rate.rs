//! Benchmarks the index with many accounts: `cargo run --release -p posthouse-directory --example
//! directory_rate [PEOPLE]`.

use std::time::{Duration, Instant};

use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{
    Account, AccountFilter, AccountId, AccountKind, Actor, Change, Directory, DirectoryOptions,
    Domain, DomainId, Person, PersonQuery, User, new_id,
};

/// The number of accounts per command.
const BATCH_SIZE: usize = 1_000;
const GIVEN_NAMES: [&str; 10] =
    ["Anna", "Bob", "Carla", "Dieter", "Emine", "Farid", "Greta", "Hugo", "Ines", "Jürgen"];
const SURNAMES: [&str; 10] =
    ["Smith", "Müller", "Okafor", "Nowak", "Rossi", "Tanaka", "García", "Dupont", "Kaya", "Jensen"];

fn person(domain: DomainId, number: usize) -> Account {
    let first = GIVEN_NAMES[number % 10];
    let last = SURNAMES[number / 10 % 10];
    Account {
        display_name: format!("{first} {last} {number}"),
        addresses: vec![format!("p{number}.mail")],
        ..Account::new(
            AccountId(new_id()),
            domain,
            format!("user{number}"),
            AccountKind::User(User {
                person: Person {
                    given_name: first.into(),
                    surname: last.into(),
                    phone: format!("+49 30 {number:07}"),
                    ..Person::default()
                },
                principals: vec![format!("user{number}@AD.EXAMPLE.TEST")],
                ..User::default()
            }),
        )
    }
}

/// Returns the median duration of 21 runs, and the result of the last run.
fn median_time(mut run: impl FnMut() -> usize) -> (Duration, usize) {
    let mut times = Vec::new();
    let mut found = 0;
    for _ in 0..21 {
        let start = Instant::now();
        found = run();
        times.push(start.elapsed());
    }
    times.sort();
    (times[times.len() / 2], found)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let people: usize = std::env::args().nth(1).map_or(Ok(100_000), |n| n.parse())?;
    let folder = tempfile::tempdir()?;
    let node = || NodeOptions::standalone(NodeId(1), folder.path().join("log"));
    let options = || DirectoryOptions { folder: folder.path().join("directory"), bootstrap: true };
    let actor = || Actor::System("measurement".into());
    let domain = DomainId(new_id());

    let first = Node::open(Environment::real(), node()).await?;
    let directory = Directory::open(&first, options()).await?;
    let start = Instant::now();
    directory
        .change(
            actor(),
            Change::PutDomain(Domain {
                id: domain,
                name: "example.test".into(),
                aliases: Vec::new(),
                primary: true,
                description: String::new(),
            }),
        )
        .await?;
    for from in (0..people).step_by(BATCH_SIZE) {
        let batch = (from..people.min(from + BATCH_SIZE))
            .map(|number| Change::PutAccount(Box::new(person(domain, number))));
        directory.change(actor(), Change::All(batch.collect())).await?;
    }
    println!("written   {people} people in {:?}", start.elapsed());
    first.shutdown().await?;
    drop((directory, first));

    let second = Node::open(Environment::real(), node()).await?;
    let start = Instant::now();
    let directory = Directory::open(&second, options()).await?;
    println!("opened    index built in {:?}", start.elapsed());

    for text in ["user7777", "müller 4", "mail@example", "0077777", "nobody has this", "e"] {
        let query = PersonQuery { contains_any: vec![text.into()], ..PersonQuery::default() };
        let (time, found) = median_time(|| {
            let mut found = 0;
            directory.search_people(&query, &mut |_, _| {
                found += 1;
                found < 500
            });
            found
        });
        println!("search    {text:?}: {found} shown, {time:?}");
    }
    for address in ["user4711@example.test", "p99.mail@example.test", "nobody@example.test"] {
        let (time, found) = median_time(|| directory.resolve(address).targets.len());
        println!("resolve   {address}: {found} target, {time:?}");
    }
    let (time, _) = median_time(|| usize::from(directory.user_by_login("user4711").is_some()));
    println!("login     user4711: {time:?}");
    let listing = AccountFilter { offset: people / 2, limit: 100, ..AccountFilter::default() };
    let (time, found) = median_time(|| directory.list(&listing).0.len());
    println!("list      page of {found} in the middle: {time:?}");
    second.shutdown().await?;
    Ok(())
}
