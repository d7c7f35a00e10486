//! A phone that acts at random, loses responses and switches nodes. It repeats each request until it
//! has a response, and must end up equal to the server.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context, Result, ensure};

use super::{
    CONTACTS, Connection, Element, HttpResponse, INBOX, Phone, SENT, add, change, delete, options,
    tags::{air_sync, compose, contacts, email},
};
use crate::{cluster::wait, nemesis::SeededRng};

/// The user whose phone is simulated. No other load client uses her contacts or Sent folder.
pub const USER: &str = "anna";
const LOST_PERCENT: usize = 15;
/// The time within which some node must answer a request, whatever the faults.
const DEADLINE: Duration = Duration::from_secs(600);

pub struct Simulation<F> {
    phone: Phone,
    rng: SeededRng,
    /// Returns a connection for this phone to the node that a random number selects, if that runs.
    route: F,
    /// The prefix of the names and subjects that this phone creates.
    tag: String,
    /// Whether the phone changes and deletes messages, which other checks may not expect.
    pub edits_mail: bool,
    actions: u64,
    /// The contacts that the phone has created and not deleted.
    contacts: BTreeSet<String>,
    /// The subjects of the messages that the phone has sent.
    pub sent: Vec<String>,
    pub lost_responses: u64,
}

impl<F: Fn(usize, &Connection) -> Option<Connection>> Simulation<F> {
    /// Takes over a provisioned phone.
    pub fn new(phone: Phone, tag: &str, seed: u64, route: F) -> Self {
        let (rng, tag) = (SeededRng::new(seed), format!("phone-{tag}-"));
        let (contacts, sent) = Default::default();
        Self {
            phone,
            rng,
            route,
            tag,
            edits_mail: false,
            actions: 0,
            contacts,
            sent,
            lost_responses: 0,
        }
    }

    /// Repeats a request until a response arrives and is not lost.
    fn send(&mut self, request: &Element) -> Result<Option<Element>> {
        let response = wait(DEADLINE, || {
            let connection = (self.route)(self.rng.below(1 << 16), &self.phone.connection)
                .context("the node is down")?;
            let response = HttpResponse::read(connection.start_command(request)?)?;
            ensure!(response.status != 503, "the node is unavailable");
            let is_lost = self.rng.below(100) < LOST_PERCENT;
            self.lost_responses += u64::from(is_lost);
            ensure!(!is_lost, "the response was lost");
            Ok(response)
        });
        response?.document()
    }

    /// Sends one Sync request, and returns whether more is available.
    fn sync(&mut self, id: &str, commands: &[Element]) -> Result<bool> {
        let window = air_sync::WindowSize.text([1, 2, 5, 50][self.rng.below(4)]);
        self.phone.folder_mut(id).parameters = vec![window, options(0)];
        let is_first = self.phone.folders[id].key.is_empty();
        let response = self.send(&self.phone.sync_request(id, commands))?.context("no body")?;
        let collection = self.phone.receive(id, commands, &response)?;
        let responses = collection.child(air_sync::Responses).map_or(&[][..], Element::children);
        // Another client may have deleted a message, but nothing else can fail.
        let is_fine = |one: &Element| match one.parse(air_sync::Status) {
            Some(8) => id == self.phone.id(INBOX),
            status => status == Some(1),
        };
        ensure!(responses.iter().all(is_fine), "{collection:?}");
        Ok(is_first || collection.has(air_sync::MoreAvailable))
    }

    /// Picks an item for which `is_eligible` holds.
    fn pick(
        &mut self,
        id: &str,
        is_eligible: impl Fn(&Element) -> bool,
    ) -> Option<(String, Element)> {
        let all: Vec<_> =
            self.phone.folders[id].items.iter().filter(|(_, item)| is_eligible(item)).collect();
        let (id, item) = all.get(self.rng.below(all.len().max(1)))?;
        Some(((*id).clone(), (*item).clone()))
    }

    /// Performs one random action.
    pub fn step(&mut self) -> Result<()> {
        self.actions += 1;
        let name = format!("{}{}", self.tag, self.actions);
        let (inbox, book) = (self.phone.id(INBOX), self.phone.id(CONTACTS));
        match self.rng.below(10) {
            _ if self.phone.folders[&book].key.is_empty() => self.sync(&book, &[]).map(drop),
            0..4 => {
                let command = self.edit_contact(&book, name);
                self.sync(&book, &[command]).map(drop)
            }
            4 => self.send_mail(name),
            choice => {
                let (tag, is_read) = (self.tag.clone(), self.rng.below(2) == 0);
                let is_other = |item: &Element| {
                    !item.text_of(email::Subject).unwrap_or_default().starts_with(&tag)
                };
                let command = self.pick(&inbox, is_other).filter(|_| self.edits_mail && choice < 8);
                let command = command.map(|(id, _)| {
                    if choice == 5 { delete(&id) } else { change(&id, [email::Read.flag(is_read)]) }
                });
                self.sync(&inbox, command.as_slice()).map(drop)
            }
        }
    }

