//! Turns a write call into a Raft command. Messages are hashed and parsed here, so that applying the
//! command is cheap and deterministic.

mod binary;

use bytes::Bytes;
use posthouse_cluster::Group;

use crate::{
    BodyHash, Call, EmailChange, Message, MessageStructure, MoveChunk, MoveStep, ObjectChange,
    RecoverableChange, Refusal, Request,
    command::{Command, NewBody},
    compression::encode_inline,
    read, stored_structure,
};

/// The maximum total size of the bodies that are embedded in one command.
const MAX_INLINE_BYTES: usize = 1 << 20;

/// A command that can be proposed once its large bodies are staged.
pub(crate) struct PreparedCommand {
    /// The encoded command for the Raft log.
    pub command: Bytes,
    /// The bodies for the body log.
    pub staged: Vec<(BodyHash, Bytes)>,
}

/// An error that prevents a call from being proposed.
pub(crate) enum PrepareError {
    /// The request is refused.
    Refused(Refusal),
    /// The command cannot be encoded.
    Encoding(String),
}

impl From<Refusal> for PrepareError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl Message {
    /// Returns the message as [`Request::Append`] stores it, which differs only if it contains NUL
    /// bytes.
    pub fn as_stored(&self) -> Self {
        Self(binary::encode_nul_parts(self.0.clone()))
    }
}

/// Builds the command for a call, in time proportional to the size of its messages.
pub(crate) fn prepare(mut call: Call) -> Result<PreparedCommand, PrepareError> {
    // Events, contacts and archive records are small and are read by the thousand.
    let is_mail =
        !matches!(call.request.inner(), Request::ChangeObjects { .. } | Request::ChangeArchive(_));
    let mut messages = take_messages(call.request.inner_mut());
    if matches!(
        call.request.inner(),
        Request::Append { .. }
            | Request::ReplaceDraft { .. }
            | Request::ChangeEmails { change: EmailChange::Create { .. }, .. }
    ) {
        messages =
            messages.into_iter().map(|new| Message(binary::encode_nul_parts(new.0))).collect();
    }
    check_limits(&messages)?;
    if let Request::ChangeEmails { change: EmailChange::Create { summary, .. }, .. } =
        &mut call.request
        && let Some(message) = messages.first()
    {
        *summary = read::emails::summary::summarise(&message.0);
    }
    let mut inline_budget = MAX_INLINE_BYTES;
    let mut staged = Vec::new();
    let mut bodies = Vec::with_capacity(messages.len());
    for Message(bytes) in messages {
        let mut body = describe(&bytes)?;
        if bytes.len() <= Message::MAX_INLINE_SIZE && bytes.len() <= inline_budget {
            inline_budget -= bytes.len();
            body.inline = Some(if is_mail { encode_inline(bytes) } else { bytes });
        } else {
            staged.push((body.hash, bytes));
        }
        bodies.push(body);
    }
    let encoded = Command { call, bodies }.encode();
    let command = encoded.map_err(|error| PrepareError::Encoding(error.to_string()))?;
    if command.len() > Group::MAX_COMMAND {
        return Err(Refusal::Limit(format!("{} bytes in a request", Group::MAX_COMMAND)).into());
    }
    Ok(PreparedCommand { command, staged })
}

/// Takes the messages out of a request, in the order in which the state machine expects them.
fn take_messages(request: &mut Request) -> Vec<Message> {
    let take = |message: &mut Message| Message(std::mem::take(&mut message.0));
    match request {
        Request::Append { messages, .. } => {
            messages.iter_mut().map(|new| take(&mut new.message)).collect()
        }
        Request::ReplaceDraft { draft, .. } => vec![take(&mut draft.message)],
        Request::Deliver { message, .. }
        | Request::DeliverOnce { message, .. }
        | Request::SpoolBatches { message, .. }
        | Request::ChangeSubmission(crate::SubmissionChange::Add { message, .. })
        | Request::ChangeQuarantine(crate::QuarantineChange::Hold { message, .. })
        | Request::ChangeRecoverable {
            change: RecoverableChange::Preserve { message, .. }, ..
        }
        | Request::DeliverRepeatable { message, .. }
        | Request::DeliverTo { message, .. } => vec![take(message)],
        Request::ChangeArchive(crate::ArchiveChange::Import { bodies, .. }) => {
            std::mem::take(bodies)
        }
        Request::SpoolUpdate { dsn: Some(report), .. } => vec![take(&mut report.message)],
        Request::ChangeObjects { change, .. } => {
            let (object, mail) = match change {
                ObjectChange::Put { object, mail, .. }
                | ObjectChange::PutVersion { object, mail, .. } => (Some(take(object)), mail),
                ObjectChange::Remove { mail, .. } => (None, mail),
                _ => return Vec::new(),
            };
            let mail = mail.iter_mut().map(|outgoing| take(&mut outgoing.message));
            object.into_iter().chain(mail).collect()
        }
        Request::ChangeEmails { change: EmailChange::Create { new, .. }, .. } => {
            vec![take(&mut new.message)]
        }
        Request::ChangeEmails { change: EmailChange::Upload(bytes), .. } => vec![take(bytes)],
        Request::Moving(MoveStep::Import { chunks, .. }) => {
            let messages = |part: &mut MoveChunk| match part {
                MoveChunk::Items { messages, .. } => std::mem::take(messages),
                MoveChunk::Upload { message, .. } => vec![take(message)],
                _ => Vec::new(),
            };
            chunks.iter_mut().flat_map(messages).collect()
        }
        _ => Vec::new(),
    }
}

fn check_limits(messages: &[Message]) -> Result<(), Refusal> {
    if messages.len() > Request::MAX_MESSAGES {
        return Err(Refusal::Limit(format!("{} messages at once", Request::MAX_MESSAGES)));
    }
    if messages.iter().any(|message| message.0.len() > Message::MAX_SIZE) {
        return Err(Refusal::Limit(format!("{} bytes in a message", Message::MAX_SIZE)));
    }
    Ok(())
}

fn describe(bytes: &[u8]) -> Result<NewBody, PrepareError> {
    let structure = MessageStructure::parse(bytes);
    let encoded = stored_structure::encode(bytes, &structure)
        .map_err(|error| PrepareError::Encoding(error.to_string()))?;
    Ok(NewBody {
        hash: BodyHash(*blake3::hash(bytes).as_bytes()),
        size: u32::try_from(bytes.len()).unwrap_or(u32::MAX),
        sent: structure.envelope.sent,
        structure: encoded.into(),
        inline: None,
    })
}
