//! The context of one request: the server, the user and the device.

use std::{ops::Deref, sync::Arc};

use posthouse_devices::DeviceId;
use posthouse_directory::AccountId;
use posthouse_items::ItemSession;

use crate::{
    ActiveSync,
    request_line::{RequestLine, Version},
};

#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) server: Arc<ActiveSync>,
    /// Its salt is the id of the device.
    pub(crate) items: ItemSession,
    pub(crate) line: RequestLine,
    /// A quarantined device sees its folders, but no items.
    pub(crate) is_quarantined: bool,
}

impl Deref for Session {
    type Target = ItemSession;

    fn deref(&self) -> &ItemSession {
        &self.items
    }
}

impl Session {
    pub(crate) fn version(&self) -> Version {
        self.line.version
    }

    pub(crate) fn device(&self) -> DeviceId {
        DeviceId(self.salt)
    }

    pub(crate) fn device_key(&self) -> (AccountId, DeviceId) {
        (self.account().id, self.device())
    }

    /// Returns whether the client is classic Outlook for Windows.
    pub(crate) fn is_outlook(&self) -> bool {
        self.line.device_type.starts_with("WindowsOutlook")
    }
}
