//! Implements `posthouse demo users`, which fills a domain with sample data for tests and
//! evaluations.

use std::{convert::Infallible, sync::Arc};

use axum::{
    body::{Body, Bytes},
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_accounts::users;
use posthouse_api_macros::operation;
use posthouse_auth::NewPassword;
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountFilter, AccountId, AccountKind, AccountOrigin, AccountState, Change, Domain,
    Person, StoreId, User, new_id,
};
use posthouse_mailbox::{MailboxBackend, MailboxView, MailboxWriter};
use posthouse_mime::{compose::MimeWriter, format_date};
use posthouse_store::{Flags, MailboxId, Message, NewItem};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{
    demo_names::{DEPARTMENTS, MESSAGES, names, pick},
    demo_objects::ObjectTemplates,
};
use crate::{Caller, HttpContext, Input, Problem};

/// The maximum number of users per request.
pub(super) const MAX_DEMO_USERS: u32 = 100_000;
/// The maximum number of users that are created in one directory change.
const MAX_BATCH_SIZE: u32 = 100;
/// The maximum number of events, and of contacts, per user. About this many objects are stored
/// between two progress lines.
pub(super) const MAX_DEMO_OBJECTS: u32 = 20_000;
/// The default number of events, and of contacts, per user.
const DEFAULT_OBJECTS: u32 = 5;

/// The demo users to create.
#[derive(Deserialize, ToSchema)]
pub(crate) struct DemoInput {
    /// The number of users, up to 100,000.
    count: u32,
    /// The domain. The default is the primary domain.
    #[serde(default)]
    domain: Option<Uuid>,
    /// The number of events per user, up to 20,000. The default is 5.
    #[serde(default)]
    events: Option<u32>,
    /// The number of contacts per user, up to 20,000. The default is 5.
    #[serde(default)]
    contacts: Option<u32>,
}

/// One progress line of the response.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct DemoProgress {
    /// The number of users created so far.
    done: u32,
    /// The total number of users to create.
    total: u32,
    /// Whether this is the last line.
    finished: bool,
    /// The random password that all the users share. It appears only in the last line.
    #[serde(skip_serializing_if = "Option::is_none")]
    password: Option<String>,
    /// The error that ended the run early.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<Problem>,
}

/// Creates demo users, each with a name, a department and a few messages, events and contacts. The
/// response has one line of JSON per step (NDJSON). The run stops if the caller disconnects.
#[operation(POST "/demo/users", Full, tag = "demo",
    responses((status = 200, body = DemoProgress, content_type = "application/x-ndjson")))]
async fn make_demo_users(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<DemoInput>,
) -> Result<Response, Problem> {
    if !(1..=MAX_DEMO_USERS).contains(&input.count) {
        return Err(Problem::invalid(
            "count",
            format!("the number of users must be between 1 and {MAX_DEMO_USERS}"),
        ));
    }
    let count = |field, wanted: Option<u32>| match wanted.unwrap_or(DEFAULT_OBJECTS) {
        count @ 0..=MAX_DEMO_OBJECTS => Ok(count),
        _ => Err(Problem::invalid(field, format!("the number must not exceed {MAX_DEMO_OBJECTS}"))),
    };
    let (events, contacts) = (count("events", input.events)?, count("contacts", input.contacts)?);
    let domain = context
        .directory
        .domains()
        .into_iter()
        .find(|domain| input.domain.map_or(domain.primary, |id| domain.id.0 == id))
        .ok_or_else(|| Problem::not_found("domain").field("domain"))?;
    let password = posthouse_auth::generate_password();
    let now = context.env.clock.now();
    let templates =
        tokio::task::spawn_blocking(move || ObjectTemplates::new(events, contacts, now)).await;
    let generator = DemoGenerator {
        templates: templates.map_err(|error| Problem::internal(&error.to_string()))??,
        batch: (MAX_DEMO_OBJECTS / (events + contacts).max(1)).clamp(1, MAX_BATCH_SIZE),
        new_password: context.auth.new_password(&password).await,
        store: users::new_store(&context.admin(&caller)),
        total: input.count,
        first: u32::try_from(
            context.directory.list(&AccountFilter { limit: 1, ..AccountFilter::default() }).1,
        )
        .unwrap_or_default(),
        context,
        caller,
        domain,
        password,
    };
    let lines = futures_util::stream::unfold(
        (generator, 0, false),
        |(generator, done, ended)| async move {
            if ended {
                return None;
            }
            let line = generator.step(done).await;
            let state = (line.done, line.finished || line.problem.is_some());
            let mut text = serde_json::to_vec(&line).unwrap_or_default();
            text.push(b'\n');
            Some((Ok::<_, Infallible>(Bytes::from(text)), (generator, state.0, state.1)))
        },
    );
    let kind = [(header::CONTENT_TYPE, "application/x-ndjson")];
    Ok((StatusCode::OK, kind, Body::from_stream(lines)).into_response())
}

