//! The requests about documents.

use super::{CallResult, MailboxClient, StoreClient, call};
use crate::{
    DocumentChange, DocumentKeys, DocumentPage, DocumentQuery, DocumentRow, ExportRequest,
    ExportResponse, MailboxId, ModSeq, Request, Response,
};

/// Returns the key after which the next page starts, or `None` if `rows` is complete.
fn add_page(rows: &mut Vec<DocumentRow>, page: DocumentPage) -> Option<Vec<u8>> {
    let next = page.rows.last().filter(|_| page.more).map(|row| row.key.clone());
    rows.extend(page.rows);
    next
}

impl MailboxClient<'_> {
    /// Returns documents and tombstones in key order.
    pub async fn documents(self, space: &str, keys: &DocumentKeys) -> CallResult<Vec<DocumentRow>> {
        let mut rows = Vec::new();
        let mut next = Some(Vec::new());
        while let Some(after) = next {
            let query = DocumentQuery::InMailbox {
                mailbox: self.mailbox,
                space: space.to_owned(),
                keys: keys.clone(),
                after,
            };
            let page: CallResult<_> =
                call!(self, Request::Documents(query), Response::Documents(page) => page);
            next = add_page(&mut rows, page?);
        }
        Ok(rows)
    }

    /// Sends [`Request::ChangeDocuments`].
    pub async fn change_documents(self, change: DocumentChange) -> CallResult<()> {
        let request = Request::ChangeDocuments { mailbox: self.mailbox, change };
        call!(self, request, Response::Done => ())
    }
}

impl StoreClient<'_> {
    /// Returns the documents and tombstones that all mailboxes have in a space, in key order.
    pub async fn documents(self, space: &str) -> CallResult<Vec<DocumentRow>> {
        let mut rows = Vec::new();
        let mut next = Some(Vec::new());
        while let Some(after) = next {
            let query = DocumentQuery::InStore { space: space.to_owned(), after };
            let page: CallResult<_> =
                call!(self, Request::Documents(query), Response::Documents(page) => page);
            next = add_page(&mut rows, page?);
        }
        Ok(rows)
    }

    /// Sends [`ExportRequest::Documents`].
    pub async fn export_documents(
        self,
        mailbox: MailboxId,
        after: ModSeq,
    ) -> CallResult<DocumentPage> {
        let request = Request::Export(ExportRequest::Documents { mailbox, after });
        call!(self, request, Response::Exported(ExportResponse::Documents(page)) => page)
    }
}
