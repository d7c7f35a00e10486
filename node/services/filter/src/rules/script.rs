//! Sieve (RFC 5228): compiled and run without IO. The only file that knows the crate that does it.

use std::sync::{Arc, LazyLock};

use mail_parser::MessageParser;
use sieve::{
    Compiler, Envelope, Event, Input, Mailbox, Recipient, Runtime, Sieve, SpamStatus,
    compiler::grammar::Capability,
};

use super::{UserRules, answer, strings};

/// Longest script in bytes.
pub const MAX_SCRIPT: usize = 64 << 10;
/// Longest one that the pages write, with their rules in it.
const MAX_WRITTEN: usize = 192 << 10;
/// Instructions of one run.
const MAX_STEPS: usize = 20_000;
/// Cloud services write many; circles are found by other means.
const MAX_HOPS: usize = 100;
/// Addresses that one message is forwarded to by a user's rules.
const MAX_FORWARDS: usize = 5;
/// Events of one run, so that a script which asks for ever ends.
const MAX_EVENTS: usize = 200;
/// Scripts of others that one includes.
const MAX_INCLUDES: usize = 10;
/// The environment item (RFC 5183) that is "yes" or "no" according to [`Mail::is_internal`].
pub(super) const INTERNAL: &str = "vnd.posthouse.internal";

/// Rewriting a message would break its signatures, and let people forge fields of ours; the others ask for what is not there.
const REFUSED: &[Capability] = &[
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
    REFUSED
        .iter()
        .fold(Runtime::new(), |runtime, capability| runtime.without_capability(capability.clone()))
        .with_cpu_limit(MAX_STEPS)
        .with_max_received_headers(MAX_HOPS)
        .with_max_redirects(MAX_FORWARDS)
        .with_max_out_messages(MAX_FORWARDS + 1)
        .with_max_nested_includes(3)
        .with_vacation_use_orig_rcpt(true)
        .with_vacation_subject_prefix("Automatic reply: ")
        .with_vacation_default_subject("Automatic reply")
});

/// What scripts may use, as ManageSieve lists it.
pub fn extensions() -> String {
    let mut names: Vec<String> = Capability::all()
        .iter()
        .filter(|one| !REFUSED.contains(one) && !matches!(one, Capability::Other(_)))
        .map(ToString::to_string)
        .collect();
    names.sort_unstable();
    names.dedup();
    names.join(" ")
}

/// A script that can be run.
#[derive(Clone, Debug)]
pub struct Script(Arc<Sieve>);

impl Script {
    /// Reads a script. The error says where it is wrong.
    ///
    /// A script that the forms generated is generated again from the rules that it records, so that
    /// scripts stored by earlier releases behave like new ones.
    pub fn compile(text: &str) -> Result<Self, String> {
        if text.len() > MAX_WRITTEN {
            return Err(format!("a script has at most {MAX_SCRIPT} bytes"));
        }
        let generated = UserRules::read(text).and_then(|rules| rules.generate().ok());
        let text = strings::rewrite(generated.as_deref().unwrap_or(text));
        let compiler = Compiler::new()
            .with_max_script_size(MAX_WRITTEN * strings::MAX_GROWTH)
            .with_max_string_size(MAX_SCRIPT * strings::MAX_GROWTH)
            .with_max_includes(MAX_INCLUDES);
        let compiled = compiler.compile(text.as_bytes()).map_err(|error| {
            format!("line {}, character {}: {error}", error.line_num(), error.line_pos())
        })?;
        let script = Self(Arc::new(compiled));
        // what it requires shows when it runs
        let nothing = Mail {
            message: b"\r\n",
            sender: "",
            recipient: "",
            named: "",
            owner: "",
            is_junk: false,
            is_internal: false,
        };
        script.run(&nothing, &Nothing)?;
        Ok(script)
    }
}

/// A message for somebody's rules.
#[derive(Clone, Copy, Debug)]
pub struct Mail<'a> {
    /// As it is stored.
    pub message: &'a [u8],
    /// Envelope sender.
    pub sender: &'a str,
    /// The address that it came for.
    pub recipient: &'a str,
    /// The address of the owner that the message itself names; empty: none.
    pub named: &'a str,
    /// Main address of the owner.
    pub owner: &'a str,
    /// It was found to be spam.
    pub is_junk: bool,
    /// An authenticated colleague of the owner submitted it.
    pub is_internal: bool,
}

/// A folder, by name or by use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FolderNamed {
    /// Full name.
    pub name: String,
    /// Use such as `\Junk`, which counts more than the name.
    pub purpose: Option<String>,
    /// It is made if it is not there.
    pub create: bool,
}

/// What a script wants to know.
pub trait Answers {
    /// Whether there is a folder of this name or use.
    fn has_folder(&self, name: &str) -> bool;
    /// Whether something was done before, as [`Ruled::once`] noted it.
    fn has_done(&self, id: &str) -> bool;
    /// Another script: of the owner, or (`global`) of the administrator.
    fn script(&self, name: &str, global: bool) -> Option<Script>;
}

struct Nothing;

impl Answers for Nothing {
    fn has_folder(&self, _: &str) -> bool {
        false
    }

    fn has_done(&self, _: &str) -> bool {
        false
    }

    fn script(&self, _: &str, _: bool) -> Option<Script> {
        Compiler::new().compile(b"").ok().map(|empty| Script(Arc::new(empty)))
    }
}

