//! `Email/unsubscribe`, which sends the one-click request of RFC 8058 for a user.

use std::time::Duration;

use ammonia::Url;
use posthouse_filter::verdict_header::is_dkim_signed;
use posthouse_mime::Header;
use serde::Deserialize;
use serde_json::json;

use super::{
    MailAccount, blocking::run_blocking, message::headers::HeaderProperty, view::allowed_targets,
};
use crate::{
    codec::{MethodError, Object, parse_arguments},
    server::{JmapContext, MethodCall, MethodResult},
};

/// The value of `List-Unsubscribe-Post`, which is also the body of the request.
const ONE_CLICK: &str = "List-Unsubscribe=One-Click";
const TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct UnsubscribeRequest {
    email_id: String,
}

/// Returns the URL for the request if the message meets the requirements of RFC 8058 §3.1 and §4.
pub(super) fn one_click_url(header: &Header<'_>) -> Option<Url> {
    let post = header.text(&header.all("List-Unsubscribe-Post").next()?);
    if !post.eq_ignore_ascii_case(ONE_CLICK)
        || !is_dkim_signed(header, &["List-Unsubscribe", "List-Unsubscribe-Post"])
    {
        return None;
    }
    let urls = HeaderProperty::parse("header:List-Unsubscribe:asURLs")?.value(header);
    let mut urls = urls.as_array()?.iter().filter_map(|url| Url::parse(url.as_str()?).ok());
    urls.find(|url| url.scheme() == "https")
}

pub(super) async fn unsubscribe(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let UnsubscribeRequest { email_id } = parse_arguments(&arguments)?;
    let mail = MailAccount::from_call(call).await?;
    if !mail.allows_remote_images() {
        return Err(MethodError::new(
            "forbidden",
            "your administrator has disabled remote requests",
        ));
    }
    let not_found = || MethodError::new("notFound", "");
    let email = mail.email(call.resolve_id(&email_id)).await?.ok_or_else(not_found)?;
    let bytes = mail.message_bytes(&email).await?.ok_or_else(not_found)?;
    let find_url = move || one_click_url(&Header::parse(&bytes));
    let url = run_blocking(&mail.context, &mail.viewer, find_url).await?.ok_or_else(|| {
        MethodError::invalid_arguments("the message does not support one-click unsubscription")
    })?;
    match tokio::time::timeout(TIMEOUT, post(&mail.context, &url)).await {
        Ok(true) => Ok(json!({ "emailId": email_id })),
        // All failures return the same error, so that the method cannot be used to probe addresses.
        _ => Err(MethodError::new("cannotUnsubscribe", "the list did not accept the request")),
    }
}

/// Returns whether the list accepted the request. RFC 8058 §3.1 forbids redirects.
async fn post(context: &JmapContext, url: &Url) -> bool {
    let Some((addresses, uri)) = allowed_targets(context, url).await else { return false };
    for address in addresses {
        if let Some(status) = context.image_client.post_form(address, uri.clone(), ONE_CLICK).await
        {
            return status.is_success();
        }
    }
    false
}
