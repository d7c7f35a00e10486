//! Reads the objects of a collection, under the resource names that the viewer sees.

use std::{collections::HashSet, sync::Arc};

use posthouse_store::{Object, ObjectSelector};

use super::{DavContext, error::DavError, view::CollectionView};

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
                visit(&context, state, object)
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
        Ok(self.fetch_batch(view, (which, true), String::new()).await?.0.pop())
    }
}
