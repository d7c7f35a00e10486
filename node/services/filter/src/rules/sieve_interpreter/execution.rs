//! Drives the interpreter through one script: answers its queries and collects its actions.

use std::cmp::Ordering;

use mail_parser::{Message, MessageParser};
use posthouse_mime::Header;
use sieve::{Context, Envelope, Event, Input, Mailbox, Script, SpamStatus, runtime::RuntimeError};

use super::{RUNTIME, SieveScript, rewrite::Request};
use crate::rules::{
    DuplicateId, ENV_INTERNAL, FileIntoTarget, SieveAction, SieveHost, SieveInput, SieveResult,
    sieve_actions::ActionCollector, vacation::Vacation,
};

/// Maximum number of interpreter events in one run, so that a script that keeps making requests
/// terminates.
const MAX_EVENTS: usize = 500;

pub(super) fn run(
    script: &SieveScript,
    mail: &SieveInput<'_>,
    host: &dyn SieveHost,
) -> Result<SieveResult, String> {
    let mut execution = Execution {
        mail,
        host,
        actions: ActionCollector::new(mail, host, script.handles_spam),
        vacation: Vacation::default(),
    };
    let Some(message) = MessageParser::new().parse(mail.message) else {
        execution.actions.add(SieveAction::Keep { flags: Vec::new() });
        return Ok(execution.actions.finish());
    };
    let mut context = new_context(message, mail);
    let mut input =
        Input::script(Script::Personal(String::new()), script.program(mail.utc_offset)?);
    for _ in 0..MAX_EVENTS {
        let Some(event) = context.run(input) else { return Ok(execution.actions.finish()) };
        input = execution.handle(event.map_err(|error| describe_error(&error))?)?;
    }
    Err("the script exceeded its execution limit".to_owned())
}

fn new_context<'a>(message: Message<'a>, mail: &SieveInput<'_>) -> Context<'a> {
    // `with_envelope` would drop addresses that are not ASCII.
    let envelope = [
        (Envelope::From, Some(mail.sender.to_owned())),
        (Envelope::To, Some(mail.recipient.to_owned())),
        (Envelope::Orcpt, Some(format!("rfc822;{}", mail.recipient))),
        (Envelope::Envid, mail.envelope_id.map(str::to_owned)),
        (Envelope::Ret, mail.return_full.then(|| "FULL".to_owned())),
    ];
    let envelope = envelope.into_iter().filter_map(|(part, value)| Some((part, value?.into())));
    let mut context = RUNTIME
        .filter_parsed(message)
        .with_envelope_list(envelope.collect())
        .with_spam_status(if mail.is_junk { SpamStatus::Spam } else { SpamStatus::Ham });
    // RFC 5183 §4.1 defines these items.
    for (name, value) in [
        ("name", "Posthouse"),
        ("version", env!("CARGO_PKG_VERSION")),
        ("location", "MDA"),
        ("phase", "during"),
        ("host", mail.host),
        ("domain", mail.host.split_once('.').map_or(mail.host, |(_, domain)| domain)),
        (ENV_INTERNAL, if mail.is_internal { "yes" } else { "no" }),
    ] {
        context.set_env_variable(name, value.to_owned());
    }
    context
}

struct Execution<'a> {
    mail: &'a SieveInput<'a>,
    host: &'a dyn SieveHost,
    actions: ActionCollector<'a>,
    /// The arguments that have arrived for the next `vacation` command.
    vacation: Vacation,
}

