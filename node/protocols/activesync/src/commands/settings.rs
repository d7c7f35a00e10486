//! The Settings command.

mod out_of_office;

use super::provision;
use crate::{
    error::{Error, Result, status::SUCCESS},
    request_line::Version,
    session::Session,
    wbxml::{Element, tags::settings as tag},
};

const PROTOCOL_ERROR: u16 = 2;
const DENIED_BY_POLICY: u16 = 7;
const RIGHTS_MANAGEMENT_DISABLED: u16 = 168;
/// The maximum number of properties in a request, which allows a Get and a Set of each.
const MAX_PROPERTIES: usize = 10;

pub(crate) async fn handle(session: &Session, request: &Element) -> Result<Element> {
    if request.children().len() > MAX_PROPERTIES {
        return Err(Error::Status(PROTOCOL_ERROR));
    }
    let mut responses = vec![tag::Status.text(SUCCESS)];
    for property in request.children() {
        let (status, values) = match process(session, property).await {
            Ok(values) => (SUCCESS, values),
            // The schema requires this `Get` even with a failure.
            Err(Error::Status(status @ RIGHTS_MANAGEMENT_DISABLED)) => {
                (status, Some(tag::Get.empty()))
            }
            Err(Error::Status(status)) => (status, None),
            Err(Error::Malformed) => (PROTOCOL_ERROR, None),
            Err(error) => return Err(error),
        };
        responses.push(property.tag.of([tag::Status.text(status)]).with_all(values));
    }
    Ok(tag::Settings.of(responses))
}

/// Gets or sets one property, and returns the `Get` element of the response if it has one.
async fn process(session: &Session, property: &Element) -> Result<Option<Element>> {
    match (property.tag, property.child(tag::Get), property.child(tag::Set)) {
        (tag::Oof, Some(get), None) => out_of_office::get(session, get).await.map(Some),
        (tag::Oof, None, Some(set)) => out_of_office::set(session, set).await.map(|()| None),
        (tag::DeviceInformation, None, Some(_)) => {
            provision::device_information(session, property).await.map(|()| None)
        }
        // The server keeps no recovery passwords, so it can only confirm that there is none.
        (tag::DevicePassword, None, Some(set)) => match set.text_of(tag::Password) {
            None | Some("") => Ok(None),
            Some(_) => Err(Error::Status(DENIED_BY_POLICY)),
        },
        (tag::UserInformation, Some(_), None) => {
            let account = session.account();
            let addresses = session.server.directory.own_addresses(account.id);
            Ok(Some(user_information(
                session.version(),
                account.display_name_or_login(),
                &addresses,
            )))
        }
        (tag::RightsManagementInformation, ..) => Err(Error::Status(RIGHTS_MANAGEMENT_DISABLED)),
        _ => Err(Error::Malformed),
    }
}

/// Lists the user's addresses, of which the first is the primary one.
fn user_information(version: Version, name: &str, addresses: &[String]) -> Element {
    let list = tag::EmailAddresses.of(addresses.iter().map(|one| tag::SMTPAddress.text(one)));
    if version == Version::V14_0 {
        return tag::Get.of([list]);
    }
    let list = list.with_all(addresses.first().map(|one| tag::PrimarySmtpAddress.text(one)));
    tag::Get.of([tag::Accounts.of([tag::Account.of([tag::UserDisplayName.text(name), list])])])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_listed_in_the_form_of_the_version() {
        let addresses = ["anna@x.test".to_owned(), "ab@x.test".to_owned()];
        let all = tag::EmailAddresses.of(addresses.iter().map(|one| tag::SMTPAddress.text(one)));
        assert_eq!(
            user_information(Version::V14_0, "Anna", &addresses),
            tag::Get.of([all.clone()])
        );
        let get = user_information(Version::V14_1, "Anna", &addresses);
        let expected = all.with(tag::PrimarySmtpAddress.text("anna@x.test"));
        assert_eq!(get.at(&[tag::Accounts, tag::Account, tag::EmailAddresses]), Some(&expected));
    }
}
