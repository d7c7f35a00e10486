//! Mail through a web of forwards, while a backup is made, and later restored.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::FutureExt;
use rand::{RngExt, seq::IteratorRandom};
use serde_json::{Value, json};

use super::{
    BACKUP_ROUND, Office, PEOPLE, RESTORE_ROUND, Random, Task,
    session::{Person, address, list, text},
};
use crate::{
    facts::Topic,
    markers,
    script::Role,
    server::{OUTSIDE, Port},
};

/// The first people are the members of the group.
const MEMBERS: usize = 8;
const GROUP: &str = "team";
/// The number of messages, and of new rules, in each round.
const PER_ROUND: u32 = 3;

#[derive(Clone, Copy)]
enum Recipient {
    Group,
    Person(usize),
}

impl Recipient {
    fn draw(random: &mut Random) -> Self {
        match random.random() {
            true => Self::Group,
            false => Self::Person(random.random_range(0..PEOPLE)),
        }
    }

    fn address(self, office: &Office<'_>) -> String {
        address(match self {
            Self::Group => GROUP,
            Self::Person(who) => &office.people[who].name,
        })
    }
}

pub(super) struct Mail<'a> {
    office: &'a Office<'a>,
    plan: String,
    forwards: BTreeMap<usize, Recipient>,
    /// The folder of each person's copy of each message.
    copies: BTreeMap<(usize, u32), &'static str>,
    /// The copies that were deleted after the backup.
    deleted: Vec<(usize, u32)>,
}

impl<'a> Mail<'a> {
    pub(super) async fn new(office: &'a Office<'a>) -> Self {
        let Office { server, admin, people } = office;
        let group = json!({"name": GROUP, "senders": "anyone", "addresses": [GROUP]});
        let group = admin.call("POST groups", group).await;
        let members =
            Vec::from_iter(people[..MEMBERS].iter().map(|one| server.account_id(&one.name)));
        admin
            .call(&format!("POST groups/{}/members", text(&group["id"])), json!({"add": members}))
            .await;
        let plan = json!({
            "name": "Office", "location": {"kind": "folder", "path": server.create_backup_target()},
            "paused": true, "passphrase": markers::password(Role::Admin),
        });
        admin.call("POST backup-plans", plan).await;
        let plan = text(&admin.get("backup-plans").await["items"][0]["id"]).into();
        Self {
            office,
            plan,
            forwards: BTreeMap::new(),
            copies: BTreeMap::new(),
            deleted: Vec::new(),
        }
    }

    pub(super) async fn change_rules(&mut self, random: &mut Random) {
        for _ in 0..PER_ROUND {
            let (who, to) = (random.random_range(0..MEMBERS + 2), Recipient::draw(random));
            if matches!(to, Recipient::Person(other) if other == who) {
                continue;
            }
            let rule = json!({
                "name": "Holiday",
                "conditions": [{"field": "subject", "how": "matches", "text": "Memo *"}],
                "actions": [{"do": "forward", "with": to.address(self.office)}],
            });
            let line = format!("PUT users/{}/rules", self.office.people[who].name);
            self.office.admin.call(&line, json!({"rules": [rule]})).await;
            self.forwards.insert(who, to);
        }
    }

