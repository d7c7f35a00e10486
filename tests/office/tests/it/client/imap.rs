//! An IMAP client with one lasting connection.

use super::{
    Client, Result, Wire,
    content::{SEARCH_WORD, SUBFOLDER},
    lines::Lines,
    require,
};
use crate::{
    facts::{Fact, Item},
    script::{Access, Action, Folder, Kind, Place},
    server::Port,
};

/// The tag of all commands, with which no line of a message begins.
const TAG: &str = "q7z ";

pub(super) struct Imap {
    wire: Wire,
    lines: Lines,
}

impl Imap {
    pub(super) fn connect(wire: Wire) -> Result<Self> {
        let status = |line: &str| Some(line.strip_prefix(TAG)?.starts_with("OK"));
        let mut lines = Lines::open(&wire, Port::Imaps, status);
        lines.command(&format!("{TAG}LOGIN {} \"{}\"", wire.login(), wire.password()))?;
        Ok(Self { wire, lines })
    }

    fn command(&mut self, line: &str) -> Result<String> {
        self.lines.command(&format!("{TAG}{line}"))
    }

    /// The name is known even if the folder is not listed.
    fn path(&self, at: Place) -> String {
        if at.folder == Folder::Cases {
            let is_archived = self.wire.folder(at).is_ok_and(|path| path.contains("Archive/"));
            let parent = if is_archived { Folder::Archive } else { Folder::Inbox };
            return self.subfolder(at.mailbox.at(parent));
        }
        let name = format!("{:?}", at.folder).replace("Inbox", "INBOX");
        if at.mailbox == self.wire.user {
            name
        } else {
            format!("Shared/{}/{name}", self.wire.name(at.mailbox))
        }
    }

    fn subfolder(&self, parent: Place) -> String {
        format!("{}/{SUBFOLDER}", self.path(parent))
    }

    /// Leaves the folder afterwards, because losing access to it would end the session.
    fn in_folder(&mut self, at: Place, commands: &[String]) -> Result<String> {
        let selected = self.command(&format!("SELECT {}", self.path(at)))?;
        let result: Result<String> = commands.iter().map(|line| self.command(line)).collect();
        self.command("UNSELECT")?;
        Ok(selected + &result?)
    }

    fn delete(&mut self, at: Place, id: u32) -> Result<String> {
        let uid = self.wire.item(at, id)?;
        self.in_folder(
            at,
            &[format!("UID STORE {uid} +FLAGS (\\Deleted)"), format!("UID EXPUNGE {uid}")],
        )
    }

    fn append(&mut self, at: Place, action: &Action) -> Result<String> {
        let message = self.wire.message(action);
        self.command(&format!(
            "APPEND {} (\\Draft) {{{}+}}\r\n{message}",
            self.path(at),
            message.len()
        ))
    }

    fn listed(&mut self, line: &str) -> Option<Place> {
        let path = line.split_once(" \"/\" ")?.1.trim_matches('"');
        let owner = match path.split('/').collect::<Vec<_>>()[..] {
            _ if line.contains("\\Noselect") => return None,
            ["Shared", owner, ..] => self.wire.role(owner)?,
            _ => self.wire.user,
        };
        self.wire.saw_folder(owner, path, path)
    }

    fn messages(&mut self, at: Place) -> Result<Vec<Fact>> {
        let mut commands = vec!["UID FETCH 1:* (FLAGS ENVELOPE)".to_owned()];
        commands.extend((at.folder == Folder::Inbox).then(|| format!("SEARCH BODY {SEARCH_WORD}")));
        let response = self.in_folder(at, &commands)?;
        let mut facts = vec![Fact(at, Item::Folder)];
        let mut unfetched = Vec::new();
        for line in response.lines() {
            if let Some(hits) = line.strip_prefix("* SEARCH") {
                facts.push(Fact(at, Item::SearchHits(hits.split_whitespace().count())));
            } else if line.contains(" FETCH (") {
                let uid = line.split_once("UID ").unwrap().1.split([' ', ')']).next().unwrap();
                facts.extend(self.wire.saw_message(at, uid, line, line.contains("\\Answered")));
                unfetched.extend(self.wire.is_unfetched(at, uid).then_some(uid));
            }
        }
        if !unfetched.is_empty() {
            self.in_folder(at, &[format!("UID FETCH {} (BODY.PEEK[])", unfetched.join(","))])?;
        }
        let count = format!("* {} EXISTS", response.matches(" FETCH (").count());
        require(response.contains(&count), &response).map(|()| facts)
    }
}

impl Client for Imap {
    fn perform(&mut self, action: &Action) -> Result {
        let user = self.wire.user;
        let subfolder = self.path(user.at(Folder::Cases));
        match *action {
            Action::File { id, at, to } => self.in_folder(
                at,
                &[format!("UID MOVE {} {}", self.wire.item(at, id)?, self.path(to))],
            ),
            Action::Delete { id, at } => self.delete(at, id),
            Action::Draft { at, .. } => self.append(at, action),
            Action::Revise { id, at, .. } => {
                self.append(at, action).and_then(|_| self.delete(at, id))
            }
            Action::AddFolder { under } => {
                self.command(&format!("CREATE {}", self.subfolder(user.at(under))))
            }
            Action::MoveFolder { under } => {
                self.command(&format!("RENAME {subfolder} {}", self.subfolder(user.at(under))))
            }
            Action::RemoveFolder {} => self.command(&format!("DELETE {subfolder}")),
            Action::Share { at, with, access } => {
                let target = format!("{} {}", self.path(at), self.wire.address(with));
                self.command(&match access {
                    Access::None => format!("DELETEACL {target}"),
                    Access::Read => format!("SETACL {target} lr"),
                    Access::Write => format!("SETACL {target} lrswite"),
                })
            }
            _ => unreachable!(),
        }
        .map(drop)
    }

    fn read(&mut self, _: Kind, places: &[Place]) -> Result<Vec<Fact>> {
        let mut facts = Vec::new();
        for line in self.command("LIST \"\" *")?.lines() {
            if let Some(at) = self.listed(line).filter(|at| places.contains(at)) {
                facts.extend(self.messages(at)?);
            }
        }
        Ok(facts)
    }
}
