//! JMAP methods for mailboxes (folders), emails, threads and blobs (RFC 8621).

mod adding;
pub(crate) mod blobs;
mod deeds;
mod email;
mod email_set;
mod filter;
pub(crate) mod ids;
mod keywords;
mod mailbox;
mod mailbox_set;
mod message;
mod opened;
mod query;
mod sharing;
mod transfer;
mod view;
mod work;

use std::sync::Arc;

use axum::{
    middleware::map_response,
    routing::{get, post},
};
use posthouse_directory::{Access, Share, key};
use serde_json::{Value, json};

pub(crate) use opened::Mail;
pub use view::Web;

use crate::{
    codec::{Changes, Object},
    serve::{Account, Area, Context, Method, States, Viewer},
};

const CORE: &str = "urn:ietf:params:jmap:core";
const MAIL: &str = "urn:ietf:params:jmap:mail";

macro_rules! method {
    ($name:literal, $capability:expr, $run:path) => {
        Method { name: $name, capability: $capability, run: |call, all| Box::pin($run(call, all)) }
    };
}

pub(crate) const AREA: Area = Area {
    capabilities: |_| vec![(MAIL, json!({}))],
    of_account,
    methods: &[
        method!("Mailbox/get", MAIL, mailbox::get),
        method!("Mailbox/changes", MAIL, mailbox::changes),
        method!("Mailbox/query", MAIL, mailbox::query),
        method!("Mailbox/queryChanges", MAIL, no_query_changes),
        method!("Mailbox/set", MAIL, mailbox_set::set),
        method!("Thread/get", MAIL, email::threads),
        method!("Thread/changes", MAIL, email::thread_changes),
        method!("Email/get", MAIL, email::get),
        method!("Email/changes", MAIL, email::changes),
        method!("Email/query", MAIL, query::query),
        method!("Email/queryChanges", MAIL, no_query_changes),
        method!("Email/set", MAIL, email_set::set),
        method!("Email/copy", MAIL, adding::copy),
        method!("Email/import", MAIL, adding::import),
        method!("Email/parse", MAIL, email::parse),
        method!("SearchSnippet/get", MAIL, query::snippets),
        method!("Blob/copy", CORE, blobs::copy),
    ],
    states: |context, viewer, account, wants| Box::pin(states(context, viewer, account, wants)),
    routes: |routes| {
        routes
            .route("/jmap/upload/{account}", post(transfer::upload))
            .route("/jmap/upload/{account}/", post(transfer::upload))
            .route("/jmap/download/{account}/{blob}/{*name}", get(transfer::download))
            .route(
                "/jmap/view/{account}/{email}",
                get(view::answer).layer(map_response(view::framed)),
            )
            .route("/jmap/picture/{account}/{blob}/{mark}", get(view::picture))
    },
};

/// Returns whether the account has mail. Rooms have only a calendar.
fn has_mail(account: &Account) -> bool {
    account.owner.user().is_some() || account.owner.is_public()
}

/// Returns the maximum size in bytes of a message, which also limits uploads.
fn most_bytes(context: &Context) -> usize {
    usize::try_from(context.directory.integer(key::SMTP_MAX_MESSAGE)).unwrap_or(usize::MAX)
}

fn of_account(context: &Context, _: &Viewer, account: &Account) -> Vec<(&'static str, Value)> {
    let described = json!({
        "maxMailboxesPerEmail": 1,
        "maxMailboxDepth": mailbox_set::MAX_DEPTH,
        "maxSizeMailboxName": mailbox_set::MAX_NAME,
        // Base64 expands 57 bytes to 78, and the message also needs space for its text.
        "maxSizeAttachmentsPerEmail": most_bytes(context) / 100 * 72,
        "emailQuerySortOptions": filter::ORDERS,
        "mayCreateTopLevelMailbox": account.access(posthouse_store::FolderId(Share::ALL)) == Some(Access::Own),
    });
    has_mail(account).then_some((MAIL, described)).into_iter().collect()
}

async fn no_query_changes(_: &mut crate::serve::Call, _: Object) -> crate::serve::Answer {
    Err(Changes::forgotten())
}

async fn states(
    context: &Arc<Context>,
    viewer: &Viewer,
    account: &Account,
    wants: &(dyn Fn(&str) -> bool + Sync),
) -> States {
    if !has_mail(account) || !["Mailbox", "Email", "Thread", "EmailDelivery"].into_iter().any(wants)
    {
        return Ok(Vec::new());
    }
    let mail = Mail::open(context, viewer, account).await?;
    let now = mail.emails.folders().await?;
    // The sum increases whenever a message is added to a folder.
    let arrived: u64 = now.value.iter().map(|one| u64::from(one.folder.uid_next)).sum();
    Ok(vec![
        ("Mailbox", mail.folders_state(now.folders_state)),
        ("Email", mail.state(now.state)),
        ("Thread", mail.state(now.state)),
        ("EmailDelivery", mail.state(arrived)),
    ])
}

/// Fuzz target. Parses arbitrary bytes as a message, computes all of its properties and renders it.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    use message::properties::{Room, Teller, Wishes};
    let (letter, place) = (message::Letter::read(bytes.to_vec().into()), view::Place::default());
    let own = [
        "bodyStructure",
        "bodyValues",
        "headers",
        "trust",
        "rating",
        "invitation",
        "files",
        "quotedHtml",
    ];
    for wished in [
        json!({ "fetchAllBodyValues": true, "maxBodyValueBytes": 7 }),
        json!({ "properties": own }),
    ] {
        let Some(Ok(wishes)) = wished.as_object().map(|all| Wishes::read(all, false)) else {
            continue;
        };
        let _ =
            Teller::new(&letter, &place, &wishes, &Room::default()).complete(&mut Object::new());
    }
    let mut document = view::Document::new(view::Look::default(), false);
    document.add(&letter, &place);
    assert!(!document.finish().contains("<script"));
}
