//! Compiles and runs Sieve scripts (RFC 5228) without I/O. This is the only module that uses the
//! interpreter crate.

use std::sync::{Arc, LazyLock};

use mail_parser::MessageParser;
use sieve::{
    Compiler, Envelope, Event, Input, Mailbox, Recipient, Runtime, Sieve, SpamStatus,
    compiler::grammar::Capability,
};

use super::{ENV_INTERNAL, UserRules, sieve_strings, vacation};

/// Maximum size of a script, in bytes.
pub const MAX_SCRIPT_SIZE: usize = 64 << 10;
/// Maximum size of a script that the web UI generates, including its embedded rules.
const MAX_GENERATED_SIZE: usize = 192 << 10;
/// Maximum number of instructions in one run.
const MAX_INSTRUCTIONS: usize = 20_000;
/// Maximum number of `Received` fields. Cloud services add many, and mail loops are detected by
/// other means.
const MAX_HOPS: usize = 100;
/// Maximum number of addresses to which a user's rules may redirect one message.
const MAX_FORWARDS: usize = 5;
/// Maximum number of interpreter events in one run, so that a script that keeps making requests
/// terminates.
const MAX_EVENTS: usize = 200;
/// Maximum number of scripts that one script may include.
const MAX_INCLUDES: usize = 10;

/// The extensions that scripts may not use. Those that rewrite a message would break its signatures
/// and let users forge our header fields. The others need features that this server does not
/// provide.
const DISABLED_CAPABILITIES: &[Capability] = &[
    Capability::EditHeader,
    Capability::Replace,
    Capability::Enclose,
    Capability::Convert,
    Capability::ExtLists,
    Capability::Enotify,
    Capability::RedirectDeliverBy,
    Capability::MboxMetadata,
    Capability::ServerMetadata,
    Capability::ImapSieve,
    Capability::Expressions,
    Capability::While,
];

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    DISABLED_CAPABILITIES
        .iter()
        .fold(Runtime::new(), |runtime, capability| runtime.without_capability(capability.clone()))
        .with_cpu_limit(MAX_INSTRUCTIONS)
        .with_max_received_headers(MAX_HOPS)
        .with_max_redirects(MAX_FORWARDS)
        .with_max_out_messages(MAX_FORWARDS + 1)
        .with_max_nested_includes(3)
        .with_vacation_use_orig_rcpt(true)
        .with_vacation_subject_prefix("Automatic reply: ")
        .with_vacation_default_subject("Automatic reply")
});

/// Returns the supported extensions in the format of the ManageSieve capability list.
pub fn extensions() -> String {
    let mut names: Vec<String> = Capability::all()
        .iter()
        .filter(|one| !DISABLED_CAPABILITIES.contains(one) && !matches!(one, Capability::Other(_)))
        .map(ToString::to_string)
        .collect();
    names.sort_unstable();
    names.dedup();
    names.join(" ")
}

/// A compiled Sieve script.
#[derive(Clone, Debug)]
pub struct SieveScript(Arc<Sieve>);

impl SieveScript {
    /// Compiles a script. The error gives the position of the problem.
    ///
    /// A script that the web UI generated is generated again from the rules that it records, so
    /// that scripts stored by earlier releases behave like new ones.
    pub fn compile(text: &str) -> Result<Self, String> {
        if text.len() > MAX_GENERATED_SIZE {
            return Err(format!("the script exceeds the limit of {MAX_SCRIPT_SIZE} bytes"));
        }
        let generated = UserRules::from_script(text).and_then(|rules| rules.generate().ok());
        let text = sieve_strings::rewrite(generated.as_deref().unwrap_or(text));
        let compiler = Compiler::new()
            .with_max_script_size(MAX_GENERATED_SIZE * sieve_strings::MAX_GROWTH)
            .with_max_string_size(MAX_SCRIPT_SIZE * sieve_strings::MAX_GROWTH)
            .with_max_includes(MAX_INCLUDES);
        let compiled = compiler.compile(text.as_bytes()).map_err(|error| {
            format!("line {}, character {}: {error}", error.line_num(), error.line_pos())
        })?;
        let script = Self(Arc::new(compiled));
        // Unsupported `require` arguments are reported only at run time, so the script is run once
        // on an empty message.
        let empty = SieveInput {
            message: b"\r\n",
            sender: "",
            recipient: "",
            header_recipient: "",
            owner: "",
            is_junk: false,
            is_internal: false,
        };
        script.run(&empty, &EmptyHost)?;
        Ok(script)
    }
}

