//! Records which member sent a message. The message itself names only the shared mailbox.

use std::time::Duration;

use posthouse_directory::{Account, AccountId, Actor, Directory, Document, DocumentSpace};
use posthouse_documents::{ConditionalWrite, MailboxDocuments};
use posthouse_mime::Header;
use posthouse_store::{CallResult, DocumentKeys, Email, EmailId, MessageStructure, Stores};
use serde::{Deserialize, Serialize};

use super::{
    Conversation, Person, Result, Revision, TeamInbox, first_message_id, hash, key, read_all,
};

/// How long an author is remembered. The activity log is the lasting record.
const RETENTION: Duration = Duration::from_hours(2 * 365 * 24);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageAuthor(pub Person);

impl Document for MessageAuthor {
    const SPACE: DocumentSpace = DocumentSpace::MessageAuthor;
    type Key = Vec<u8>;
}

/// The From address is part of the key, so that a correspondent's message with the same Message-ID
/// is not attributed to the member.
fn key_of(owner: AccountId, structure: &MessageStructure) -> Option<Vec<u8>> {
    let id = first_message_id(structure.envelope.message_id.as_deref()?)?;
    let from = structure.envelope.from.first()?;
    let address = format!("{}@{}", from.mailbox.as_ref()?, from.host.as_ref()?).to_lowercase();
    Some(key(owner, &[&hash(&format!("{address} {id}"))]))
}

/// A message that a member has submitted, with any protocol, from the address of a shared mailbox.
pub struct SentMessage {
    owner: AccountId,
    key: Vec<u8>,
    author: MessageAuthor,
}

impl SentMessage {
    /// Returns `None` if the message has no Message-ID or no From address.
    pub fn new(owner: AccountId, member: &Account, message: &[u8]) -> Option<Self> {
        let key = key_of(owner, &MessageStructure::parse(Header::parse(message).bytes()))?;
        Some(Self { owner, key, author: MessageAuthor(Person::of(member)) })
    }

    /// Stores the author. It replaces that of an earlier, cancelled submission of the same draft.
    pub async fn record(self, directory: &Directory, stores: &Stores) -> CallResult<()> {
        let documents = MailboxDocuments::new(directory, stores, self.owner);
        let space = MessageAuthor::SPACE;
        let earlier = documents.select(space, DocumentKeys::Exact(self.key.clone())).await?;
        let write = ConditionalWrite {
            space,
            key: self.key,
            version: earlier.iter().next().map_or(0, |(_, stored)| stored.version),
            value: serde_json::to_string(&self.author).ok(),
            expires: Some(directory.clock_status().stamp().after(RETENTION)),
        };
        documents.write_if(write).await?;
        documents.change(Actor::Account(self.author.0.id), Revision::advance(documents)).await
    }
}

impl TeamInbox<'_> {
    /// Returns the authors of those messages that members have sent.
    pub async fn authors(&self, conversation: &Conversation) -> Result<Vec<(EmailId, Person)>> {
        let reads = conversation.emails.iter().map(|email| self.author(email)).collect();
        Ok(read_all(reads).await?.into_iter().flatten().collect())
    }

    async fn author(&self, email: &Email) -> Result<Option<(EmailId, Person)>> {
        let key = email.structure.as_ref().and_then(|one| key_of(self.view.owner.id, one));
        let Some(key) = key else { return Ok(None) };
        let author = self.documents().get::<MessageAuthor>(key).await?;
        Ok(author.map(|MessageAuthor(person)| (email.id, person)))
    }
}
