//! An import source for mail on an IMAP server. It uses only EXAMINE and BODY.PEEK, so nothing
//! changes on the server.
//!
//! `codec` parses responses. `login`, `folders` and `messages` build commands and interpret
//! responses without I/O. `connection` owns the socket, and this module sequences the commands.

mod codec;
mod folders;
mod line;
mod messages;
mod sign_on;
#[cfg(test)]
mod tests;
mod token;

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use futures_util::future::BoxFuture;

use self::{
    codec::{Answer, Command, Verdict},
    folders::Tree,
    line::Line,
    messages::{Examined, Listed},
};
use crate::{Entry, Fetched, Folder, Listing, Source, Trouble};
pub use sign_on::{Account, Proof, Security};

/// Maximum number of message bytes that are buffered at once, whatever sizes the server reported.
const MAX_HELD: usize = 2 * codec::MAX_LITERAL;

/// One user's mail on an IMAP server.
pub struct Imap {
    account: Account,
    tree: Tree,
    /// The session is taken out while it is in use. After an error or a cancelled request its
    /// protocol state is unknown, so it is not put back.
    session: Option<Session>,
}

struct Session {
    line: Line,
    /// The key and UIDVALIDITY of the selected folder.
    open: Option<(String, u32)>,
    /// The tag and UIDs of a pipelined FETCH for the next batch.
    ahead: Option<(String, Vec<u32>)>,
    /// Message bodies that have been received but not yet returned.
    bodies: HashMap<u32, Option<Bytes>>,
}

impl Imap {
    /// Creates the source, which connects on first use.
    pub fn new(account: Account) -> Self {
        Self { account, tree: Tree::default(), session: None }
    }

    async fn session(&mut self) -> Result<Session, Trouble> {
        if let Some(session) = self.session.take() {
            return Ok(session);
        }
        let line = Line::open(&self.account).await?;
        Ok(Session { line, open: None, ahead: None, bodies: HashMap::new() })
    }

    fn keep<T>(&mut self, session: Session, result: Result<T, Trouble>) -> Result<T, Trouble> {
        if matches!(result, Ok(_) | Err(Trouble::Folder(_))) {
            self.session = Some(session);
        }
        result
    }
}

impl Session {
    /// Waits for an unneeded prefetch to complete, and discards its data.
    async fn settle(&mut self) -> Result<(), Trouble> {
        if let Some((tag, _)) = self.ahead.take() {
            self.line.until(&tag, |_| Ok(())).await?;
        }
        self.bodies.clear();
        Ok(())
    }

