//! Reads the objects of a collection, under the resource names that the viewer sees.

use std::{collections::HashSet, sync::Arc};

use posthouse_store::{Object, ObjectSelector};

use super::{DavContext, error::DavError, view::CollectionView};
use crate::codec::object_text;

fn is_utf8(object: &Object) -> bool {
    object.content.as_ref().is_none_or(|content| std::str::from_utf8(content).is_ok())
}

/// Converts the content to UTF-8. The store can hold other bytes, for example from a backup, and an
/// XML response cannot carry them.
fn with_utf8_content(mut object: Object) -> Object {
    if !is_utf8(&object) {
        object.content = object.content.map(|content| object_text::to_utf8_lossy(&content).into());
    }
    object
}

impl DavContext {
    /// Calls `visit` for each object in a folder that is visible to the viewer, reading in batches.
    /// The objects include their content if `which` requests it.
    pub(super) async fn fold_objects<S: Send + 'static>(
        self: &Arc<Self>,
        view: &CollectionView,
        which: (ObjectSelector, bool),
        state: S,
        visit: impl Fn(&Self, &mut S, Object) -> Result<(), DavError> + Clone + Send + 'static,
    ) -> Result<S, DavError> {
        let context = self.clone();
        self.service
            .fold_objects(view, which, state, move |_, state, object| {
                visit(&context, state, with_utf8_content(object))
            })
            .await
    }

    /// Maps the resource names that the viewer sees to the names in the store.
    pub(super) async fn stored_names(
        self: &Arc<Self>,
        view: &CollectionView,
        names: Vec<String>,
    ) -> Result<Vec<String>, DavError> {
        if view.masking_key.is_none() {
            return Ok(names);
        }
        let state = (view.clone(), names.into_iter().collect::<HashSet<_>>(), Vec::new());
        let found =
            self.fold_objects(view, (ObjectSelector::All, false), state, |_, state, object| {
                let (view, requested, found) = state;
                if requested.contains(&view.visible_name(&object.row.name)) {
                    found.push(object.row.name);
                }
                Ok(())
            });
        Ok(found.await?.2)
    }

    /// Returns the object with the resource name that the viewer sees.
    pub(super) async fn fetch_object(
        self: &Arc<Self>,
        view: &CollectionView,
        name: &str,
    ) -> Result<Option<Object>, DavError> {
        let which = ObjectSelector::Names(self.stored_names(view, vec![name.to_owned()]).await?);
        let object = self.fetch_batch(view, (which, true), String::new()).await?.0.pop();
        if object.as_ref().is_none_or(is_utf8) {
            return Ok(object);
        }
        self.compute(false, move |_| Ok(object.map(with_utf8_content))).await
    }
}
