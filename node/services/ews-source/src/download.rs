//! Downloads items together with their attachments, their changed occurrences and their members.

use std::collections::HashMap;

use posthouse_ews_types::{
    attachment::{self, is_photo},
    xml::{Element, ElementExt, Xml, m, t},
};
use posthouse_exchange::message::NewAttachment;
use posthouse_groupware::js::MAX_ATTACHMENT_BYTES;
use posthouse_import::{FolderRole, SourceError};

use crate::{
    addresses::Addresses,
    client::EwsClient,
    convert::{self, Attachment, Download},
    soap::{CallError, CallResult, id_of, number, shape},
};

/// The properties that `AllProperties` does not include in every version.
const ITEM_FIELDS: &str = "item:Body item:Attachments item:Categories item:LastModifiedTime";
const CALENDAR_FIELDS: &str = "calendar:UID calendar:StartTimeZone calendar:Recurrence \
    calendar:ModifiedOccurrences calendar:DeletedOccurrences";
const CONTACT_FIELDS: &str = "contacts:Birthday contacts:WeddingAnniversary \
    contacts:CompanyName contacts:Companies distributionlist:Members";
pub(crate) const NOT_FOUND: [&str; 1] = ["ErrorItemNotFound"];

pub(crate) struct Downloader<'a> {
    pub client: &'a mut EwsClient,
    pub addresses: &'a mut Addresses,
    pub role: FolderRole,
}

fn item_shape(role: FolderRole) -> Xml {
    let own = match role {
        FolderRole::Calendar => CALENDAR_FIELDS,
        FolderRole::Contacts => CONTACT_FIELDS,
        _ => "",
    };
    shape(
        "ItemShape",
        "AllProperties",
        &format!("{ITEM_FIELDS} {own}"),
        convert::local_date_uris(role),
    )
}

async fn get_items(
    client: &mut EwsClient,
    shape: Xml,
    ids: &[&str],
) -> Result<Vec<CallResult<Element>>, SourceError> {
    let ids: Vec<_> = ids.iter().map(|id| t("ItemId").attribute("Id", id)).collect();
    let request = |ids| m("GetItem").with(shape.clone()).with(m("ItemIds").with_all(ids));
    client.batch(&ids, "Items", request).await
}

fn mime_content(item: &Element) -> Option<Vec<u8>> {
    item.child_named("MimeContent")?.base64_value().ok()
}

/// Returns the MIME content of messages.
pub(crate) async fn messages(
    client: &mut EwsClient,
    ids: &[&str],
) -> Result<Vec<CallResult<Vec<u8>>>, SourceError> {
    let shape =
        shape("ItemShape", "IdOnly", "", Vec::new()).with(t("IncludeMimeContent").text(true));
    let content = |item: CallResult<Element>| {
        mime_content(&item?).ok_or_else(|| CallError::malformed("has no MIME content"))
    };
    Ok(get_items(client, shape, ids).await?.into_iter().map(content).collect())
}

/// Returns what tells whether two items have the same attachments.
fn attachment_names(item: &Element) -> Vec<[Option<String>; 2]> {
    item.list("Attachments").map(|one| ["Name", "Size"].map(|name| one.text_of(name))).collect()
}

fn parse_attachment(element: &Element) -> Result<NewAttachment, String> {
    if element.local_name() == "FileAttachment" {
        return attachment::parse_file(element)
            .map_err(|_| "the server sent no content".to_owned());
    }
    let found = element.children().find_map(|item| Some((item.local_name(), mime_content(item)?)));
    let (kind, content) = found.ok_or("it is neither a file nor an item with MIME content")?;
    let media_type = match kind {
        "CalendarItem" => "text/calendar",
        "Contact" => "text/vcard",
        _ => "message/rfc822",
    };
    Ok(attachment::with_content(element, Some(media_type.to_owned()), content))
}

