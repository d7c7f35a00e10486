//! The states from which Anna's clients continue to synchronise.

use anyhow::{Context, Result, bail, ensure};
use posthouse_net::xml::Element;
use posthouse_tests::{
    activesync::{CALENDAR, INBOX, PhoneFolder, tags::air_sync},
    node::PASSWORD,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    ACTIVESYNC_LEVEL, EXCHANGE_LEVEL, GROUPWARE_LEVEL,
    fixture::Artefact,
    queries::{hrefs, parse_xml, status},
    server::Server,
};
use crate::node::ews::{call, find};

const NEW_UID_VALIDITY: &str = "UIDVALIDITY has changed";
const ID_ONLY: &str = "<t:BaseShape>IdOnly</t:BaseShape>";

#[derive(Debug, Deserialize, Serialize)]
pub(super) enum SyncState {
    Imap { uid_validity: u64, mod_sequence: u64 },
    Dav { token: String },
    Jmap { kind: String, state: String },
    PhoneHierarchy { policy_key: String, key: String },
    PhoneItems { policy_key: String, folder: String, key: String },
    EwsHierarchy { state: String },
    EwsItems { folder: String, state: String },
}

/// Synchronises the inbox and the calendar with every protocol that the program has.
pub(super) fn synchronise(server: &Server) -> Result<Vec<SyncState>> {
    let mut states = Vec::new();
    if server.level >= ACTIVESYNC_LEVEL {
        states.extend(synchronise_phone(server)?);
    }
    if server.level >= EXCHANGE_LEVEL {
        states.push(SyncState::EwsHierarchy {
            state: text(&ews_hierarchy(server, "")?, "SyncState")?,
        });
        for folder in ["inbox", "calendar"] {
            let state = text(&ews_items(server, folder, "")?, "SyncState")?;
            states.push(SyncState::EwsItems { folder: folder.into(), state });
        }
    }
    let anna = server.anna()?;
    if server.level >= GROUPWARE_LEVEL {
        states.push(SyncState::Dav { token: text(&dav_report(server, "")?, "sync-token")? });
        for kind in ["Email", "CalendarEvent"] {
            let response = anna.jmap(&format!("{kind}/get"), json!({ "ids": [] }))?;
            let state = response["state"].as_str().context("no state")?.into();
            states.push(SyncState::Jmap { kind: kind.into(), state });
        }
    }
    let mut imap = anna.login("anna", PASSWORD)?;
    states.push(SyncState::Imap {
        uid_validity: status(&mut imap, "INBOX", "UIDVALIDITY")?,
        mod_sequence: status(&mut imap, "INBOX", "HIGHESTMODSEQ")?,
    });
    Ok(states)
}

fn synchronise_phone(server: &Server) -> Result<Vec<SyncState>> {
    let mut phone = server.phone()?.provisioned()?;
    let policy_key = phone.connection.policy_key.clone();
    let mut states = Vec::new();
    for folder in [phone.id(INBOX), phone.id(CALENDAR)] {
        let synced = phone.sync(&folder)?;
        ensure!(!synced.items.is_empty(), "an empty folder would hide a full resynchronisation");
        let key = synced.key.clone();
        states.push(SyncState::PhoneItems { policy_key: policy_key.clone(), folder, key });
    }
    states.push(SyncState::PhoneHierarchy { policy_key, key: phone.hierarchy_key });
    Ok(states)
}

impl SyncState {
    pub(super) fn is_hierarchy(&self) -> bool {
        matches!(self, Self::PhoneHierarchy { .. } | Self::EwsHierarchy { .. })
    }

    /// Checks that the client receives `expected` changes, unless a restore must reject its state.
    pub(super) fn check(&self, server: &Server, artefact: Artefact, expected: usize) -> Result<()> {
        let rejection = self.error_after_restore().filter(|_| artefact != Artefact::DataDirectory);
        match (self.count_changes(server, artefact), rejection) {
            (Ok(count), None) if count == expected => Ok(()),
            (Ok(count), None) => bail!("{count} changes instead of {expected}"),
            (Ok(count), Some(text)) => bail!("{count} changes instead of {text}"),
            (Err(error), Some(text)) if error.to_string().contains(text) => Ok(()),
            (Err(error), _) => Err(error),
        }
    }