    async fn tree(&mut self) -> Result<Tree, Trouble> {
        self.settle().await?;
        let mut tree = Tree::new(self.line.can("X-GM-EXT-1"));
        let mut take = |answer: Answer| tree.take(&answer);
        if self.line.can("NAMESPACE") {
            self.line.ask(Command::new("NAMESPACE"), &mut take).await?;
        }
        let mut listed = None;
        if self.line.can("SPECIAL-USE") && self.line.can("LIST-EXTENDED") {
            let command = Command::new(r#"LIST "" "*" RETURN (SPECIAL-USE)"#);
            listed = Some(self.line.ask(command, &mut take).await?);
        }
        if listed.is_none_or(|end| end.verdict != Verdict::Ok) {
            let end = self.line.ask(Command::new(r#"LIST "" "*""#), &mut take).await?;
            if end.verdict != Verdict::Ok {
                return Err(Trouble::Passing(format!("the server lists no folders: {}", end.text)));
            }
        }
        self.line.ask(Command::new(r#"LSUB "" "*""#), &mut take).await?;
        Ok(tree)
    }

    async fn examine(&mut self, folder: &Folder) -> Result<Examined, Trouble> {
        self.settle().await?;
        self.open = None;
        let mut examined = Examined::default();
        let command = Command::new("EXAMINE").string(&folders::raw(&folder.key));
        let take = |answer: Answer| {
            examined.take(&answer);
            Ok(())
        };
        let end = self.line.ask(command, take).await?;
        if end.verdict != Verdict::Ok {
            return Err(Trouble::Folder(format!("the server does not open it: {}", end.text)));
        }
        self.open = Some((folder.key.clone(), examined.validity));
        Ok(examined)
    }

    async fn list(&mut self, folder: &Folder, tree: &Tree) -> Result<Listing<Entry>, Trouble> {
        let examined = self.examine(folder).await?;
        if examined.exists == Some(0) {
            return Ok(Vec::new().into());
        }
        let mut listed = Listed::new(examined, tree.labels_elsewhere(folder));
        let end = self.line.ask(listed.command(), |answer| listed.take(&answer)).await?;
        Ok(listed.finish(&end))
    }

    async fn fetch(
        &mut self,
        folder: &Folder,
        entries: &[Entry],
        next: &[Entry],
    ) -> Result<Vec<Fetched>, Trouble> {
        let validity = match &self.open {
            Some((key, validity)) if *key == folder.key => *validity,
            _ => self.examine(folder).await?.validity,
        };
        let Some(uids) = messages::uids(entries, validity) else {
            let why = "the server has numbered its messages anew meanwhile: the next run goes on";
            return Err(Trouble::Folder(why.into()));
        };
        let next = messages::uids(next, validity).unwrap_or_default();
        let end = self.bodies(&uids, &next).await?;
        let mut came: Vec<_> = uids.iter().map(|uid| self.bodies.remove(uid)).collect();
        let mut fetched = Vec::with_capacity(uids.len());
        for (uid, body) in uids.iter().zip(&mut came) {
            // A server may abort the FETCH at the first message that it cannot read, so missing
            // messages are retried individually.
            let alone = match body.is_none() && end.verdict != Verdict::Ok && uids.len() > 1 {
                true => Some(self.bodies(&[*uid], &[]).await?),
                false => None,
            };
            let body = body.take().or_else(|| self.bodies.remove(uid));
            let is_exchange = self.line.greeting.contains("Exchange");
            fetched.push(messages::fetched(body, alone.as_ref().unwrap_or(&end), is_exchange));
        }
        Ok(fetched)
    }

    /// Fetches bodies into `self.bodies`. The FETCH for `next` is pipelined, so that the server is
    /// never idle.
    async fn bodies(&mut self, uids: &[u32], next: &[u32]) -> Result<codec::Status, Trouble> {
        let tag = match self.ahead.take_if(|(_, ordered)| ordered == uids) {
            Some((tag, _)) => tag,
            None => {
                self.settle().await?;
                self.line.send(messages::fetch(uids)).await?
            }
        };
        if !next.is_empty() {
            self.ahead = Some((self.line.send(messages::fetch(next)).await?, next.to_vec()));
        }
        let wanted: HashSet<u32> = uids.iter().chain(next).copied().collect();
        let (bodies, mut held) = (&mut self.bodies, 0);
        let take = |answer: Answer| {
            if let Some((uid, body)) = messages::body(&answer).filter(|it| wanted.contains(&it.0)) {
                held += body.as_ref().map_or(0, Bytes::len);
                bodies.insert(uid, body);
            }
            match held > MAX_HELD {
                true => {
                    Err(Trouble::Passing("messages are far larger than the server said".into()))
                }
                false => Ok(()),
            }
        };
        self.line.until(&tag, take).await
    }
}

impl Source for Imap {
    fn folders(&mut self) -> BoxFuture<'_, Result<Listing<Folder>, Trouble>> {
        Box::pin(async {
            let mut session = self.session().await?;
            let tree = session.tree().await;
            self.tree = self.keep(session, tree)?;
            Ok(self.tree.folders())
        })
    }

    fn list<'a>(
        &'a mut self,
        folder: &'a Folder,
    ) -> BoxFuture<'a, Result<Listing<Entry>, Trouble>> {
        Box::pin(async {
            let mut session = self.session().await?;
            let listing = session.list(folder, &self.tree).await;
            self.keep(session, listing)
        })
    }

    fn fetch<'a>(
        &'a mut self,
        folder: &'a Folder,
        entries: &'a [Entry],
        next: &'a [Entry],
    ) -> BoxFuture<'a, Result<Vec<Fetched>, Trouble>> {
        Box::pin(async {
            let mut session = self.session().await?;
            let fetched = session.fetch(folder, entries, next).await;
            self.keep(session, fetched)
        })
    }

    fn close(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if let Some(mut session) = self.session.take() {
                let _ = session.line.send(Command::new("LOGOUT")).await;
            }
        })
    }
}

/// Passes arbitrary bytes through every response parser, for fuzzing.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    let (mut buffer, mut framer) = (bytes::BytesMut::from(bytes), codec::Framer::default());
    let (mut tree, mut examined) = (Tree::new(true), Examined::default());
    let mut listed = Listed::new(examined, Some(HashSet::new()));
    while let Ok(Some(answer)) = framer.next(&mut buffer) {
        examined.take(&answer);
        let _ = (tree.take(&answer), listed.take(&answer), messages::body(&answer));
        if let Answer::Status(status) = &answer {
            let _ = (status.pause(), status.capabilities());
        }
    }
    for folder in tree.folders().found {
        assert!(!folder.path.is_empty());
    }
}
