//! Fills a domain with sample users for tests and evaluations.

mod names;
mod objects;

use std::sync::Arc;

use posthouse_auth::NewPassword;
use posthouse_calendar::{CalendarError, CalendarService};
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountFilter, AccountId, AccountKind, Change, Domain, Person, StoreId, User, new_id,
};
use posthouse_mailbox::{MailboxBackend, MailboxError, MailboxView, MailboxWriter};
use posthouse_mime::{compose::MimeWriter, format_date};
use posthouse_store::{Flags, MailboxId, Message, NewItem};

use self::{
    names::{DEPARTMENTS, MESSAGES, names, pick},
    objects::ObjectTemplates,
};
use crate::{AccountError, AdminContext, users};

/// The maximum number of users per request.
pub const MAX_DEMO_USERS: u32 = 100_000;
/// The maximum number of users that are created in one directory change.
const MAX_BATCH_SIZE: u32 = 100;
/// The maximum number of events, and of contacts, per user. About this many objects are stored
/// between two progress lines.
pub const MAX_DEMO_OBJECTS: u32 = 20_000;

#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    #[error(transparent)]
    Account(#[from] AccountError),
    #[error(transparent)]
    Calendar(#[from] CalendarError),
    #[error(transparent)]
    Mailbox(#[from] MailboxError),
    #[error("cannot generate the events and contacts: {0}")]
    Templates(String),
}

/// The number of users to create, and of the events and contacts of each.
pub struct DemoSize {
    pub users: u32,
    pub events: u32,
    pub contacts: u32,
}

pub struct DemoGenerator {
    context: AdminContext,
    calendar: Arc<CalendarService>,
    domain: Arc<Domain>,
    store: StoreId,
    new_password: NewPassword,
    /// The random password that all the users share.
    pub password: String,
    /// The number of users to create.
    pub total: u32,
    templates: ObjectTemplates,
    /// The number of users per step.
    batch: u32,
    /// Number of the first user.
    first: u32,
}

impl DemoGenerator {
    pub async fn new(
        context: AdminContext,
        calendar: Arc<CalendarService>,
        domain: Arc<Domain>,
        size: DemoSize,
    ) -> Result<Self, DemoError> {
        let DemoSize { users: total, events, contacts } = size;
        let (password, now) = (posthouse_auth::generate_password(), context.env.clock.now());
        let generate =
            move || ObjectTemplates::new(events, contacts, now).map_err(|error| error.to_string());
        let templates = context.env.blocking(generate).await.flatten();
        let (_, accounts) =
            context.directory.list(&AccountFilter { limit: 1, ..Default::default() });
        Ok(Self {
            templates: templates.map_err(DemoError::Templates)?,
            batch: (MAX_DEMO_OBJECTS / (events + contacts).max(1)).clamp(1, MAX_BATCH_SIZE),
            new_password: context.auth.new_password(&password).await,
            store: users::new_store(&context),
            first: u32::try_from(accounts).unwrap_or_default(),
            total,
            context,
            calendar,
            domain,
            password,
        })
    }

    /// Creates the users that follow the first `done`, and returns how many exist then.
    pub async fn create_batch(&self, done: u32) -> Result<u32, DemoError> {
        let end = done.saturating_add(self.batch).min(self.total);
        self.create_users(done, end).await?;
        Ok(end)
    }

    async fn create_users(&self, from: u32, to: u32) -> Result<(), DemoError> {
        let now = self.context.env.clock.now();
        let mut changes = Vec::new();
        let mut accounts = Vec::new();
        for number in from..to {
            let mut account = self.account(self.free_number(number), now);
            let password_changes = self.new_password.apply_to(&mut account);
            users::create_mailbox(&self.context, &account).await?;
            accounts.push(Arc::new(account.clone()));
            changes.push(Change::PutAccount(Box::new(account)));
            changes.extend(password_changes);
        }
        let change = Change::All(changes);
        self.context
            .directory
            .change(self.context.caller.actor.clone(), change)
            .await
            .map_err(AccountError::from)?;
        let mut mailboxes = Vec::new();
        for account in accounts {
            mailboxes.push(MailboxId(account.id.0));
            self.add_messages(account, now).await?;
        }
        self.templates.store(&self.calendar, mailboxes).await
    }

    /// Returns an unused user number. Numbering continues after the existing accounts and skips
    /// names that are taken.
    fn free_number(&self, number: u32) -> u32 {
        let mut number = self.first + number;
        while self.is_taken(number) {
            number += self.total;
        }
        number
    }

    fn is_taken(&self, number: u32) -> bool {
        let address = (self.domain.id, name(number).to_lowercase()).into();
        self.context.directory.user_by_login(&self.address(number)).is_some()
            || crate::address_claims::check_free(&self.context, &address).is_err()
    }

    fn address(&self, number: u32) -> String {
        format!("{}@{}", name(number), self.domain.name)
    }

    fn account(&self, number: u32, now: Timestamp) -> Account {
        let (given, surname) = names(number);
        let person = Person {
            given_name: given.to_owned(),
            surname: surname.to_owned(),
            department: pick(DEPARTMENTS, number / 3).to_owned(),
            company: self.domain.name.clone(),
            phone: format!("+49 30 5550 {number:05}"),
            ..Person::default()
        };
        Account {
            display_name: format!("{given} {surname}"),
            description: "demo user".to_owned(),
            created: now,
            changed: now,
            ..Account::new(
                AccountId(new_id()),
                self.domain.id,
                name(number),
                AccountKind::User(User { person, store: Some(self.store), ..User::default() }),
            )
        }
    }

    async fn add_messages(&self, account: Arc<Account>, now: Timestamp) -> Result<(), DemoError> {
        let address = format!("{}@{}", account.name, self.domain.name);
        let messages = MESSAGES
            .iter()
            .enumerate()
            .map(|(number, (subject, text))| NewItem {
                message: Message(
                    message(&self.domain.name, &address, number, subject, text, now).into(),
                ),
                flags: Flags::default(),
                received: now,
            })
            .collect();
        let context = &self.context;
        let backend =
            MailboxBackend::Node { directory: &context.directory, stores: &context.stores };
        let view = MailboxView::for_owner(account);
        let writer = MailboxWriter::new(backend, &view, self.context.caller.actor.clone());
        writer.add_messages("INBOX", messages, None).await?;
        Ok(())
    }
}

fn name(number: u32) -> String {
    let (given, surname) = names(number);
    format!("{given}.{surname}.{number}").to_lowercase()
}

/// Builds an RFC 5322 message.
fn message(
    domain: &str,
    to: &str,
    number: usize,
    subject: &str,
    text: &str,
    now: Timestamp,
) -> Vec<u8> {
    let body = format!("Hello,\r\n\r\n{text}\r\n\r\nRegards\r\nDemo {number}\r\n");
    MimeWriter::new()
        .field("From", &format!("Demo {number} <demo-{number}@{domain}>"))
        .field("To", to)
        .text_field("Subject", subject)
        .field("Date", &format_date(now.seconds()))
        .field("Message-ID", &format!("<{}@{domain}>", new_id()))
        .field("MIME-Version", "1.0")
        .field("Content-Type", "text/plain; charset=utf-8")
        .verbatim_body(body.as_bytes())
}
