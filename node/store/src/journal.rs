//! Who did what in a shared mailbox. Each deed is a short message in a folder of that mailbox: every mail program shows and searches it,
//! and it goes wherever the mailbox goes.

use std::fmt::Write as _;

use posthouse_cluster::Timestamp;
use posthouse_mime::{MailAddress, date_time, encode_words, write_addresses};

use crate::{
    Flags, FolderUse, MailboxId, Message, NewItem, Refusal, Request, Response, StoreError, Stores,
    UidSet,
};

/// Deeds that are kept.
const KEPT: u32 = 5_000;
/// The oldest go after so many new ones.
const TRIM_EVERY: u32 = 100;
/// Characters of one text that are kept.
const MAX_TEXT: usize = 200;

/// Something that a member has done.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Deed {
    /// Who.
    pub name: String,
    /// Whose address that is.
    pub address: String,
    /// `Answered`, `Moved to Trash`.
    pub what: String,
    /// Subjects of the messages, [`Deed::NAMED`] at most.
    pub subjects: Vec<String>,
    /// How many messages there were.
    pub count: u64,
}

/// One line of bounded length.
fn plain(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(MAX_TEXT).collect()
}

impl Deed {
    /// The folder. Members only read it.
    pub const FOLDER: &str = "Who did what";
    /// Most messages that one deed names.
    pub const NAMED: usize = 20;

    fn message(&self, at: Timestamp) -> Vec<u8> {
        let mut subject = plain(&self.what);
        let mut text = format!("{}: {subject}\r\n", plain(&self.name));
        if let Some(first) = self.subjects.first() {
            let _ = write!(subject, ": {}", plain(first));
        }
        if self.count > 1 {
            let _ = write!(subject, " (and {} more)", self.count - 1);
        }
        for one in &self.subjects {
            let _ = write!(text, "- {}\r\n", plain(one));
        }
        let (local, host) = self.address.rsplit_once('@').unwrap_or(("unknown", "invalid"));
        let from = MailAddress {
            name: Some(plain(&self.name)),
            mailbox: Some(plain(local)),
            host: Some(plain(host)),
        };
        let message = format!(
            "From: {}\r\nSubject: {}\r\nDate: {}\r\nAuto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\n\
             Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n\r\n{text}",
            write_addresses(&[from]),
            encode_words(&subject),
            date_time(at.seconds()),
        );
        message.into_bytes()
    }
}

impl Stores {
    /// Writes a deed down. It is done whatever becomes of that, so a failure is only logged.
    pub async fn note_deed(&self, mailbox: MailboxId, deed: &Deed, at: Timestamp) {
        let cause = match self.append_deed(mailbox, deed, at).await {
            Ok(Response::Refused(refusal)) => refusal.to_string(),
            Ok(_) => return,
            Err(error) => error.to_string(),
        };
        tracing::warn!(target: "warning", mailbox = %mailbox.0, cause, "who did what in a shared mailbox is not written down");
    }

    async fn append_deed(
        &self,
        mailbox: MailboxId,
        deed: &Deed,
        at: Timestamp,
    ) -> Result<Response, StoreError> {
        let flags = Flags { system: Flags::SEEN, keywords: Vec::new() };
        let item = NewItem { message: Message(deed.message(at).into()), flags, received: at };
        let name = || Deed::FOLDER.to_owned();
        let append = Request::Append { mailbox, folder: name(), messages: vec![item] };
        let mut answer = self.request(append.clone()).await?;
        if answer == Response::Refused(Refusal::NoSuchFolder) {
            let purpose = FolderUse::None;
            self.request(Request::CreateFolder { mailbox, name: name(), purpose }).await?;
            self.request(Request::Subscribe { mailbox, name: name(), subscribed: true }).await?;
            answer = self.request(append).await?;
        }
        if let Response::Appended { folder, uids, .. } = &answer
            && let Some(uid) = uids.first().filter(|uid| **uid > KEPT && **uid % TRIM_EVERY == 0)
        {
            let (folder, uids) = (*folder, UidSet(vec![(1, uid - KEPT)]));
            return self.untraced().request(Request::Remove { mailbox, folder, uids }).await;
        }
        Ok(answer)
    }
}

#[cfg(test)]
mod tests {
    use posthouse_mime::{Header, decode_words};

    use super::*;

    #[test]
    fn what_strangers_wrote_stays_text() {
        let deed = Deed {
            name: "Jörg\r\nBcc: x".into(),
            address: "joerg@example.test".into(),
            what: "Answered".into(),
            subjects: vec!["Grüße\r\nFrom: boss".into(), "x".repeat(5_000)],
            count: 2,
        };
        let message = deed.message(Timestamp(0));
        let header = Header::of(&message);
        assert_eq!((header.all("From").count(), header.all("Bcc").count()), (1, 0));
        let subject = header.all("Subject").map(|field| header.text(&field)).next().unwrap();
        assert_eq!(decode_words(&subject).trim(), "Answered: Grüße  From: boss (and 1 more)");
        assert!(message.split(|byte| *byte == b'\n').all(|line| line.len() < 998));
    }
}
