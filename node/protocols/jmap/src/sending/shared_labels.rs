//! The preferences of another account, of which only the property `labels` is accessible.

use posthouse_directory::{Preferences, ShareAccess};
use posthouse_documents::MailboxDocuments;
use posthouse_mailbox::shared_store;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{SINGLETON, check_properties};
use crate::{
    codec::{MethodError, Object, SetError},
    server::{JmapAccount, JmapContext, MethodCall},
};

/// A label as webmail defines it. The owner's client relies on this form.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Label {
    keyword: String,
    name: String,
    colour: String,
}

impl Label {
    const MAX_FIELD_LEN: usize = 256;

    fn is_valid(&self) -> bool {
        let fields = [&self.keyword, &self.name, &self.colour];
        self.keyword.starts_with("label-")
            && fields.iter().all(|field| (1..=Self::MAX_FIELD_LEN).contains(&field.len()))
    }
}

/// Returns `None` if the viewer may not read the labels.
pub(super) async fn record(
    context: &JmapContext,
    account: &JmapAccount,
) -> Result<Option<Value>, MethodError> {
    if account.label_access(&context.stores).await?.is_none() {
        return Ok(None);
    }
    let owner = account.owner.id;
    let stores = shared_store(&context.stores, account.mailbox());
    let stored = MailboxDocuments::new(&context.directory, &stores, owner).get(owner).await?;
    let labels = stored.and_then(|Preferences(mut all)| all.remove("labels"));
    Ok(Some(json!({ "id": SINGLETON, "labels": labels.unwrap_or_else(|| json!([])) })))
}

/// Checks that the viewer may apply a patch.
pub(super) async fn check_patch(call: &MethodCall, patch: &Object) -> Result<(), SetError> {
    if call.account.label_access(&call.context.stores).await? < Some(ShareAccess::Write) {
        return Err(SetError::forbidden("changing labels requires the right to edit the Inbox"));
    }
    check_properties(&["labels"], patch)?;
    match patch.get("labels").map(Vec::<Label>::deserialize) {
        Some(Ok(labels)) if labels.iter().all(Label::is_valid) => Ok(()),
        None => Ok(()),
        _ => Err(SetError::invalid_property(
            "labels",
            "each label must have a keyword that starts with label-, a name and a colour",
        )),
    }
}