    /// Returns the error that makes the client start again, because a restored node may reuse ids.
    fn error_after_restore(&self) -> Option<&'static str> {
        match self {
            Self::Imap { .. } => Some(NEW_UID_VALIDITY),
            Self::Dav { .. } => Some("valid-sync-token"),
            Self::Jmap { .. } => Some("cannotCalculateChanges"),
            Self::PhoneItems { .. } => Some("Status=\"3\""),
            Self::EwsItems { .. } => Some("ErrorInvalidSyncStateData"),
            // These states describe the folders themselves instead of a position in their history.
            Self::PhoneHierarchy { .. } | Self::EwsHierarchy { .. } => None,
        }
    }

    fn count_changes(&self, server: &Server, artefact: Artefact) -> Result<usize> {
        match self {
            Self::Imap { uid_validity, mod_sequence } => {
                imap_changes(server, *uid_validity, *mod_sequence)
            }
            Self::Dav { token } => Ok(hrefs(&dav_report(server, token)?).len()),
            Self::Jmap { kind, state } => jmap_changes(server, kind, state),
            Self::PhoneHierarchy { policy_key, key } => {
                let mut phone = server.phone()?;
                phone.connection.policy_key.clone_from(policy_key);
                phone.hierarchy_key.clone_from(key);
                phone.folder_sync()
            }
            Self::PhoneItems { policy_key, folder, key } => {
                let mut phone = server.phone()?;
                phone.connection.policy_key.clone_from(policy_key);
                phone.folders.insert(
                    folder.clone(),
                    PhoneFolder { key: key.clone(), ..PhoneFolder::default() },
                );
                let response = phone.sync_once(folder, &[])?;
                Ok(response.child(air_sync::Commands).map_or(0, |all| all.children().len()))
            }
            Self::EwsHierarchy { state } => ews_folder_changes(server, artefact, state),
            Self::EwsItems { folder, state } => {
                Ok(find(&ews_items(server, folder, state)?, "Changes")?.children().count())
            }
        }
    }
}

fn text(parent: &Element, name: &str) -> Result<String> {
    Ok(find(parent, name)?.text().into_owned())
}

fn imap_changes(server: &Server, uid_validity: u64, mod_sequence: u64) -> Result<usize> {
    let examine = format!("EXAMINE INBOX (QRESYNC ({uid_validity} {mod_sequence}))");
    let response = server.anna()?.imap(&["ENABLE QRESYNC", &examine])?;
    ensure!(response.contains(&format!("[UIDVALIDITY {uid_validity}]")), NEW_UID_VALIDITY);
    Ok(response.matches(" FETCH ").count() + response.matches(" VANISHED ").count())
}

fn jmap_changes(server: &Server, kind: &str, state: &str) -> Result<usize> {
    let response =
        server.anna()?.jmap(&format!("{kind}/changes"), json!({ "sinceState": state }))?;
    let length = |list| Ok(response[list].as_array().context(list)?.len());
    ["created", "updated", "destroyed"].into_iter().map(length).sum()
}

fn dav_report(server: &Server, token: &str) -> Result<Element> {
    let dav = server.dav("anna")?;
    let request = format!(
        "<sync-collection xmlns='DAV:'><sync-token>{token}</sync-token>\
         <sync-level>1</sync-level><prop><getetag/></prop></sync-collection>"
    );
    let response = dav.send("REPORT", &format!("/dav/cal/{}/calendar/", dav.id), &[], &request)?;
    ensure!(response.status == 207, "{response:?}");
    parse_xml(&response.text)
}

fn ews_hierarchy(server: &Server, state: &str) -> Result<Element> {
    let request = format!(
        "<SyncFolderHierarchy><FolderShape>{ID_ONLY}</FolderShape>\
         <SyncState>{state}</SyncState></SyncFolderHierarchy>"
    );
    call(&server.dav("anna")?, &request)
}

fn ews_folder_changes(server: &Server, artefact: Artefact, state: &str) -> Result<usize> {
    let response = ews_hierarchy(server, state)?;
    let changes = find(&response, "Changes")?;
    // A restore gives every folder a new change key. Format 4 listed all calendars and address books
    // at the top level, so further ones get a new parent, and the default ones children.
    let is_expected = |update: &&Element| {
        let has_moved =
            |folder: &Element| matches!(folder.name.parts().1, "CalendarFolder" | "ContactsFolder");
        artefact != Artefact::DataDirectory || update.children().all(has_moved)
    };
    Ok(changes.children().count() - changes.children_named("Update").filter(is_expected).count())
}

fn ews_items(server: &Server, folder: &str, state: &str) -> Result<Element> {
    let request = format!(
        "<SyncFolderItems><ItemShape>{ID_ONLY}</ItemShape><SyncFolderId>\
         <t:DistinguishedFolderId Id='{folder}'/></SyncFolderId><SyncState>{state}</SyncState>\
         <MaxChangesReturned>512</MaxChangesReturned></SyncFolderItems>"
    );
    call(&server.dav("anna")?, &request)
}