impl Downloader<'_> {
    pub(crate) async fn items(
        &mut self,
        ids: &[&str],
    ) -> Result<Vec<CallResult<Download>>, SourceError> {
        let mut all = Vec::new();
        for item in get_items(self.client, item_shape(self.role), ids).await? {
            let download = match item {
                Ok(item) => self.complete(item).await,
                Err(error) => Err(error),
            };
            match download {
                Err(CallError::Source(error)) => return Err(error),
                download => all.push(download),
            }
        }
        Ok(all)
    }

    async fn complete(&mut self, mut item: Element) -> CallResult<Download> {
        self.addresses.rewrite(self.client, &mut item).await?;
        Ok(Download {
            attachments: self.attachments(&item).await?,
            occurrences: self.occurrences(&item).await?,
            cards: self.member_cards(&item).await?,
            item,
        })
    }

    /// Downloads the attachments that the item's local counterpart can hold.
    async fn attachments(&mut self, item: &Element) -> Result<Vec<Attachment>, SourceError> {
        let mut all = Vec::new();
        let mut remaining = MAX_ATTACHMENT_BYTES as u64;
        for listed in item.list("Attachments") {
            let size = number(listed, "Size").unwrap_or(0);
            let content = match item.local_name() {
                "CalendarItem" | "Contact" if size > remaining => Err(format!(
                    "the attachments of an item are limited to {} MB",
                    MAX_ATTACHMENT_BYTES >> 20
                )),
                kind if kind == "CalendarItem" || kind == "Contact" && is_photo(listed) => {
                    remaining -= size;
                    self.attachment(listed).await?
                }
                _ => Err("contacts, tasks and notes cannot have attachments".to_owned()),
            };
            all.push(Attachment { name: listed.text_of("Name").unwrap_or_default(), content });
        }
        Ok(all)
    }

    async fn attachment(
        &mut self,
        listed: &Element,
    ) -> Result<Result<NewAttachment, String>, SourceError> {
        let id =
            t("AttachmentId").attribute("Id", id_of(listed, "AttachmentId").unwrap_or_default());
        let request = m("GetAttachment")
            .with(m("AttachmentShape").with(t("IncludeMimeContent").text(true)))
            .with(m("AttachmentIds").with(id));
        Ok(match self.client.call(request).await {
            Ok(message) => match message.list("Attachments").next() {
                Some(element) => parse_attachment(element),
                None => Err("the server sent no content".to_owned()),
            },
            Err(CallError::Source(error)) => return Err(error),
            Err(error) => Err(error.to_string()),
        })
    }

    /// Downloads the changed occurrences of a series. One that cannot be read fails the series,
    /// because its original time would be wrong.
    async fn occurrences(&mut self, series: &Element) -> CallResult<Vec<(Element, Download)>> {
        let listed: Vec<_> = series.list("ModifiedOccurrences").collect();
        let ids: Vec<_> =
            listed.iter().map(|one| id_of(one, "ItemId").unwrap_or_default()).collect();
        let mut all = Vec::new();
        for (listed, item) in
            listed.into_iter().zip(get_items(self.client, item_shape(self.role), &ids).await?)
        {
            let mut item = item.map_err(|error| {
                CallError::Unreadable(format!("a changed occurrence cannot be read: {error}"))
            })?;
            self.addresses.rewrite(self.client, &mut item).await?;
            let attachments = match attachment_names(&item) == attachment_names(series) {
                true => Vec::new(),
                false => self.attachments(&item).await?,
            };
            all.push((listed.clone(), Download { attachments, ..Download::new(item) }));
        }
        Ok(all)
    }

    /// Returns the contacts and groups to which the members of a group refer, by the ids that they
    /// use. A member keeps its id after the contact has been deleted.
    async fn member_cards(
        &mut self,
        group: &Element,
    ) -> Result<HashMap<String, Element>, SourceError> {
        let mailboxes = group.list("Members").filter_map(|member| member.child_named("Mailbox"));
        let ids: Vec<_> = mailboxes.filter_map(|mailbox| id_of(mailbox, "ItemId")).collect();
        let first_address = t("IndexedFieldURI")
            .attribute("FieldURI", "contacts:EmailAddress")
            .attribute("FieldIndex", "EmailAddress1");
        let shape = shape("ItemShape", "IdOnly", "item:ParentFolderId", vec![first_address]);
        let cards = ids.iter().zip(get_items(self.client, shape, &ids).await?);
        Ok(cards.filter_map(|(id, card)| Some(((*id).to_owned(), card.ok()?))).collect())
    }
}
