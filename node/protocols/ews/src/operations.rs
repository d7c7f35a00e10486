//! The table of operations.

use axum::body::Body;

use crate::{
    attachments, availability, calendar, delegates,
    error::Error,
    find, folders, inbox_rules, items, messages, notifications, out_of_office, people, response,
    services,
    session::Session,
    sync, user_configuration,
    xml::{Element, ElementExt, Xml},
};

/// The body of a response.
pub(crate) enum Reply {
    Document(Xml),
    /// A sequence of envelopes.
    Stream(Body),
}

/// Executes an operation. An error of the whole request becomes its only response message, so an
/// operation whose response has another form must not return one.
pub(crate) async fn execute(session: &Session, request: &Element) -> Reply {
    let name = request.local_name();
    let result = match name {
        "GetStreamingEvents" => {
            count("GetStreamingEvents");
            notifications::get_streaming_events(session, request).map(Reply::Stream)
        }
        _ => dispatch(session, request).await.map(|mut response| {
            session.version().restrict(&mut response, request);
            Reply::Document(response)
        }),
    };
    result.unwrap_or_else(|error| Reply::Document(response::single(name, Err(error))))
}

fn count(operation: &'static str) {
    metrics::counter!("posthouse_ews_requests_total", "operation" => operation).increment(1);
}

/// The unsupported operations whose response has a list of response messages. The response of any
/// other is itself a response message, in which clients would overlook a nested error.
const UNSUPPORTED_BATCHES: &str = "ApplyConversationAction ArchiveItem CreateFolderPath \
    CreateManagedFolder CreateOrUpdateFocusedOtherOverride DeleteFocusedOtherOverride ExportItems \
    FindMailboxStatisticsByKeywords GetClientAccessToken GetConversationItems \
    GetFocusedOtherOverrides GetSpecificUserConfiguration ReportMessage SearchMailboxes \
    SetUserPhoto UpdateItemInRecoverableItems UploadItems";

fn unsupported(name: &str) -> Result<Xml, Error> {
    tracing::debug!(name, "an EWS operation is not supported");
    metrics::counter!("posthouse_ews_unsupported_total", "kind" => "operation").increment(1);
    let error = Error::new("ErrorInvalidOperation", format!("The server does not support {name}."));
    if UNSUPPORTED_BATCHES.split(' ').any(|one| one == name) {
        return Err(error);
    }
    Ok(response::message(format!("{name}Response"), Err(error)))
}

macro_rules! operations {
    ($($name:literal => $handler:path,)*) => {
        async fn dispatch(session: &Session, request: &Element) -> Result<Xml, Error> {
            match request.local_name() {
                $($name => {
                    count($name);
                    Box::pin($handler(session, request)).await
                })*
                name => unsupported(name),
            }
        }
    };
}

operations! {
    "GetFolder" => folders::get_folder,
    "FindFolder" => folders::find_folder,
    "CreateFolder" => folders::create_folder,
    "UpdateFolder" => folders::update_folder,
    "DeleteFolder" => folders::delete_folder,
    "MoveFolder" => folders::move_folder,
    "CopyFolder" => folders::copy_folder,
    "EmptyFolder" => folders::empty_folder,
    "SyncFolderHierarchy" => sync::sync_folder_hierarchy,
    "SyncFolderItems" => sync::sync_folder_items,
    "GetItem" => items::get_item,
    "CreateItem" => items::create_item,
    "UpdateItem" => items::update_item,
    "DeleteItem" => items::delete_item,
    "MoveItem" => items::move_item,
    "CopyItem" => items::copy_item,
    "SendItem" => messages::send_item,
    "MarkAllItemsAsRead" => messages::mark_all_items_as_read,
    "MarkAsJunk" => messages::mark_as_junk,
    "FindItem" => find::find_item,
    "GetAttachment" => attachments::get_attachment,
    "CreateAttachment" => attachments::create_attachment,
    "DeleteAttachment" => attachments::delete_attachment,
    "Subscribe" => notifications::subscribe,
    "GetEvents" => notifications::get_events,
    "Unsubscribe" => notifications::unsubscribe,
    "ResolveNames" => people::resolve_names,
    "ExpandDL" => people::expand_dl,
    "FindPeople" => people::find_people,
    "GetPersona" => people::get_persona,
    "GetUserPhoto" => people::get_user_photo,
    "GetRoomLists" => people::get_room_lists,
    "GetRooms" => people::get_rooms,
    "GetUserOofSettingsRequest" => out_of_office::get_user_oof_settings,
    "SetUserOofSettingsRequest" => out_of_office::set_user_oof_settings,
    "GetInboxRules" => inbox_rules::get_inbox_rules,
    "UpdateInboxRules" => inbox_rules::update_inbox_rules,
    "GetUserAvailabilityRequest" => availability::get_user_availability,
    "GetServerTimeZones" => calendar::get_server_time_zones,
    "GetDelegate" => delegates::get_delegate,
    "AddDelegate" => delegates::add_delegate,
    "UpdateDelegate" => delegates::update_delegate,
    "RemoveDelegate" => delegates::remove_delegate,
    "GetUserConfiguration" => user_configuration::get_user_configuration,
    "CreateUserConfiguration" => user_configuration::create_user_configuration,
    "UpdateUserConfiguration" => user_configuration::update_user_configuration,
    "DeleteUserConfiguration" => user_configuration::delete_user_configuration,
    "ConvertId" => services::convert_id,
    "GetAppManifests" => services::get_app_manifests,
    "GetAppMarketplaceUrl" => services::get_app_marketplace_url,
    "GetServiceConfiguration" => services::get_service_configuration,
    "GetMailTips" => services::get_mail_tips,
    "GetPasswordExpirationDate" => services::get_password_expiration_date,
}
