//! The text of the automatic reply that the leaver policy sends.

use posthouse_directory::{Account, Directory, LeaverStep};
use posthouse_store::Stores;

use super::{Catalogue, Text};
use crate::template;

const NAME: &str = "name";
const PLACEHOLDERS: [&str; 3] = [NAME, "manager", "manager_address"];

/// Checks the placeholders of an administrator's text. The error names those that exist.
pub fn check_leaver_reply(text: &str) -> Result<(), String> {
    match template::placeholders(text).find(|name| !PLACEHOLDERS.contains(name)) {
        Some(unknown) => Err(format!(
            "{{{unknown}}} is not a placeholder: use {}",
            template::list(PLACEHOLDERS.into_iter())
        )),
        None => Ok(()),
    }
}

/// Returns the reply for a leaver, or `None` if the policy sends none.
pub(crate) async fn leaver_reply(
    directory: &Directory,
    stores: &Stores,
    leaver: &Account,
) -> Option<String> {
    if !directory.is_leaver_step_in_force(leaver.id, LeaverStep::Reply) {
        return None;
    }
    let own = directory.leaver_steps(leaver.domain).ok()?.reply_text;
    let manager = directory.leaver_manager(leaver.id).and_then(|id| directory.account(id));
    // The reply goes to external senders, so it names nobody whom the address book hides.
    let contact = manager.filter(|manager| manager.published).and_then(|manager| {
        Some((manager.display_name_or_login().to_owned(), directory.address_of(&manager)?))
    });
    let texts = Catalogue::for_account(directory, stores, leaver.id).await;
    let contact = contact.as_ref().map(|(name, address)| (name.as_str(), address.as_str()));
    Some(compose(&texts, &own, leaver.display_name_or_login(), contact))
}

/// `contact` is the manager's name and address. A text that needs them gives way to the standard
/// one if there is no manager.
fn compose(texts: &Catalogue, own: &str, name: &str, contact: Option<(&str, &str)>) -> String {
    let is_usable = contact.is_some() || template::placeholders(own).all(|one| one == NAME);
    let template = match contact {
        _ if is_usable && !own.is_empty() => own,
        Some(_) => texts.get(Text::LeaverReplyWithManager),
        None => texts.get(Text::LeaverReply),
    };
    let (manager, address) = contact.unwrap_or_default();
    template::fill(template, |wanted| {
        let mut values = PLACEHOLDERS.into_iter().zip([name, manager, address]);
        values.find(|(key, _)| *key == wanted).map(|(_, value)| value)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reply_names_the_manager_only_if_there_is_one() {
        let ben = Some(("Ben", "ben@example.test"));
        for (own, contact, expected) in [
            ("", None, "Anna does not read this mailbox at present."),
            ("", ben, "at present. Please contact Ben (ben@example.test)."),
            ("{name} has left.", None, "Anna has left."),
            ("Write to {manager_address}.", ben, "Write to ben@example.test."),
            ("Write to {manager_address}.", None, "Anna does not read this mailbox at present."),
        ] {
            assert_eq!(check_leaver_reply(own), Ok(()));
            let reply = compose(&Catalogue::default(), own, "Anna", contact);
            assert!(reply.ends_with(expected), "{reply}");
        }
        assert!(check_leaver_reply("Ask {boss}.").unwrap_err().contains("{manager}"));
    }
}
