//! GETACL, SETACL, DELETEACL, LISTRIGHTS and MYRIGHTS (RFC 4314).

use posthouse_directory::{AccountId, Directory, ShareAccess};

use super::{
    CommandError, ImapSession, OkResponse, ResponseOutput, ResponseStream, SessionBackend,
    namespaces::OpenFolder,
};
use crate::codec::{
    ResponseCode,
    acl::{AclCommand, AclRights, letters},
};

impl<P: SessionBackend> ImapSession<P> {
    pub(super) fn directory(&self) -> Result<&Directory, CommandError> {
        let missing = CommandError::no(ResponseCode::Cannot, "folder sharing is not available");
        self.backend.directory().ok_or(missing)
    }

    pub(super) async fn acl<W: ResponseStream>(
        &mut self,
        raw_name: &str,
        acl: AclCommand,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        let opened = self.open(raw_name).await?;
        let opened =
            if acl == AclCommand::MyRights { opened } else { opened.require(ShareAccess::Own)? };
        let (response_name, values) = match acl {
            AclCommand::MyRights => ("MYRIGHTS", vec![letters(Some(opened.access)).to_owned()]),
            AclCommand::GetAcl => {
                let entries = self.acl_entries(&opened)?.into_iter();
                let pair = |(_, name, access)| [name, letters(Some(access)).to_owned()];
                ("ACL", entries.flat_map(pair).collect())
            }
            AclCommand::ListRights(identifier) => {
                let is_owner = self.resolve_identifier(&opened, &identifier).ok()
                    == Some(opened.location.owner());
                let always = letters(is_owner.then_some(ShareAccess::Own));
                let tied = AclRights::TIED_GROUPS.split(' ').filter(|_| !is_owner);
                let all = [identifier.as_str(), always].into_iter().chain(tied);
                ("LISTRIGHTS", all.map(str::to_owned).collect())
            }
            AclCommand::SetAcl(identifier, rights) => {
                return self.set_acl(&opened, &identifier, &rights).await;
            }
        };
        out.writer.text("* ").text(response_name).text(" ");
        out.writer.mailbox(&opened.client_name());
        for value in values {
            out.writer.text(" ");
            out.writer.string(&value);
        }
        out.writer.text("\r\n");
        Ok(OkResponse::ok())
    }

    /// Returns the ACL of a folder with the identifier of each entry: first the owner, then
    /// everyone with whom the folder is shared.
    fn acl_entries(
        &self,
        opened: &OpenFolder,
    ) -> Result<Vec<(AccountId, String, ShareAccess)>, CommandError> {
        let (directory, owner) = (self.directory()?, opened.location.owner());
        let shares = directory.folder_shares(owner, opened.folder.id.0).into_iter();
        let own = (!opened.location.is_public()).then_some((owner, ShareAccess::Own));
        let all = own.into_iter().chain(shares.map(|share| (share.grantee, share.access)));
        let named =
            |(identifier, access)| Some((identifier, directory.sharee_name(identifier)?, access));
        Ok(all.filter_map(named).collect())
    }

    /// Resolves an identifier to an account, first against the folder's ACL and then against the
    /// address book.
    fn resolve_identifier(
        &self,
        opened: &OpenFolder,
        identifier: &str,
    ) -> Result<AccountId, CommandError> {
        let mut entries = self.acl_entries(opened)?.into_iter();
        if let Some((id, ..)) = entries.find(|(_, name, _)| name.eq_ignore_ascii_case(identifier)) {
            return Ok(id);
        }
        if identifier.starts_with('-') {
            return Err(CommandError::no(
                ResponseCode::Cannot,
                "negative rights are not supported",
            ));
        }
        let directory = self.directory()?;
        let viewer = directory
            .account(AccountId(self.own_mailbox()?.0))
            .ok_or_else(CommandError::unexpected_response)?;
        let opened = directory.resolve_sharee(identifier, directory.sharee_scope(viewer.domain));
        opened.map_err(|error| CommandError::No(Some(ResponseCode::Cannot), error.to_string()))
    }

    async fn set_acl(
        &self,
        opened: &OpenFolder,
        identifier: &str,
        rights: &AclRights,
    ) -> Result<OkResponse, CommandError> {
        let (owner, folder) = (opened.location.owner(), opened.folder.id.0);
        let identifier = self.resolve_identifier(opened, identifier)?;
        if identifier == owner {
            return match rights.apply_to(Some(ShareAccess::Own)) {
                Some(ShareAccess::Own) => Ok(OkResponse::ok()),
                _ => Err(CommandError::no(
                    ResponseCode::Cannot,
                    "the owner's rights cannot be changed",
                )),
            };
        }
        let shares = self.directory()?.folder_shares(owner, folder);
        let before =
            shares.iter().find(|share| share.grantee == identifier).map(|share| share.access);
        let after = rights.apply_to(before);
        if after.is_none() && rights.grants_any() {
            let text =
                "rights are granted in levels: lr (read), lrswite (edit), lrswitekxa (manage)";
            return Err(CommandError::no(ResponseCode::Cannot, text));
        }
        // Granting the inherited rights makes them the folder's own.
        let inheriting = self.directory()?.inheriting_grantees(owner, folder);
        if after != before || (rights.grants_any() && inheriting.contains(&identifier)) {
            let writer = self.backend.writer(opened.location.view()?);
            writer.change_shares(&opened.folder, &[(identifier, after)]).await?;
        }
        Ok(OkResponse::text(&format!("the rights are \"{}\"", letters(after))))
    }
}
