//! GetUserPhoto, as an operation and as a URL. Photos are returned in their stored size.

use axum::{
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use percent_encoding::percent_decode_str;
use posthouse_items::people::{self, Source};

use super::{query, with_address};
use crate::{
    attachments::photo::media_type,
    error::{Error, Result},
    response,
    session::Session,
    xml::{Element, Xml, m},
};

pub(crate) async fn get_user_photo(session: &Session, request: &Element) -> Result<Xml> {
    let photo = async { photo(session, &query(request, "Email")?).await }.await;
    let data = photo.as_ref().ok().map(|photo| m("PictureData").base64(photo));
    // The schema requires `HasChanged` even after an error.
    Ok(response::message("GetUserPhotoResponse", photo.map(|_| Vec::new()))
        .with(m("HasChanged").text(data.is_some()))
        .with_all(data))
}

/// Answers a request whose query string has the parameter `email`.
pub(crate) async fn photo_by_url(session: &Session, query: &str) -> Response {
    let mut parameters = query.split('&').filter_map(|parameter| parameter.split_once('='));
    let Some((_, address)) = parameters.find(|(name, _)| name.eq_ignore_ascii_case("email")) else {
        return (StatusCode::BAD_REQUEST, "The URL lacks the parameter email.\n").into_response();
    };
    match photo(session, &percent_decode_str(address).decode_utf8_lossy()).await {
        Ok(photo) => {
            let headers = [
                (header::CONTENT_TYPE, media_type(&photo)),
                (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
                (header::CACHE_CONTROL, "private, max-age=3600"),
            ];
            (headers, photo).into_response()
        }
        Err(error) if error.is_temporary() => StatusCode::SERVICE_UNAVAILABLE.into_response(),
        Err(_) => StatusCode::NOT_FOUND.into_response(),
    }
}

async fn photo(session: &Session, address: &str) -> Result<Vec<u8>> {
    let photo = match with_address(session, address, true).await? {
        Source::Directory(entry) => people::photo(session, entry.id()).await?,
        Source::Contact { photo, .. } => photo,
    };
    photo.ok_or(Error::NO_SUCH_ITEM)
}