    fn edit_contact(&mut self, book: &str, name: String) -> Element {
        let tag = self.tag.clone();
        let own = self.pick(book, |item| {
            item.text_of(contacts::FirstName).is_some_and(|name| name.starts_with(&tag))
        });
        let (own, choice) = (own.filter(|_| self.rng.below(2) == 0), self.rng.below(2));
        if let Some(old) = own.as_ref().and_then(|(_, item)| item.text_of(contacts::FirstName)) {
            self.contacts.remove(old);
        }
        let fields = [contacts::FirstName.text(&name)];
        let command = match own {
            Some((id, _)) if choice == 0 => return delete(&id),
            Some((id, _)) => change(&id, fields),
            // Real phones also reuse their client ids.
            None => add("1", fields),
        };
        self.contacts.insert(name);
        command
    }

    /// Sends a message to an address whose mailbox no other client checks.
    fn send_mail(&mut self, subject: String) -> Result<()> {
        let message = format!(
            "From: {USER}@example.test\r\nTo: admin@example.test\r\nSubject: {subject}\r\n\r\nHello.\r\n"
        );
        let fields = [
            compose::ClientId.text(&subject),
            compose::SaveInSentItems.empty(),
            compose::Mime.opaque(message),
        ];
        let response = self.send(&compose::SendMail.of(fields))?;
        ensure!(response.is_none(), "{response:?}");
        self.sent.push(subject);
        Ok(())
    }

    /// Completes the synchronisation, and compares the phone with what it has done and with a phone
    /// that is set up now. The queue must be empty, and no other client may be active.
    pub fn check(&mut self) -> Result<()> {
        let (inbox, book, sent) =
            (self.phone.id(INBOX), self.phone.id(CONTACTS), self.phone.id(SENT));
        for id in [&inbox, &book] {
            while self.sync(id, &[])? {}
        }
        let connection = (0..)
            .find_map(|number| (self.route)(number, &self.phone.connection))
            .context("no node")?;
        let mut reference =
            Phone::new(Connection { device_id: "reference".into(), ..connection.clone() })
                .provisioned()?;
        for (id, fields) in
            [(&inbox, &[email::Subject, email::Read][..]), (&book, &[contacts::FirstName])]
        {
            let summary = |phone: &Phone| -> Vec<_> {
                let values = |item: &Element| {
                    fields
                        .iter()
                        .map(|tag| item.text_of(*tag).map(str::to_owned))
                        .collect::<Vec<_>>()
                };
                phone.folders[id]
                    .items
                    .iter()
                    .map(|(id, item)| (id.clone(), values(item)))
                    .collect()
            };
            reference.sync(id)?;
            let (ours, theirs) = (summary(&self.phone), summary(&reference));
            ensure!(ours == theirs, "the phone has {ours:?}, but the server has {theirs:?}");
        }
        self.check_own(
            "contacts",
            reference.folders[&book].values(contacts::FirstName),
            self.contacts.iter(),
        )?;
        self.check_own(
            "sent messages",
            reference.sync(&sent)?.values(email::Subject),
            self.sent.iter(),
        )?;
        let recipient = Connection {
            user: "admin@example.test".into(),
            device_id: "recipient".into(),
            ..connection
        };
        let mut recipient = Phone::new(recipient).provisioned()?;
        self.check_own(
            "received messages",
            recipient.sync(&recipient.id(INBOX))?.values(email::Subject),
            self.sent.iter(),
        )
    }

    /// Checks that the server has each of the phone's own items once.
    fn check_own<'a>(
        &self,
        what: &str,
        mut found: Vec<&str>,
        expected: impl Iterator<Item = &'a String>,
    ) -> Result<()> {
        found.retain(|value| value.starts_with(&self.tag));
        let mut expected: Vec<_> = expected.map(String::as_str).collect();
        expected.sort_unstable();
        ensure!(found == expected, "the server has the {what} {found:?} instead of {expected:?}");
        Ok(())
    }
}
