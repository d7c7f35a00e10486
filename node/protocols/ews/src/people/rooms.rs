//! GetRoomLists and GetRooms. The directory has no room lists, so the rooms of each domain form one.

use std::collections::BTreeMap;

use posthouse_directory::{AccountKindView, ResourceKind};
use posthouse_exchange::contact::Field;
use posthouse_items::people::visible_entry;

use super::{Person, mailbox, resolve::NO_RESULTS};
use crate::{
    error::Result,
    response,
    session::Session,
    xml::{Element, ElementExt, Xml, m, t},
};

/// Clients identify a list by an address. This one receives no mail.
const LIST_PREFIX: &str = "all-rooms@";

pub(crate) async fn get_room_lists(session: &Session, _: &Element) -> Result<Xml> {
    let lists = rooms_by_domain(session).into_keys().map(|domain| {
        mailbox(t("Address"), &domain, &format!("{LIST_PREFIX}{domain}"), "PublicDL")
    });
    Ok(response::message("GetRoomListsResponse", Ok(vec![m("RoomLists").with_all(lists)])))
}

pub(crate) async fn get_rooms(session: &Session, request: &Element) -> Result<Xml> {
    let address = request.child_named("RoomList").and_then(|list| list.text_of("EmailAddress"));
    let address = address.unwrap_or_default().to_lowercase();
    let domain = address.strip_prefix(LIST_PREFIX);
    let rooms = domain.and_then(|domain| rooms_by_domain(session).remove(domain));
    let content = rooms.ok_or(NO_RESULTS).map(|mut rooms| {
        rooms.sort_by_cached_key(|room| room.contact.get(Field::FileAs).to_lowercase());
        let rooms = rooms.iter().map(|room| t("Room").with(room.mailbox(t("Id"))));
        vec![m("Rooms").with_all(rooms)]
    });
    Ok(response::message("GetRoomsResponse", content))
}

/// Returns the rooms in the user's address list, by the domain of their primary address.
fn rooms_by_domain(session: &Session) -> BTreeMap<String, Vec<Person>> {
    let resources = session.service.directory.rooms().into_iter();
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for entry in resources.filter_map(|id| visible_entry(session, id)) {
        let account = entry.view();
        if matches!(&account.kind, AccountKindView::Resource(one) if one.kind == ResourceKind::Room)
            && let Some((_, domain)) = account.primary_address().rsplit_once('@')
        {
            all.entry(domain.to_lowercase()).or_default().push(entry.clone().into());
        }
    }
    all
}
