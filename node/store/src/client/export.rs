//! Calls that read and write mailboxes in their stored form, for backups.

use super::{CallResult, StoreClient, call};
use crate::{
    AuditLogRow, BodyHash, ExportRequest, ExportResponse, FolderId, FolderState, MailboxId,
    MailboxState, ModSeq, MoveStep, MovedEmail, MovedItem, ObjectRow, Property, Request, Response,
    SyncPosition,
};

impl StoreClient<'_> {
    /// Sends [`ExportRequest::Mailboxes`].
    pub async fn mailboxes(self, after: MailboxId) -> CallResult<Vec<MailboxId>> {
        let query = ExportRequest::Mailboxes { after };
        let request = Request::Export(query);
        call!(self, request, Response::Exported(ExportResponse::Mailboxes(ids)) => ids)
    }

    /// Sends [`ExportRequest::MissingBodies`].
    pub async fn missing_bodies(self, bodies: Vec<BodyHash>) -> CallResult<Vec<BodyHash>> {
        let query = ExportRequest::MissingBodies { bodies };
        let request = Request::Export(query);
        call!(self, request, Response::Exported(ExportResponse::MissingBodies(missing)) => missing)
    }

    /// Sends [`ExportRequest::Mailbox`].
    pub async fn export_mailbox(
        self,
        mailbox: MailboxId,
    ) -> CallResult<(MailboxState, Vec<FolderState>)> {
        let query = ExportRequest::Mailbox { mailbox };
        let request = Request::Export(query);
        call!(self, request, Response::Exported(ExportResponse::Mailbox { state, folders }) => {
            (state, folders)
        })
    }

    /// Sends [`ExportRequest::Items`].
    pub async fn export_items(
        self,
        mailbox: MailboxId,
        folder: FolderId,
        after: SyncPosition,
    ) -> CallResult<Vec<MovedItem>> {
        let query = ExportRequest::Items { mailbox, folder, after };
        let request = Request::Export(query);
        call!(self, request, Response::Exported(ExportResponse::Items(items)) => items)
    }

    /// Sends [`ExportRequest::Objects`].
    pub async fn export_objects(
        self,
        mailbox: MailboxId,
        folder: FolderId,
        after: (ModSeq, u64),
    ) -> CallResult<Vec<ObjectRow>> {
        let query = ExportRequest::Objects { mailbox, folder, after };
        let request = Request::Export(query);
        call!(self, request, Response::Exported(ExportResponse::Objects(rows)) => rows)
    }

    /// Sends [`ExportRequest::Properties`].
    pub async fn export_properties(
        self,
        mailbox: MailboxId,
        folder: FolderId,
    ) -> CallResult<Vec<Property>> {
        let query = ExportRequest::Properties { mailbox, folder };
        let request = Request::Export(query);
        call!(self, request, Response::Exported(ExportResponse::Properties(all)) => all)
    }

    /// Sends [`ExportRequest::Emails`].
    pub async fn export_emails(
        self,
        mailbox: MailboxId,
        folder: FolderId,
        after: SyncPosition,
        upto: ModSeq,
    ) -> CallResult<Vec<MovedEmail>> {
        let query = ExportRequest::Emails { mailbox, folder, after, upto };
        let request = Request::Export(query);
        call!(self, request, Response::Exported(ExportResponse::Emails(emails)) => emails)
    }

    /// Sends [`ExportRequest::AuditLog`], and returns the rows and the last number in the log.
    pub async fn export_audit_log(
        self,
        mailbox: MailboxId,
        after: u64,
    ) -> CallResult<(Vec<AuditLogRow>, u64)> {
        let query = ExportRequest::AuditLog { mailbox, after };
        let request = Request::Export(query);
        call!(self, request, Response::Exported(ExportResponse::AuditLog { rows, last }) => {
            (rows, last)
        })
    }

    /// Applies a step of an incoming move that returns no data.
    pub async fn import(self, step: MoveStep) -> CallResult<()> {
        let request = Request::Moving(step);
        call!(self, request, Response::Done => ())
    }
}