impl UserRules {
    /// Generates the Sieve script and checks that it compiles. The error describes what is invalid.
    pub fn to_script(&self) -> Result<String, String> {
        let text = self.generate()?;
        SieveScript::compile(&text).map(|_| text)
    }
}

/// A message and its delivery context, on which a script runs.
#[derive(Clone, Copy, Debug)]
pub struct SieveInput<'a> {
    /// The message as it is stored.
    pub message: &'a [u8],
    /// The envelope sender.
    pub sender: &'a str,
    /// The envelope recipient.
    pub recipient: &'a str,
    /// The owner's address that appears in the message header, or empty if there is none.
    pub header_recipient: &'a str,
    /// The primary address of the script's owner.
    pub owner: &'a str,
    /// The message was classified as spam.
    pub is_junk: bool,
    /// An authenticated user of the owner's organisation submitted the message.
    pub is_internal: bool,
}

/// The target of a `fileinto` action, identified by name or by special use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileIntoTarget {
    /// The full folder name.
    pub name: String,
    /// A special-use attribute such as `\Junk`, which takes precedence over the name.
    pub special_use: Option<String>,
    /// Whether the folder is created if it does not exist.
    pub create: bool,
}

/// Answers the queries that a running script makes.
pub trait SieveHost {
    /// Returns whether a folder with this name or special use exists.
    fn has_folder(&self, name: &str) -> bool;
    /// Returns whether this id was recorded earlier from [`SieveResult::duplicate_ids`].
    fn is_duplicate(&self, id: &str) -> bool;
    /// Returns a script to include: the administrator's if `global` is true, and otherwise the
    /// owner's.
    fn script(&self, name: &str, global: bool) -> Option<SieveScript>;
}

struct EmptyHost;

impl SieveHost for EmptyHost {
    fn has_folder(&self, _: &str) -> bool {
        false
    }

    fn is_duplicate(&self, _: &str) -> bool {
        false
    }

    fn script(&self, _: &str, _: bool) -> Option<SieveScript> {
        Compiler::new().compile(b"").ok().map(|empty| SieveScript(Arc::new(empty)))
    }
}

/// An action that a script requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SieveAction {
    /// Delivers the message to its default folder.
    Keep {
        /// The flags, in IMAP syntax.
        flags: Vec<String>,
    },
    /// Delivers the message to a folder.
    FileInto {
        folder: FileIntoTarget,
        /// The flags, in IMAP syntax.
        flags: Vec<String>,
    },
    /// Forwards the message to another address.
    Redirect(String),
    /// Sends an automatic reply.
    Vacation {
        /// The recipient of the reply.
        to: String,
        /// The complete reply.
        message: Vec<u8>,
    },
    /// Rejects the message with this reason.
    Reject(String),
}

/// The result of running a script. If there is no [`SieveAction`], the message is discarded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SieveResult {
    /// The actions, in execution order.
    pub actions: Vec<SieveAction>,
    /// The ids to record for duplicate tracking, each with its lifetime in seconds.
    pub duplicate_ids: Vec<(String, u64)>,
}

impl SieveResult {
    /// Returns whether the only action is a keep without flags.
    pub fn is_plain_keep(&self) -> bool {
        matches!(self.actions.as_slice(), [SieveAction::Keep { flags }] if flags.is_empty())
    }
}

