//! The tokens in links and reply addresses. A request that awaits confirmation is stored under a
//! token that is short enough for an address. An unsubscribe link is signed and stored nowhere,
//! because every copy of every post has one.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use posthouse_directory::{AccountId, Change};
use posthouse_store::{DeliveryId, MailboxId};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{List, ListError, MailingLists, Result, Trigger, bounces, unavailable};
use crate::queue::srs_key;

const REQUEST_SPACE: &str = "list request";
/// The length of a stored token in hexadecimal digits.
const TOKEN_LEN: usize = 24;
/// Longer input is refused without being decoded.
const MAX_LINK_TOKEN: usize = 512;

/// What the holder of a token can do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListAction {
    Subscribe(String),
    Unsubscribe(String),
    /// A moderator decides on the subscription of this address.
    Admit(String),
    /// A moderator decides on the held post with this release id.
    Moderate(MailboxId, DeliveryId),
}

/// The meaning of a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListRequest {
    pub list: AccountId,
    pub action: ListAction,
    /// The token, if the request is stored.
    #[serde(skip)]
    token: Option<String>,
}

impl ListRequest {
    /// Returns the change that invalidates the token.
    pub(super) fn consume(&self) -> Option<Change> {
        self.token.as_ref().map(|token| Change::PutEphemeral {
            space: REQUEST_SPACE.to_owned(),
            key: token.as_bytes().to_vec(),
            value: None,
            expires: posthouse_cluster::Timestamp(0),
            only_new: false,
        })
    }
}

/// The keys of the mailing list service, which all nodes share.
#[derive(Clone, Copy)]
pub(crate) struct Keys(pub(crate) [u8; 32]);

impl Keys {
    pub(super) fn key(&self, purpose: &str) -> [u8; 32] {
        let base = blake3::derive_key("Posthouse 2026-12-29 mailing lists", &self.0);
        *blake3::keyed_hash(&base, purpose.as_bytes()).as_bytes()
    }

    pub(crate) fn unsubscribe_token(&self, list: AccountId, member: &str) -> String {
        let payload = [list.0.as_bytes(), member.as_bytes()].concat();
        let mac = blake3::keyed_hash(&self.key("unsubscribe"), &payload);
        URL_SAFE_NO_PAD.encode([&payload[..], mac.as_bytes()].concat())
    }

    /// Returns the list and the member, or `None` if the token is malformed or forged.
    pub(crate) fn verify_unsubscribe(&self, token: &str) -> Option<(AccountId, String)> {
        let token = Some(token).filter(|token| token.len() <= MAX_LINK_TOKEN)?;
        let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
        let (payload, mac) = bytes.split_last_chunk::<32>()?;
        // BLAKE3 compares hashes in constant time.
        if blake3::keyed_hash(&self.key("unsubscribe"), payload) != *mac {
            return None;
        }
        let (list, member) = payload.split_first_chunk()?;
        Some((AccountId(Uuid::from_bytes(*list)), str::from_utf8(member).ok()?.to_owned()))
    }
}

impl MailingLists {
    pub(crate) async fn keys(&self) -> Result<Keys> {
        crate::ensure_srs_key(&self.mta.directory, &self.mta.auth).await?;
        let key = srs_key(&self.mta.auth).map(Keys);
        key.ok_or_else(|| unavailable("the key for links cannot be decrypted"))
    }

    /// Returns the envelope sender and the header fields for one member's copy of a post.
    pub(crate) fn personalise(&self, keys: &Keys, list: &List, member: &str) -> (String, String) {
        let fields = format!(
            "List-Unsubscribe: <{}/unsubscribe/{}>,\r\n <mailto:{}>\r\n\
             List-Unsubscribe-Post: List-Unsubscribe=One-Click\r\n",
            (self.public_url)(),
            keys.unsubscribe_token(list.id, member),
            list.service_address("unsubscribe"),
        );
        (bounces::verp_address(keys, list, member), fields)
    }

    /// Stores a request and returns its token, which is the same if the trigger is repeated.
    pub(super) async fn store_request(
        &self,
        list: &List,
        trigger: Trigger,
        action: ListAction,
        lifetime: Duration,
    ) -> Result<String> {
        let request = ListRequest { list: list.id, action, token: None };
        let value =
            serde_json::to_string(&request).map_err(|error| unavailable(error.to_string()))?;
        let hash = self.keys().await?.key(&format!("request {} {value}", trigger.delivery.0));
        let token: String = blake3::Hash::from(hash).to_hex().chars().take(TOKEN_LEN).collect();
        let put = Change::PutEphemeral {
            space: REQUEST_SPACE.to_owned(),
            key: token.as_bytes().to_vec(),
            value: Some(value.into_bytes()),
            expires: self.mta.env.clock.now().after(lifetime),
            only_new: false,
        };
        self.change(vec![put]).await.map(|()| token)
    }

    pub(super) fn stored_request(&self, token: &str) -> Option<ListRequest> {
        let value = self.mta.directory.ephemeral(REQUEST_SPACE, token.as_bytes())?;
        Some(ListRequest { token: Some(token.to_owned()), ..serde_json::from_slice(&value).ok()? })
    }

    /// Returns the request that a link stands for, and changes nothing.
    pub fn request_of(&self, token: &str) -> Result<ListRequest> {
        let signed = || {
            let (list, member) = Keys(srs_key(&self.mta.auth)?).verify_unsubscribe(token)?;
            Some(ListRequest { list, action: ListAction::Unsubscribe(member), token: None })
        };
        self.stored_request(token).or_else(signed).ok_or(ListError::NoRequest)
    }
}
