//! GETACL, SETACL, DELETEACL, LISTRIGHTS and MYRIGHTS (RFC 4314), and the initial rights of new
//! folders.

use posthouse_directory::{Access, AccountId, Actor, Change, Directory, Share};
use posthouse_store::{Folder, PUBLIC_FOLDERS};

use super::{
    Fail, Out, Port, Reply, Session, Wire,
    mounts::{Open, Spot},
};
use crate::codec::{
    Code,
    acl::{Acl, Rights, letters},
};

impl<P: Port> Session<P> {
    pub(super) fn directory(&self) -> Result<&Directory, Fail> {
        let directory = self.port.directory().filter(|all| all.reaches(Share::LEVEL));
        directory.ok_or(Fail::no(Code::Cannot, "folders are shared once all nodes are updated"))
    }

    /// Applies changes to the directory on behalf of the authenticated user.
    pub(super) async fn change(&self, changes: Vec<Change>) -> Result<(), Fail> {
        if changes.is_empty() {
            return Ok(());
        }
        let actor = Actor::Account(self.person()?);
        let changed = Box::pin(self.directory()?.change(actor, Change::All(changes))).await;
        changed.map_err(|error| Fail::No(Some(Code::Unavailable), error.to_string()))
    }

    pub(super) async fn acl<W: Wire>(
        &mut self,
        sent: &str,
        acl: Acl,
        out: &mut Out<W>,
    ) -> Result<Reply, Fail> {
        let found = self.open(sent).await?;
        let found = if acl == Acl::Mine { found } else { found.need(Access::Own)? };
        let (word, values) = match acl {
            Acl::Mine => ("MYRIGHTS", vec![letters(Some(found.access)).to_owned()]),
            Acl::Get => {
                let entries = self.entries(&found)?.into_iter();
                let pair = |(_, name, access)| [name, letters(Some(access)).to_owned()];
                ("ACL", entries.flat_map(pair).collect())
            }
            Acl::List(who) => {
                let is_owner = self.identified(&found, &who).ok() == Some(found.spot.owner());
                let always = letters(is_owner.then_some(Access::Own));
                let tied = Rights::TIED.split(' ').filter(|_| !is_owner);
                let all = [who.as_str(), always].into_iter().chain(tied);
                ("LISTRIGHTS", all.map(str::to_owned).collect())
            }
            Acl::Set(who, rights) => return self.set_acl(&found, &who, &rights).await,
        };
        out.writer.text("* ").text(word).text(" ");
        out.writer.mailbox(&found.folder.name);
        for value in values {
            out.writer.text(" ");
            out.writer.string(&value);
        }
        out.writer.text("\r\n");
        Ok(Reply::ok())
    }

    /// Returns the ACL of a folder with the identifier of each entry: first the owner, then
    /// everyone with whom the folder is shared.
    fn entries(&self, found: &Open) -> Result<Vec<(AccountId, String, Access)>, Fail> {
        let (directory, owner) = (self.directory()?, found.spot.owner());
        let shares = directory.share(owner, found.folder.id.0).into_iter();
        let own = (!found.spot.is_public()).then_some((owner, Access::Own));
        let all = own.into_iter().chain(shares.map(|share| (share.who, share.access)));
        let named = |(who, access)| Some((who, directory.sharee_name(who)?, access));
        Ok(all.filter_map(named).collect())
    }

    /// Resolves an identifier to an account, first against the folder's ACL and then against the
    /// address book.
    fn identified(&self, found: &Open, who: &str) -> Result<AccountId, Fail> {
        let mut entries = self.entries(found)?.into_iter();
        if let Some((id, ..)) = entries.find(|(_, name, _)| name.eq_ignore_ascii_case(who)) {
            return Ok(id);
        }
        if who.starts_with('-') {
            return Err(Fail::no(Code::Cannot, "there are no negative rights"));
        }
        let directory = self.directory()?;
        let viewer = directory.account(AccountId(self.owner()?.0)).ok_or_else(Fail::unexpected)?;
        let found = directory.sharee(who, directory.sight(viewer.domain));
        found.map_err(|error| Fail::No(Some(Code::Cannot), error.to_string()))
    }

    async fn set_acl(&self, found: &Open, who: &str, rights: &Rights) -> Result<Reply, Fail> {
        let (owner, folder) = (found.spot.owner(), found.folder.id.0);
        let who = self.identified(found, who)?;
        if who == owner {
            return match rights.applied(Some(Access::Own)) {
                Some(Access::Own) => Ok(Reply::ok()),
                _ => Err(Fail::no(Code::Cannot, "the owner keeps all rights")),
            };
        }
        let known = self.directory()?.share(owner, folder);
        let before = known.iter().find(|share| share.who == who).map(|share| share.access);
        let after = rights.applied(before);
        if after.is_none() && rights.grants() {
            let text = "rights come in levels: lr reads, lrswite changes, lrswitekxa manages";
            return Err(Fail::no(Code::Cannot, text));
        }
        if before.is_none() && after.is_some() && known.len() >= Share::MAX {
            return Err(Fail::no(Code::Limit, "it is shared with too many: use a group"));
        }
        if after != before {
            self.change(vec![Share::set(owner, folder, who, after)]).await?;
        }
        Ok(Reply::text(&format!("the rights are \"{}\"", letters(after))))
    }

    /// Returns the folder from which a new folder inherits its rights, if anything in the mailbox
    /// is shared.
    pub(super) async fn inherits_from(&self, spot: &Spot) -> Result<Option<Folder>, Fail> {
        let shares = self.port.directory().map(|all| all.shares_of(spot.owner()));
        match shares.is_some_and(|shares| !shares.is_empty()) {
            true => self.parent(spot).await,
            false => Ok(None),
        }
    }

    /// Grants the initial rights to those folders in `names` that are below the parent, which are
    /// the newly created ones.
    pub(super) async fn inherit(
        &self,
        spot: &Spot,
        names: Vec<&str>,
        parent: Option<&Folder>,
    ) -> Result<Reply, Fail> {
        match self.give_first_rights(spot, names, parent).await {
            Err(Fail::No(_, cause)) => Ok(Reply::text(&format!("done, but not shared: {cause}"))),
            done => done.map(|()| Reply::ok()),
        }
    }

    async fn give_first_rights(
        &self,
        spot: &Spot,
        mut made: Vec<&str>,
        parent: Option<&Folder>,
    ) -> Result<(), Fail> {
        let parent = parent.filter(|parent| !spot.is_public() || parent.name != PUBLIC_FOLDERS);
        let top = match parent {
            Some(parent) => &parent.name,
            None if spot.is_public() => PUBLIC_FOLDERS,
            None => return Ok(()),
        };
        let depth = |name: &str| name.matches('/').count();
        made.retain(|name| depth(name) > depth(top));
        let directory = self.directory()?;
        let owner = directory.account(spot.owner()).ok_or_else(Fail::unexpected)?;
        let mut changes = Vec::new();
        for name in made {
            let Some(folder) = self.folder_named(spot.mailbox, name).await? else { continue };
            changes.extend(directory.first_shares(&owner, parent.map(|one| one.id.0), folder.id.0));
        }
        self.change(changes).await
    }
}
