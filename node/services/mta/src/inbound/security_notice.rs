//! Tells users and administrators that the access to an account has changed.

use posthouse_directory::{Account, AccountId};
use posthouse_store::DeliveryId;

use super::Mta;
use crate::{
    mailboxes::administrators,
    notices::{Catalogue, Text},
};

impl Mta {
    /// Tells a user and the full administrators that `by`, who is none of them, resets the user's
    /// password.
    pub async fn notify_password_reset(&self, user: &Account, by: &str) {
        let readers: Vec<_> = administrators(&self.directory).chain([user.id]).collect();
        let name = self.name_in_notice(user);
        let texts = (Text::PasswordResetSubject, Text::PasswordReset);
        self.send_security_notice(readers, texts, &[("name", &name), ("by", by)]).await;
    }

    /// Tells a user and the full administrators what a reset of the user's password has not ended.
    pub async fn notify_lasting_access(
        &self,
        user: &Account,
        forwards: &[String],
        delegates: &[String],
        shares: &[String],
        calendars: &[String],
    ) {
        let others = administrators(&self.directory).filter(|id| *id != user.id);
        let readers: Vec<_> = others.chain([user.id]).collect();
        let list = |all: &[String]| if all.is_empty() { "-".to_owned() } else { all.join(", ") };
        let [forwards, delegates, shares, calendars] =
            [forwards, delegates, shares, calendars].map(list);
        let name = self.name_in_notice(user);
        let values = [
            ("name", name.as_str()),
            ("forwards", forwards.as_str()),
            ("delegates", delegates.as_str()),
            ("shares", shares.as_str()),
            ("calendars", calendars.as_str()),
        ];
        let texts = (Text::LastingAccessSubject, Text::LastingAccess);
        self.send_security_notice(readers, texts, &values).await;
    }

    /// Tells an administrator who had only a password, and the full administrators, that a second
    /// factor was set up from `address`.
    pub async fn notify_first_second_factor(&self, user: &Account, address: &str) {
        let others = administrators(&self.directory).filter(|id| *id != user.id);
        let readers: Vec<_> = others.chain([user.id]).collect();
        let name = self.name_in_notice(user);
        let texts = (Text::FirstFactorSubject, Text::FirstFactor);
        self.send_security_notice(readers, texts, &[("name", &name), ("address", address)]).await;
    }

    /// Returns the subject and text of [`Self::notify_first_second_factor`] in English, for readers
    /// whose language is unknown.
    pub fn first_second_factor_notice(&self, user: &Account, address: &str) -> [String; 2] {
        let (texts, name) = (Catalogue::default(), self.name_in_notice(user));
        let values = [("name", name.as_str()), ("address", address)];
        [Text::FirstFactorSubject, Text::FirstFactor].map(|text| texts.format(text, &values))
    }

    fn name_in_notice(&self, user: &Account) -> String {
        self.directory.address_of(user).unwrap_or_else(|| user.name.clone())
    }

    /// A failure is only logged, because an unreachable mailbox must not prevent the change.
    async fn send_security_notice(
        &self,
        readers: Vec<AccountId>,
        (subject, text): (Text, Text),
        values: &[(&str, &str)],
    ) {
        for id in readers {
            let Some(reader) = self.directory.account(id) else { continue };
            let texts = Catalogue::for_account(&self.directory, &self.stores, id).await;
            let (subject, text) = (texts.format(subject, values), texts.format(text, values));
            let delivery = DeliveryId(self.env.random.u128());
            if let Err(error) = self.notify_user(&reader, delivery, &subject, &text).await {
                tracing::warn!(target: "security", user = ?reader.name, %error, subject,
                    "cannot deliver a security notice");
            }
        }
    }
}
