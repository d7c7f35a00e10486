//! JMAP methods for mailboxes (folders), emails, threads and blobs (RFC 8621).

mod blob_download;
mod blob_upload;
pub(crate) mod blobs;
mod blocking;
mod email;
mod email_create;
mod email_set;
mod filter;
mod http_error;
pub(crate) mod ids;
mod keywords;
mod mail_account;
mod mailbox;
mod mailbox_set;
mod marks;
mod mdn;
mod message;
mod origins;
mod query;
mod query_changes;
mod search_snippet;
mod sharing;
mod smime;
mod snoozed;
mod thread;
mod unsubscribe;
mod view;

use std::{sync::Arc, time::Duration};

use axum::{
    middleware::map_response,
    routing::{get, post},
};
use posthouse_directory::key;
use serde_json::{Value, json};

pub(crate) use email::stored_property;
use mail_account::FoldersVersion;
pub(crate) use mail_account::MailAccount;
pub(crate) use message::headers::message_ids;

use crate::{
    codec::Object,
    sending::POSTHOUSE,
    server::{JmapAccount, JmapContext, Method, MethodGroup, TypeStatesResult, Viewer},
};

const CORE: &str = "urn:ietf:params:jmap:core";
const MAIL: &str = "urn:ietf:params:jmap:mail";
const SMIME_VERIFY: &str = "urn:ietf:params:jmap:smimeverify";
const MDN: &str = "urn:ietf:params:jmap:mdn";

const DEFAULT_MEDIA_TYPE: &str = "application/octet-stream";
/// The maximum time to wait for a concurrency permit.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(30);

macro_rules! method {
    ($name:literal, $capability:expr, $run:path) => {
        Method { name: $name, capability: $capability, run: |call, all| Box::pin($run(call, all)) }
    };
}

pub(crate) const METHOD_GROUP: MethodGroup = MethodGroup {
    capabilities: |_| vec![(MAIL, json!({})), (SMIME_VERIFY, json!({})), (MDN, json!({}))],
    account_capabilities,
    methods: &[
        method!("Mailbox/get", MAIL, mailbox::get),
        method!("Mailbox/changes", MAIL, mailbox::changes),
        method!("Mailbox/query", MAIL, mailbox::query),
        method!("Mailbox/queryChanges", MAIL, query_changes::mailboxes),
        method!("Mailbox/set", MAIL, mailbox_set::set),
        method!("Thread/get", MAIL, thread::get),
        method!("Thread/changes", MAIL, thread::changes),
        method!("Email/get", MAIL, email::get),
        method!("Email/changes", MAIL, email::changes),
        method!("Email/query", MAIL, query::query),
        method!("Email/queryChanges", MAIL, query_changes::emails),
        method!("Email/set", MAIL, email_set::set),
        method!("Email/copy", MAIL, email_create::copy),
        method!("Email/import", MAIL, email_create::import),
        method!("Email/parse", MAIL, email::parse),
        method!("SearchSnippet/get", MAIL, search_snippet::get),
        method!("Blob/copy", CORE, blobs::copy),
        method!("Email/origins", POSTHOUSE, origins::origins),
        method!("Email/unsubscribe", POSTHOUSE, unsubscribe::unsubscribe),
        method!("MDN/send", MDN, mdn::send),
        method!("MDN/parse", MDN, mdn::parse::parse),
    ],
    states: |context, viewer, account, wants| Box::pin(states(context, viewer, account, wants)),
    routes: |routes| {
        routes
            .route("/jmap/upload/{account}", post(blob_upload::upload))
            .route("/jmap/upload/{account}/", post(blob_upload::upload))
            .route("/jmap/download/{account}/{blob}/{*name}", get(blob_download::download))
            .route(
                "/jmap/view/{account}/{email}",
                get(view::handle_view).layer(map_response(view::add_frame_headers)),
            )
            .route("/jmap/picture/{account}/{blob}/{mark}", get(view::handle_remote_image))
    },
};

/// Returns the maximum size in bytes of a message, which also limits uploads.
fn max_message_size(context: &JmapContext) -> usize {
    usize::try_from(context.directory.integer(key::MESSAGE_SIZE_LIMIT)).unwrap_or(usize::MAX)
}

fn account_capabilities(
    context: &JmapContext,
    _: &Viewer,
    account: &JmapAccount,
) -> Vec<(&'static str, Value)> {
    let capability = json!({
        "maxMailboxesPerEmail": 1,
        "maxMailboxDepth": mailbox_set::MAX_DEPTH,
        "maxSizeMailboxName": mailbox_set::MAX_NAME_LEN,
        // Attachments may use 72% of the message size, because base64 expands 57 bytes to 78 and
        // the message also needs space for its text.
        "maxSizeAttachmentsPerEmail": max_message_size(context) / 100 * 72,
        "emailQuerySortOptions": filter::SORT_PROPERTIES,
        "mayCreateTopLevelMailbox": account.may_create_in(None),
    });
    if account.has_mail() {
        vec![(MAIL, capability), (SMIME_VERIFY, json!({})), (MDN, json!({}))]
    } else {
        Vec::new()
    }
}

async fn states(
    context: &Arc<JmapContext>,
    viewer: &Viewer,
    account: &JmapAccount,
    wants: &(dyn Fn(&str) -> bool + Sync),
) -> TypeStatesResult {
    if !account.has_mail()
        || !["Mailbox", "Email", "Thread", "EmailDelivery"].into_iter().any(wants)
    {
        return Ok(Vec::new());
    }
    let mail = MailAccount::open(context, viewer, account).await?;
    let now = mail.emails.folders().await?;
    let version = FoldersVersion::new(now.folders_state, &mail.folder_order().await?);
    // The EmailDelivery state is the sum of all UIDNEXT values, which increases whenever a message
    // is added to a folder.
    let delivery_count: u64 = now.value.iter().map(|one| u64::from(one.folder.uid_next)).sum();
    Ok(vec![
        ("Mailbox", mail.folders_state(version)),
        ("Email", mail.state(now.state)),
        ("Thread", mail.state(now.state)),
        ("EmailDelivery", mail.state(delivery_count)),
    ])
}

/// Fuzz target. Parses arbitrary bytes as a message, computes all of its properties and renders it.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    use message::properties::{EmailGetOptions, EmailPropertyBuilder, ResponseBudget};
    let (message, location) =
        (message::ParsedMessage::parse(bytes.to_vec().into()), view::MessageLocation::default());
    let extra_properties = [
        "bodyStructure",
        "bodyValues",
        "headers",
        "trust",
        "rating",
        "invitation",
        "files",
        "quotedHtml",
        "smimeSignature",
    ];
    for arguments in [
        json!({ "fetchAllBodyValues": true, "maxBodyValueBytes": 7 }),
        json!({ "properties": extra_properties }),
    ] {
        let Some(Ok(options)) = arguments.as_object().map(|all| EmailGetOptions::parse(all, false))
        else {
            continue;
        };
        smime::SmimeVerifier::default().add_properties(&message, &options, &mut Object::new());
        let _ =
            EmailPropertyBuilder::new(&message, &location, &options, &ResponseBudget::default())
                .add_properties(&mut Object::new());
    }
    let _ = mdn::parse::to_object(&message);
    let _ = unsubscribe::one_click_url(&message.header(&message.structure.root));
    let mut document = view::ViewDocument::new(view::ViewOptions::default(), false);
    document.add(&message, &location);
    assert!(!document.finish().contains("<script"));
}
