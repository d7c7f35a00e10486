//! Adds requests and responses to a user's protocol trace, without the user's text.

use std::{borrow::Cow, fmt::Write, time::Duration};

use crate::{
    session::Session,
    xml::{Element, ElementExt, Xml},
};

/// The size at which the trace of a request or a response is cut off.
const MAX_RENDERED_LEN: usize = 32 << 10;
/// The longest name or value that the trace shows.
const MAX_VALUE_LEN: usize = 100;
const MAX_ATTRIBUTES: usize = 16;
const MAX_ID_LEN: usize = 4096;

/// The elements and attributes whose values the trace shows. Any other one may hold a user's text,
/// so only its size is shown.
const PROTOCOL_VALUES: &str = "AffectedTaskOccurrences Ascending BasePoint BaseShape BodyType \
    CalendarItemType CharacterSet ChildFolderCount ConfigurationName ConflictResolution \
    ConnectionStatus ConnectionTimeout ContainmentComparison ContainmentMode DeleteSubFolders \
    DeleteType DestinationFormat DistinguishedFolderId DistinguishedPropertySetId EventType \
    FieldIndex FieldURI FolderClass Format FreeBusyViewType IncludeMimeContent \
    IncludesLastFolderInRange IncludesLastItemInRange IndexedPagingOffset InstanceIndex IsDraft \
    IsInline IsRead ItemClass MailboxType MailTipsRequested MaxChangesReturned MaxEntriesReturned \
    MaximumBodySize MeetingRequestType MessageDisposition MoreEvents MyResponseType Offset Order \
    PropertyId PropertyName PropertySetId PropertyTag PropertyType RequestedView ResponseClass \
    ResponseCode ResponseType ReturnFullContactData RoutingType SaveItemToFolder SearchScope \
    SendMeetingCancellations SendMeetingInvitations SendMeetingInvitationsOrCancellations \
    SubscribeToAllFolders SyncScope Timeout TotalCount TotalItemsInView Traversal UnreadCount \
    Version";
/// The elements and attributes that are shown as a short hash, by which equal values can be matched.
/// The id of an object contains its name.
const IDS: &str = "ChangeKey Id OccurrenceId PreviousWatermark RecurringMasterId \
    RootItemChangeKey RootItemId SubscriptionId SyncState Watermark";
/// The SOAP headers that are shown. Others can hold credentials.
const HEADERS: [&str; 2] = ["RequestServerVersion", "TimeZoneContext"];

/// A completed request.
pub(crate) struct Exchange<'a> {
    pub(crate) user_agent: &'a str,
    pub(crate) request: &'a Element,
    /// The response, unless it is a stream.
    pub(crate) response: Option<&'a Xml>,
    pub(crate) duration: Duration,
}

/// Adds a request to the user's trace, if one is running.
pub(crate) fn record(session: &Session, exchange: &Exchange<'_>) {
    session.server.devices.add_to_trace(session.account().id, || {
        let headers = HEADERS.iter().filter_map(|name| session.header.as_ref()?.child_named(name));
        format!(
            "EWS {} from {} after {} ms\nuser agent {:?}\n{}{}",
            shorten(exchange.request.local_name()),
            session.client,
            exchange.duration.as_millis(),
            shorten(exchange.user_agent),
            render('>', headers.chain([exchange.request])),
            exchange.response.map_or_else(|| "< (stream)\n".into(), |one| render('<', [one])),
        )
    });
}

/// Adds one response of a stream to the user's trace, if one is running.
pub(crate) fn record_streamed(session: &Session, response: &Xml) {
    let text = || format!("EWS stream to {}\n{}", session.client, render('<', [response]));
    session.server.devices.add_to_trace(session.account().id, text);
}

/// Adds the response to a request that could not be executed to the user's trace, if one is running.
pub(crate) fn record_fault(session: &Session, fault: &Xml) {
    let text = || format!("EWS request from {} rejected\n{}", session.client, render('<', [fault]));
    session.server.devices.add_to_trace(session.account().id, text);
}

/// An element of a request or of a response.
trait Tree {
    fn name(&self) -> &str;
    fn attributes(&self) -> impl Iterator<Item = (&str, &str)>;
    fn content(&self) -> (Cow<'_, str>, impl Iterator<Item = &Self>);
}

impl Tree for Element {
    fn name(&self) -> &str {
        self.local_name()
    }

    fn attributes(&self) -> impl Iterator<Item = (&str, &str)> {
        self.attributes.iter().map(|(name, value)| (name.parts().1, value.as_str()))
    }

    fn content(&self) -> (Cow<'_, str>, impl Iterator<Item = &Self>) {
        (self.text(), self.children())
    }
}

impl Tree for Xml {
    fn name(&self) -> &str {
        &self.name
    }

    fn attributes(&self) -> impl Iterator<Item = (&str, &str)> {
        self.attributes.iter().map(|(name, value)| (*name, value.as_str()))
    }

    fn content(&self) -> (Cow<'_, str>, impl Iterator<Item = &Self>) {
        (self.text.as_str().into(), self.children.iter())
    }
}

/// Renders trees with one element on each line. Every line starts with `direction`.
fn render<'a, T: Tree + 'a>(direction: char, roots: impl IntoIterator<Item = &'a T>) -> String {
    let mut out = String::new();
    if !roots.into_iter().all(|root| write_tree(&mut out, direction, 1, root)) {
        let _ = writeln!(out, "{direction} (truncated)");
    }
    out
}

/// Returns whether the whole tree has fitted.
fn write_tree(out: &mut String, direction: char, indent: usize, element: &impl Tree) -> bool {
    if out.len() >= MAX_RENDERED_LEN {
        return false;
    }
    let (name, (text, mut children)) = (element.name(), element.content());
    let _ = write!(out, "{direction}{:indent$}{}", "", shorten(name));
    let has_known_id = name == "DistinguishedFolderId" || name.contains("TimeZone");
    for (attribute, text) in element.attributes().take(MAX_ATTRIBUTES) {
        let kind =
            if attribute == "Id" && has_known_id { "DistinguishedFolderId" } else { attribute };
        let _ = write!(out, " {}={}", shorten(attribute), value(kind, text));
    }
    if !text.trim().is_empty() {
        let _ = write!(out, " {}", value(name, text.trim()));
    }
    out.push('\n');
    children.all(|child| write_tree(out, direction, indent + 2, child))
}

fn value(name: &str, text: &str) -> String {
    let is_in = |names: &str| names.split(' ').any(|one| one == name);
    if is_in(PROTOCOL_VALUES) && text.len() <= MAX_VALUE_LEN && !text.contains('@') {
        format!("{text:?}")
    } else if is_in(IDS) && text.len() <= MAX_ID_LEN {
        format!("#{:.8}", blake3::hash(text.as_bytes()).to_hex().as_str())
    } else if name.ends_with("Password") {
        // Even the length of a password is a secret.
        "(omitted)".to_owned()
    } else {
        format!("({} bytes)", text.len())
    }
}

fn shorten(text: &str) -> &str {
    text.get(..text.floor_char_boundary(MAX_VALUE_LEN)).unwrap_or_default()
}