impl Execution<'_> {
    /// Records the action that an event requests, or answers its query. Returns the interpreter's
    /// next input.
    fn handle(&mut self, event: Event) -> Result<Input, String> {
        match event {
            Event::Keep { flags, .. } => self.actions.add(SieveAction::Keep { flags }),
            Event::FileInto { folder, flags, mailbox_id, special_use, create, .. } => {
                let folder = FileIntoTarget { name: folder, special_use, create };
                match mailbox_id.as_deref().and_then(Request::from_id) {
                    Some(request) => self.handle_request(request, folder, flags),
                    None => self.actions.add(SieveAction::FileInto { folder, flags }),
                }
            }
            Event::Reject { reason, .. } => self.actions.add(SieveAction::Reject(reason)),
            Event::DuplicateId { id, expiry, last } => {
                let id = DuplicateId { id, seconds: expiry, renew: last };
                return Ok(self.actions.track_duplicate(id).into());
            }
            Event::MailboxExists { mailboxes, special_use } => {
                return Ok(self.answer_mailbox_query(&mailboxes, &special_use).into());
            }
            Event::IncludeScript { name, optional } => return self.include(name, optional),
            Event::ListContains { .. } => return Ok(false.into()),
            Event::Discard
            | Event::CreatedMessage { .. }
            | Event::SendMessage { .. }
            | Event::SetEnvelope { .. }
            | Event::Function { .. }
            | Event::Notify { .. } => {}
        }
        Ok(true.into())
    }

    /// Handles a request, whose value arrives as the folder name.
    fn handle_request(&mut self, request: Request, folder: FileIntoTarget, flags: Vec<String>) {
        let vacation = &mut self.vacation;
        match request {
            Request::Keep => self.actions.add(SieveAction::Keep { flags }),
            Request::Redirect => self.actions.redirect(&folder.name),
            Request::Seconds => vacation.seconds = folder.name.parse().ok(),
            Request::Subject => vacation.subject = folder.name,
            Request::From => vacation.from = folder.name,
            Request::Address => vacation.addresses.push(folder.name),
            Request::Mime => vacation.is_mime = true,
            Request::Handle => vacation.handle = folder.name,
            Request::Fcc => vacation.copy = Some((folder, flags)),
            Request::Vacation => {
                self.actions.vacation(Vacation { reason: folder.name, ..std::mem::take(vacation) });
            }
        }
    }

    fn answer_mailbox_query(&self, mailboxes: &[Mailbox], attributes: &[String]) -> bool {
        let values: Vec<&str> =
            mailboxes.iter().map(|(Mailbox::Name(one) | Mailbox::Id(one))| one.as_str()).collect();
        if let ([Mailbox::Id(_), ..], [relation, names, keys @ ..]) = (mailboxes, &values[..]) {
            return test_numeric_fields(self.mail.message, relation, names, keys);
        }
        values.iter().all(|name| self.host.has_folder(name))
            && attributes.iter().all(|one| self.host.has_special_use(values.first().copied(), one))
    }

    fn include(&mut self, name: Script, is_optional: bool) -> Result<Input, String> {
        let (Script::Personal(text) | Script::Global(text)) = &name;
        match self.host.script(text, matches!(name, Script::Global(_))) {
            Some(script) => {
                self.actions.handles_spam |= script.handles_spam;
                Ok(Input::script(name, script.program(self.mail.utc_offset)?))
            }
            None if is_optional => Ok(false.into()),
            None => Err(format!("the included script {text:?} does not exist")),
        }
    }
}

/// Returns whether a field with one of the space-separated names has the relation (RFC 5231 §5) to
/// one of the keys.
fn test_numeric_fields(message: &[u8], relation: &str, names: &str, keys: &[&str]) -> bool {
    let holds = match relation {
        "gt" => Ordering::is_gt,
        "ge" => Ordering::is_ge,
        "lt" => Ordering::is_lt,
        "le" => Ordering::is_le,
        "ne" => Ordering::is_ne,
        _ => Ordering::is_eq,
    };
    let header = Header::parse(message);
    names.split(' ').flat_map(|name| header.all(name)).any(|field| {
        let text = header.text(&field);
        let value = numeric_sort_key(text.trim_start());
        keys.iter().any(|key| holds(value.cmp(&numeric_sort_key(key))))
    })
}

/// Orders strings as `i;ascii-numeric` does (RFC 4790 §9.1): by their leading digits, and as
/// positive infinity if they have none.
fn numeric_sort_key(text: &str) -> (bool, usize, &str) {
    let digits = text.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
    let significant = digits.trim_start_matches('0');
    (digits.is_empty(), significant.len(), significant)
}

fn describe_error(error: &RuntimeError) -> String {
    match error {
        RuntimeError::TooManyIncludes => "the script includes too many other scripts".to_owned(),
        RuntimeError::InvalidInstruction(invalid) => {
            format!("the command or test {} is not supported", invalid.name())
        }
        RuntimeError::ScriptErrorMessage(text) => text.clone(),
        RuntimeError::CapabilityNotAllowed(one) => format!("the extension {one} is not allowed"),
        RuntimeError::CapabilityNotSupported(one) => {
            format!("the extension {one} is not supported")
        }
        RuntimeError::CPULimitReached => "the script exceeded its instruction limit".to_owned(),
    }
}
