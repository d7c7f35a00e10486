//! Renders the items of a batch in groups, so that their reads are combined and overlap.

use futures_util::{
    StreamExt,
    future::join_all,
    stream::{self, BoxStream},
};

use crate::{lookup::Item, messages::read_ahead, session::Session, shape::Shape};

const MAX_GROUP_ITEMS: u32 = 16;
/// One group is read while the previous one is rendered.
const MAX_CONCURRENT_GROUPS: u32 = 2;
/// The maximum total size of the items that one request renders at the same time.
const MAX_CONCURRENT_BYTES: u32 = 32 << 20;

/// Returns the results of the futures in their order. Each is paired with the item that it renders,
/// if that is known.
pub(crate) fn render_in_groups<'a, F: Future<Output: Send> + Send + 'a>(
    session: &'a Session,
    shape: &'a Shape,
    entries: Vec<(Option<&'a Item>, F)>,
) -> BoxStream<'a, F::Output> {
    let fitting = fitting_count(entries.iter().filter_map(|(item, _)| *item));
    let size = fitting.min(MAX_GROUP_ITEMS);
    let mut entries = entries.into_iter();
    let mut groups = Vec::new();
    while entries.len() > 0 {
        let group = entries.by_ref().take(size as usize).collect();
        groups.push(render_group(session, shape, group));
    }
    let concurrency = (fitting / size).min(MAX_CONCURRENT_GROUPS);
    stream::iter(groups).buffered(concurrency as usize).flat_map(stream::iter).boxed()
}

/// Returns how many items of the largest size may be rendered at the same time, at least 1.
fn fitting_count<'a>(items: impl Iterator<Item = &'a Item>) -> u32 {
    let sizes = items.map(|item| match item {
        Item::Message(one) => one.item.size,
        Item::Object(one) => one.object.size,
    });
    sizes.max().and_then(|largest| MAX_CONCURRENT_BYTES.checked_div(largest)).unwrap_or(1).max(1)
}

async fn render_group<F: Future>(
    session: &Session,
    shape: &Shape,
    group: Vec<(Option<&Item>, F)>,
) -> Vec<F::Output> {
    let mut messages = Vec::new();
    let mut futures = Vec::new();
    for (item, future) in group {
        if let Some(Item::Message(message)) = item {
            messages.push(message);
        }
        futures.push(future);
    }
    read_ahead(session, &messages, shape).await;
    join_all(futures).await
}