impl SieveScript {
    /// Runs the script. The error message is intended for the script's owner.
    pub fn run(&self, mail: &SieveInput<'_>, host: &dyn SieveHost) -> Result<SieveResult, String> {
        let Some(parsed) = MessageParser::new().parse(mail.message) else {
            return Ok(SieveResult {
                actions: vec![SieveAction::Keep { flags: Vec::new() }],
                ..SieveResult::default()
            });
        };
        let status = if mail.is_junk { SpamStatus::Spam } else { SpamStatus::Ham };
        let mut context = RUNTIME
            .filter_parsed(parsed)
            .with_envelope(Envelope::From, mail.sender)
            .with_envelope(Envelope::To, mail.recipient)
            .with_envelope(Envelope::Orcpt, mail.header_recipient)
            .with_user_address(mail.owner)
            .with_env_variable(ENV_INTERNAL, if mail.is_internal { "yes" } else { "no" })
            .with_spam_status(status);
        let (mut result, mut reply) = (SieveResult::default(), None);
        let mut input = Input::script(sieve::Script::Personal(String::new()), self.0.clone());
        let mut events = 0;
        while let Some(event) = context.run(input) {
            events += 1;
            if events > MAX_EVENTS {
                return Err("the script exceeded its execution limit".to_owned());
            }
            let event = event.map_err(|error| describe_error(&error))?;
            input = handle_event(event, host, &mut result, &mut reply)?;
        }
        if !vacation::should_reply(mail.message, mail.sender) {
            result.actions.retain(|action| !matches!(action, SieveAction::Vacation { .. }));
        }
        if !result.actions.iter().any(|action| matches!(action, SieveAction::Vacation { .. })) {
            // No automatic reply is sent, so the vacation tracking ids (prefix `_v`) are dropped.
            // The sender's next message can then still receive a reply.
            result.duplicate_ids.retain(|(id, _)| !id.starts_with("_v"));
        }
        Ok(result)
    }
}

/// Records the action that an event requests, or answers its query. Returns the interpreter's next
/// input. `reply` holds a generated message until the event that sends it.
fn handle_event(
    event: Event,
    host: &dyn SieveHost,
    result: &mut SieveResult,
    reply: &mut Option<Vec<u8>>,
) -> Result<Input, String> {
    match event {
        Event::Keep { flags, .. } => result.actions.push(SieveAction::Keep { flags }),
        Event::FileInto { message_id, .. } if message_id > 0 => {}
        Event::FileInto { folder, flags, special_use, create, .. } => {
            let folder = FileIntoTarget { name: folder, special_use, create };
            result.actions.push(SieveAction::FileInto { folder, flags });
        }
        Event::Reject { reason, .. } => result.actions.push(SieveAction::Reject(reason)),
        Event::CreatedMessage { message, .. } => *reply = Some(message),
        Event::SendMessage { recipient: Recipient::Address(to), message_id, .. } => {
            match reply.take().filter(|_| message_id > 0) {
                Some(message) => {
                    let message = vacation::sanitize_reply(&message);
                    result
                        .actions
                        .extend(message.map(|message| SieveAction::Vacation { to, message }));
                }
                None => result.actions.push(SieveAction::Redirect(to)),
            }
        }
        Event::DuplicateId { id, expiry, .. } => {
            let done = host.is_duplicate(&id);
            if !done {
                result.duplicate_ids.push((id, expiry));
            }
            return Ok(done.into());
        }
        Event::MailboxExists { mailboxes, special_use } => {
            let all_exist = mailboxes.iter().all(|mailbox| match mailbox {
                Mailbox::Name(name) => host.has_folder(name),
                Mailbox::Id(_) => false,
            });
            return Ok((all_exist && special_use.iter().all(|one| host.has_folder(one))).into());
        }
        Event::IncludeScript { name, optional } => {
            let (text, global) = match &name {
                sieve::Script::Personal(text) => (text, false),
                sieve::Script::Global(text) => (text, true),
            };
            return match host.script(text, global) {
                Some(script) => Ok(Input::script(name, script.0)),
                None if optional => Ok(false.into()),
                None => Err(format!("the included script {text:?} does not exist")),
            };
        }
        Event::SendMessage { .. } | Event::ListContains { .. } => return Ok(false.into()),
        Event::Discard
        | Event::SetEnvelope { .. }
        | Event::Function { .. }
        | Event::Notify { .. } => {}
    }
    Ok(true.into())
}

fn describe_error(error: &sieve::runtime::RuntimeError) -> String {
    use sieve::runtime::RuntimeError;
    match error {
        RuntimeError::TooManyIncludes => "the script includes too many other scripts".to_owned(),
        RuntimeError::InvalidInstruction(_) => {
            "the script contains an invalid instruction".to_owned()
        }
        RuntimeError::ScriptErrorMessage(text) => text.clone(),
        RuntimeError::CapabilityNotAllowed(one) => format!("the extension {one} is not allowed"),
        RuntimeError::CapabilityNotSupported(one) => {
            format!("the extension {one} is not supported")
        }
        RuntimeError::CPULimitReached => "the script exceeded its instruction limit".to_owned(),
    }
}
