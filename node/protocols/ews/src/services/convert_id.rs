//! ConvertId. Every format is an encoding of the same bytes.

use base64::{Engine, engine::general_purpose::STANDARD};
use data_encoding::{HEXLOWER_PERMISSIVE, HEXUPPER};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use posthouse_directory::AccountId;

use crate::{
    error::{Error, Result},
    ids::{FolderRef, ItemRef, Opaque},
    lookup,
    response::{Responses, batch},
    session::Session,
    xml::{Element, ElementExt, Xml, m},
};

#[derive(Clone, Copy)]
enum Encoding {
    Base64,
    Hex,
    /// Base64 that is escaped for a URL.
    Url,
}

impl Encoding {
    fn of(format: &str) -> Result<Self> {
        match format {
            "EwsId" | "EwsLegacyId" | "EntryId" | "StoreId" => Ok(Self::Base64),
            "HexEntryId" => Ok(Self::Hex),
            "OwaId" => Ok(Self::Url),
            _ => Err(Error::invalid_request("The id format is not known.")),
        }
    }

    fn decode(self, text: &str) -> Option<Vec<u8>> {
        match self {
            Self::Base64 => STANDARD.decode(text).ok(),
            Self::Hex => HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok(),
            Self::Url => STANDARD.decode(percent_decode_str(text).collect::<Vec<_>>()).ok(),
        }
    }

    fn encode(self, bytes: &[u8]) -> String {
        match self {
            Self::Base64 => STANDARD.encode(bytes),
            Self::Hex => HEXUPPER.encode(bytes),
            Self::Url => utf8_percent_encode(&STANDARD.encode(bytes), NON_ALPHANUMERIC).to_string(),
        }
    }
}

pub(crate) async fn convert_id(session: &Session, request: &Element) -> Result<Xml> {
    let format = request.attribute_named("DestinationFormat").unwrap_or_default();
    let mut responses = Responses::new("ConvertId");
    for source in batch(request.list("SourceIds"))? {
        responses.add(convert(session, source, format)).await;
    }
    Ok(responses.finish())
}

async fn convert(session: &Session, source: &Element, format: &str) -> Result<Vec<Xml>> {
    let attribute = |name| source.attribute_named(name).unwrap_or_default().trim();
    let (from, to) = (Encoding::of(attribute("Format"))?, Encoding::of(format)?);
    let id_attributes: &[&'static str] = match source.local_name() {
        "AlternateId" => &["Id"],
        "AlternatePublicFolderId" => &["FolderId"],
        "AlternatePublicFolderItemId" => &["FolderId", "ItemId"],
        _ => return Err(source.invalid().into()),
    };
    let mut converted = m("AlternateId")
        .attribute("xmlns:xsi", "http://www.w3.org/2001/XMLSchema-instance")
        .attribute("xsi:type", format!("t:{}Type", source.local_name()))
        .attribute("Format", format);
    for &name in id_attributes {
        let bytes = from.decode(attribute(name)).ok_or(Error::MALFORMED_ID)?;
        let owner = readable_owner(session, &STANDARD.encode(&bytes)).await?;
        converted = converted.attribute(name, to.encode(&bytes));
        if name == "Id" {
            converted = converted.attribute("Mailbox", session.server.devices.user_name(owner));
        }
    }
    Ok(vec![converted])
}

/// Returns the owner of a folder or an item that the user may read.
async fn readable_owner(session: &Session, id: &str) -> Result<AccountId> {
    if let Some(folder) = FolderRef::decode(id) {
        return lookup::folder_by_ref(session, folder).await.map(|_| folder.owner);
    }
    let item = ItemRef::decode(id).ok_or(Error::MALFORMED_ID)?;
    lookup::item_by_ref(session, &item).await.map(|_| item.folder().owner)
}