/// Something that is done with a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Act {
    /// It goes where it would have gone anyway.
    Keep {
        /// Flags as IMAP writes them.
        flags: Vec<String>,
    },
    /// Into a folder.
    File {
        /// Which.
        folder: FolderNamed,
        /// Flags as IMAP writes them.
        flags: Vec<String>,
    },
    /// To another address.
    Forward(String),
    /// An automatic reply.
    Answer {
        /// To whom.
        to: String,
        /// The whole message.
        message: Vec<u8>,
    },
    /// The script refuses it, with these words.
    Reject(String),
}

/// What came of a script. Without any [`Act`] the message is thrown away.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ruled {
    /// In their order.
    pub acts: Vec<Act>,
    /// What is to be remembered as done, and for how many seconds.
    pub once: Vec<(String, u64)>,
}

impl Ruled {
    /// The script had nothing to say.
    pub fn is_silent(&self) -> bool {
        matches!(self.acts.as_slice(), [Act::Keep { flags }] if flags.is_empty())
    }
}

impl Script {
    /// Runs it. The error is for its owner.
    pub fn run(&self, mail: &Mail<'_>, answers: &dyn Answers) -> Result<Ruled, String> {
        let Some(parsed) = MessageParser::new().parse(mail.message) else {
            return Ok(Ruled { acts: vec![Act::Keep { flags: Vec::new() }], ..Ruled::default() });
        };
        let status = if mail.is_junk { SpamStatus::Spam } else { SpamStatus::Ham };
        let mut context = RUNTIME
            .filter_parsed(parsed)
            .with_envelope(Envelope::From, mail.sender)
            .with_envelope(Envelope::To, mail.recipient)
            .with_envelope(Envelope::Orcpt, mail.named)
            .with_user_address(mail.owner)
            .with_env_variable(INTERNAL, if mail.is_internal { "yes" } else { "no" })
            .with_spam_status(status);
        let (mut ruled, mut answer) = (Ruled::default(), None);
        let mut input = Input::script(sieve::Script::Personal(String::new()), self.0.clone());
        let mut events = 0;
        while let Some(event) = context.run(input) {
            input = true.into();
            events += 1;
            if events > MAX_EVENTS {
                return Err("the script does not come to an end".to_owned());
            }
            match event.map_err(|error| explain(&error))? {
                Event::Keep { flags, .. } => ruled.acts.push(Act::Keep { flags }),
                Event::FileInto { message_id, .. } if message_id > 0 => {}
                Event::FileInto { folder, flags, special_use, create, .. } => {
                    let folder = FolderNamed { name: folder, purpose: special_use, create };
                    ruled.acts.push(Act::File { folder, flags });
                }
                Event::Reject { reason, .. } => ruled.acts.push(Act::Reject(reason)),
                Event::CreatedMessage { message, .. } => answer = Some(message),
                Event::SendMessage { recipient: Recipient::Address(to), message_id, .. } => {
                    match answer.take().filter(|_| message_id > 0) {
                        Some(message) => {
                            let message = answer::tidy(&message);
                            ruled.acts.extend(message.map(|message| Act::Answer { to, message }));
                        }
                        None => ruled.acts.push(Act::Forward(to)),
                    }
                }
                Event::DuplicateId { id, expiry, .. } => {
                    let done = answers.has_done(&id);
                    if !done {
                        ruled.once.push((id, expiry));
                    }
                    input = done.into();
                }
                Event::MailboxExists { mailboxes, special_use } => {
                    let named = mailboxes.iter().all(|mailbox| match mailbox {
                        Mailbox::Name(name) => answers.has_folder(name),
                        Mailbox::Id(_) => false,
                    });
                    input = (named && special_use.iter().all(|one| answers.has_folder(one))).into();
                }
                Event::IncludeScript { name, optional } => {
                    let (text, global) = match &name {
                        sieve::Script::Personal(text) => (text, false),
                        sieve::Script::Global(text) => (text, true),
                    };
                    input = match answers.script(text, global) {
                        Some(script) => Input::script(name, script.0),
                        None if optional => false.into(),
                        None => return Err(format!("there is no script {text:?} to include")),
                    };
                }
                Event::SendMessage { .. } | Event::ListContains { .. } => input = false.into(),
                Event::Discard
                | Event::SetEnvelope { .. }
                | Event::Function { .. }
                | Event::Notify { .. } => {}
            }
        }
        if !answer::is_due(mail.message, mail.sender) {
            ruled.acts.retain(|act| !matches!(act, Act::Answer { .. }));
        }
        if !ruled.acts.iter().any(|act| matches!(act, Act::Answer { .. })) {
            // nobody was answered, so the next one may be
            ruled.once.retain(|(id, _)| !id.starts_with("_v"));
        }
        Ok(ruled)
    }
}

fn explain(error: &sieve::runtime::RuntimeError) -> String {
    use sieve::runtime::RuntimeError;
    match error {
        RuntimeError::TooManyIncludes => "it includes too many other scripts".to_owned(),
        RuntimeError::InvalidInstruction(_) => "it has an instruction that is not known".to_owned(),
        RuntimeError::ScriptErrorMessage(text) => text.clone(),
        RuntimeError::CapabilityNotAllowed(one) => format!("{one} is not allowed here"),
        RuntimeError::CapabilityNotSupported(one) => format!("{one} is not known here"),
        RuntimeError::CPULimitReached => "it takes too many steps".to_owned(),
    }
}

/// A text as Sieve writes it.
pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Several texts as Sieve writes them.
pub(super) fn quoted_list<'a>(texts: impl Iterator<Item = &'a str>) -> String {
    let all: Vec<String> = texts.map(quoted).collect();
    match all.as_slice() {
        [one] => one.clone(),
        all => format!("[{}]", all.join(", ")),
    }
}