    pub(super) fn round(&mut self, round: u32, random: &mut Random) -> Vec<Task<'a>> {
        let (office, plan) = (self.office, self.plan.clone());
        let mut tasks = Vec::new();
        for id in round * PER_ROUND..(round + 1) * PER_ROUND {
            let to = if id == 0 { Recipient::Group } else { Recipient::draw(random) };
            self.expect(id, to);
            tasks.push(send(office, id, to.address(office)).boxed_local());
        }
        if round == BACKUP_ROUND {
            tasks.push(back_up(office, plan).boxed_local());
        } else if round == RESTORE_ROUND {
            let changed = self.copies.iter().filter(|one| *one.1 != "INBOX").map(|one| one.0);
            let owners = BTreeSet::from_iter(changed.chain(&self.deleted).map(|copy| copy.0));
            self.copies.extend(self.deleted.drain(..).map(|copy| (copy, "INBOX")));
            tasks.push(restore(office, plan, owners).boxed_local());
        } else if round > BACKUP_ROUND {
            tasks.extend(self.tidy_up(random));
        }
        tasks
    }

    fn expect(&mut self, id: u32, to: Recipient) {
        let reached = match to {
            Recipient::Group => 0..MEMBERS,
            Recipient::Person(who) => who..who + 1,
        };
        for who in reached {
            if self.copies.insert((who, id), "INBOX").is_none()
                && let Some(next) = self.forwards.get(&who)
            {
                self.expect(id, *next);
            }
        }
    }

    /// Archives some messages that the backup certainly has, and deletes others.
    fn tidy_up(&mut self, random: &mut Random) -> Vec<Task<'a>> {
        let saved = self.copies.keys().copied().filter(|copy| copy.1 < BACKUP_ROUND * PER_ROUND);
        let mut tasks = Vec::new();
        for (index, copy) in saved.sample(random, 4).into_iter().enumerate() {
            let is_deleted = index % 2 == 0;
            if is_deleted {
                self.copies.remove(&copy);
                self.deleted.push(copy);
            } else {
                self.copies.insert(copy, "Archive");
            }
            tasks.push(file(&self.office.people[copy.0], copy.1, is_deleted).boxed_local());
        }
        tasks
    }

    pub(super) async fn check(&self) {
        let mut found = Vec::new();
        for (who, person) in self.office.people.iter().enumerate() {
            for folder in ["INBOX", "Archive"] {
                let messages = self.office.server.node().folder(&person.name, folder).await;
                let topics = messages.iter().filter_map(|message| Topic::find(message));
                found.extend(topics.map(|topic| ((who, topic.id), folder)));
            }
        }
        found.sort_unstable();
        assert_eq!(found, Vec::from_iter(self.copies.clone()), "the copies by person and message");
    }
}

async fn send(office: &Office<'_>, id: u32, to: String) {
    let (from, topic) = (format!("olga{OUTSIDE}"), Topic::new(id));
    let date = jiff::fmt::rfc2822::to_string(&jiff::ZonedDateTime::now()).unwrap();
    let header =
        format!("From: {from}\r\nTo: {to}\r\nDate: {date}\r\nMessage-ID: <{id}@client.test>");
    let mut connection = office.server.open(Port::Smtp).await;
    for command in [
        "HELO client.outside.test".into(),
        format!("MAIL FROM:<{from}>"),
        format!("RCPT TO:<{to}>"),
        "DATA".into(),
        format!("{header}\r\nSubject: Memo {topic}\r\n\r\nThe agenda\r\n."),
    ] {
        connection.send(format!("{command}\r\n").as_bytes()).await;
        let reply = connection.read_line().await.unwrap();
        assert!(reply.starts_with(['2', '3']), "{command}: {reply}");
    }
}

async fn file(person: &Person<'_>, id: u32, is_deleted: bool) {
    let all = person.all("Email").await;
    let email = all.iter().find(|one| Topic::find(text(&one["subject"])) == Some(Topic::new(id)));
    let email = text(&email.unwrap()["id"]);
    let change = match is_deleted {
        true => json!({"destroy": [email]}),
        false => {
            json!({"update": {email: {"mailboxIds": {person.folder("Mailbox", "Archive").await: true}}}})
        }
    };
    person.call("Email/set", change).await;
}

async fn back_up(office: &Office<'_>, plan: String) {
    office.admin.call(&format!("POST backup-plans/{plan}/runs"), Value::Null).await;
    assert_eq!(office.server.run_backups().await, 1);
}

async fn restore(
    Office { server, admin, people }: &Office<'_>,
    plan: String,
    owners: BTreeSet<usize>,
) {
    let plans = admin.get("backup-plans").await;
    let point = &plans["items"][0]["last"]["point"]["id"];
    for mailbox in owners.into_iter().map(|who| server.account_id(&people[who].name)) {
        let saved = admin
            .get(&format!("backup-plans/{plan}/points/{point}/mailboxes/{mailbox}/folders"))
            .await;
        let inbox = list(&saved["items"])
            .iter()
            .find(|one| text(&one["name"]).eq_ignore_ascii_case("inbox"));
        let request = json!({
            "plan": plan, "point": point, "mailbox": mailbox, "folder": inbox.unwrap()["path"],
            "way": "missing",
        });
        let path = format!("restores/{}", text(&admin.call("POST restores", request).await["id"]));
        server.run_restores().await;
        admin.call(&format!("POST {path}/start"), Value::Null).await;
        server.run_restores().await;
        let restore = admin.get(&path).await;
        assert_eq!(restore["state"], "done", "{restore}");
    }
}