struct DemoGenerator {
    context: Arc<HttpContext>,
    caller: Caller,
    domain: Arc<Domain>,
    store: StoreId,
    new_password: NewPassword,
    password: String,
    total: u32,
    templates: ObjectTemplates,
    /// The number of users per step.
    batch: u32,
    /// Number of the first user.
    first: u32,
}

impl DemoGenerator {
    async fn step(&self, done: u32) -> DemoProgress {
        let line = DemoProgress { done, total: self.total, ..DemoProgress::default() };
        if done >= self.total {
            return DemoProgress { finished: true, password: Some(self.password.clone()), ..line };
        }
        let end = done.saturating_add(self.batch).min(self.total);
        match self.create_users(done, end).await {
            Ok(()) => DemoProgress { done: end, ..line },
            Err(problem) => DemoProgress { problem: Some(problem), ..line },
        }
    }

    async fn create_users(&self, from: u32, to: u32) -> Result<(), Problem> {
        let now = self.context.env.clock.now();
        let mut changes = Vec::new();
        let mut accounts = Vec::new();
        for number in from..to {
            let mut account = self.account(self.free_number(number), now);
            let password_changes = self.new_password.apply_to(&mut account);
            users::create_mailbox(&self.context.admin(&self.caller), &account).await?;
            accounts.push(Arc::new(account.clone()));
            changes.push(Change::PutAccount(Box::new(account)));
            changes.extend(password_changes);
        }
        let change = Change::All(changes);
        self.context.directory.change(self.caller.actor.clone(), change).await?;
        let mut mailboxes = Vec::new();
        for account in accounts {
            mailboxes.push(MailboxId(account.id.0));
            self.add_messages(account, now).await?;
        }
        self.templates.store(&self.context.calendar, mailboxes).await
    }

    /// Returns an unused user number. Numbering continues after the existing accounts and skips
    /// names that are taken.
    fn free_number(&self, number: u32) -> u32 {
        let mut number = self.first + number;
        while self.context.directory.user_by_login(&self.address(number)).is_some() {
            number += self.total;
        }
        number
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
            id: AccountId(new_id()),
            domain: self.domain.id,
            name: name(number),
            display_name: format!("{given} {surname}"),
            addresses: Vec::new(),
            origin: AccountOrigin::Local,
            state: AccountState::Enabled,
            published: true,
            description: "demo user".to_owned(),
            kind: AccountKind::User(User { person, store: Some(self.store), ..User::default() }),
            created: now,
            changed: now,
        }
    }

    async fn add_messages(&self, account: Arc<Account>, now: Timestamp) -> Result<(), Problem> {
        let address = format!("{}@{}", account.name, self.domain.name);
        let messages = MESSAGES
            .iter()
            .enumerate()
            .map(|(number, (subject, text))| NewItem {
                message: Message(message(&self.domain.name, &address, number, subject, text, now)),
                flags: Flags::default(),
                received: now,
            })
            .collect();
        let context = &self.context;
        let backend =
            MailboxBackend::Node { directory: &context.directory, stores: &context.stores };
        let view = MailboxView::for_owner(account);
        let writer = MailboxWriter::new(backend, &view, self.caller.actor.clone());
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
) -> Bytes {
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
        .into()
}
