//! Pins the document spaces of the directory and the JSON that is stored in them.
//!
//! A line of `documents.txt` has the form `SPACE = JSON` or `SPACE/KIND = JSON`. Every stored
//! sample must keep all its values when it is decoded and encoded again. When a type gains a
//! field, its old samples stay, and samples with the new field are added.
//!
//! The generator cannot produce tagged enums, flattened fields or untyped JSON. The samples of
//! such types are written by hand, with one sample for each variant.

use std::collections::BTreeMap;

use posthouse_activesync::stored as activesync;
use posthouse_archive as archive;
use posthouse_auth as auth;
use posthouse_directory::{self as directory, DocumentSpace};
use posthouse_filter::rules;
use posthouse_migration as migration;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};

use super::{GoldenFile, assert_facts, finish, generator};

/// The type of one kind of document.
struct Format {
    /// The suffix that distinguishes the kinds of one space in the golden file.
    kind: &'static str,
    generated: Option<Vec<Value>>,
    reencode: fn(&str) -> serde_json::Result<Value>,
}

fn json<T: Serialize + DeserializeOwned>(kind: &'static str) -> Format {
    let encode = |value| serde_json::to_value::<T>(value).unwrap();
    let samples = generator::samples::<T>().ok();
    Format {
        kind,
        generated: samples.map(|samples| samples.values.into_values().map(encode).collect()),
        reencode: |text| serde_json::to_value(serde_json::from_str::<T>(text)?),
    }
}

/// The match is exhaustive, so a new space does not compile until it is listed here.
fn formats(space: DocumentSpace) -> Vec<Format> {
    match space {
        DocumentSpace::Credential => vec![
            json::<auth::stored::AppPassword>("/app password"),
            json::<auth::RegisteredCertificate>("/certificate"),
            json::<auth::stored::NtHash>("/nt hash"),
            json::<auth::stored::ObservedPassword>("/observed password"),
            json::<auth::stored::PasswordRecord>("/password"),
            json::<auth::stored::ReportedPassword>("/reported password"),
            json::<auth::stored::ScramKeys>("/scram"),
            json::<auth::stored::SessionEpoch>("/sessions"),
            json::<auth::stored::Totp>("/totp"),
        ],
        DocumentSpace::SourceOptions => vec![json::<posthouse_sources::SourceOptions>("")],
        DocumentSpace::ScimToken => vec![json::<posthouse_scim::TokenHash>("")],
        DocumentSpace::ScimResource => vec![json::<posthouse_scim::StoredResource>("")],
        DocumentSpace::LeaverPolicy => vec![json::<directory::LeaverPolicy>("")],
        DocumentSpace::Addressing => vec![json::<directory::Addressing>("")],
        DocumentSpace::Forwarding => vec![json::<directory::Forwarding>("")],
        DocumentSpace::FormerEntry => vec![json::<directory::FormerEntry>("")],
        DocumentSpace::MergedAccount => vec![json::<directory::MergedAccount>("")],
        DocumentSpace::LeaverSteps => vec![json::<directory::LeaverSteps>("")],
        DocumentSpace::LeaverExemption => vec![json::<directory::LeaverExemption>("")],
        DocumentSpace::Departure => vec![json::<directory::Departure>("")],
        DocumentSpace::Template => vec![json::<posthouse_api::stored::Template>("")],
        DocumentSpace::MachineAccount => vec![json::<posthouse_sources::join::Machine>("")],
        DocumentSpace::AccessRule => vec![json::<auth::AccessRule>("")],
        DocumentSpace::TwoFactorPolicy => vec![json::<auth::TwoFactorPolicy>("")],
        DocumentSpace::Passkey => vec![json::<auth::Passkey>("")],
        DocumentSpace::ApiToken => vec![json::<auth::stored::ApiToken>("")],
        DocumentSpace::OidcProvider => vec![json::<auth::OidcProvider>("")],
        DocumentSpace::OidcLink => vec![json::<auth::OidcLink>("")],
        DocumentSpace::Proxy => vec![json::<auth::stored::Proxy>("")],
        DocumentSpace::MailLimits => vec![json::<directory::MailLimits>("")],
        DocumentSpace::MailboxTransfer => vec![json::<directory::MailboxTransfer>("")],
        DocumentSpace::DynamicGroup => vec![json::<directory::DynamicGroup>("")],
        DocumentSpace::SendAs => vec![json::<directory::SendAs>("")],
        DocumentSpace::DismissedMatch => vec![json::<directory::DismissedMatch>("")],
        DocumentSpace::SourceAttributes => vec![json::<directory::SourceAttributes>("")],
        DocumentSpace::AccountStates => vec![json::<directory::AccountStates>("")],
        DocumentSpace::SenderRestrictions => vec![json::<directory::SenderRestrictions>("")],
        DocumentSpace::Relay | DocumentSpace::SplitDomain => vec![json::<directory::Relay>("")],
        DocumentSpace::SenderList => vec![json::<rules::SenderList>("")],
        DocumentSpace::MailRules => vec![json::<Vec<rules::MailRule>>("")],
        DocumentSpace::SpamScoring => {
            vec![json::<posthouse_filter::spam_score::ScoringConfig>("")]
        }
        DocumentSpace::SieveScript => vec![
            json::<rules::StoredScript>(""),
            json::<posthouse_jmap::stored::SieveScript>("/jmap"),
            // The rule editor stores its state inside the script that it generates.
            json::<rules::UserRules>("/rule editor"),
        ],
        DocumentSpace::EarlyReply | DocumentSpace::OpenInvitation => {
            vec![json::<posthouse_calendar::KeptMessage>("")]
        }
        DocumentSpace::RemovedCollection => vec![json::<posthouse_collection::RemovedAccount>("")],
        DocumentSpace::RequestReceipt => vec![json::<posthouse_documents::RequestReceipt>("")],
        DocumentSpace::FolderPosition => vec![json::<posthouse_mailbox::FolderPosition>("")],
        DocumentSpace::RuleAuthor => vec![json::<posthouse_mailbox::RuleAuthor>("")],
        DocumentSpace::Networks => vec![json::<directory::NetworkGroup>("")],
        DocumentSpace::Times => vec![json::<directory::TimeRange>("")],
        DocumentSpace::MessageRemoval => vec![json::<directory::MessageRemoval>("")],
        DocumentSpace::RemovalProgress => vec![json::<directory::RemovalProgress>("")],
        DocumentSpace::RemovedEvent => vec![json::<directory::RemovedEvent>("")],
        DocumentSpace::QuarantineSummaryMark => vec![json::<directory::QuarantineSummaryMark>("")],
        DocumentSpace::SyncOmissions => vec![json::<directory::SyncOmissions>("")],
        DocumentSpace::EtrnServer => vec![json::<directory::EtrnServer>("")],
        DocumentSpace::FloatingAddress => vec![json::<directory::FloatingAddresses>("")],
        DocumentSpace::ServiceOverride => vec![json::<directory::ServiceOverride>("")],
        DocumentSpace::Share => vec![json::<directory::ShareAccess>("")],
        DocumentSpace::Inheritance => vec![json::<directory::Inheritance>("")],
        DocumentSpace::CopiedShares => vec![json::<directory::CopiedShares>("")],
        DocumentSpace::RoomStore => vec![json::<directory::StoreId>("")],
        DocumentSpace::Subscription | DocumentSpace::NotSwitched => vec![json::<bool>("")],
        // The server has no types for these documents.
        DocumentSpace::Delegate | DocumentSpace::Identity | DocumentSpace::Preferences => {
            vec![json::<Map<String, Value>>("")]
        }
        DocumentSpace::WorkingHours => vec![json::<posthouse_calendar::WorkingHoursSetting>("")],
        DocumentSpace::Booking => vec![json::<directory::BookingPolicy>("")],
        DocumentSpace::Publication => vec![json::<directory::Publication>("")],
        DocumentSpace::Appearance => {
            vec![json::<directory::Appearance>(""), json::<String>("/logo")]
        }
        DocumentSpace::RetentionHistory => vec![json::<directory::RetentionHistory>("")],
        DocumentSpace::Retention => vec![json::<directory::RetentionPolicy>("")],
        DocumentSpace::RetainedMailbox => {
            vec![json::<directory::RetainedMailbox>(""), json::<directory::StoreId>("/store")]
        }
        DocumentSpace::Archive => {
            vec![json::<archive::ArchivePolicy>(""), json::<archive::SealState>("/volume")]
        }
        DocumentSpace::Hold => vec![json::<archive::Hold>("")],
        DocumentSpace::ArchiveRight => vec![json::<archive::SearchRight>("")],
        DocumentSpace::Device => vec![json::<posthouse_devices::Device>("")],
        DocumentSpace::DeviceActivity => vec![json::<posthouse_devices::DeviceActivity>("")],
        DocumentSpace::DuplicateRecord => vec![json::<posthouse_mta::queue::DuplicateRecord>("")],
        DocumentSpace::ConversationNote => vec![json::<posthouse_mailbox::team::Note>("")],
        DocumentSpace::MessageAuthor => vec![json::<posthouse_mailbox::team::MessageAuthor>("")],
        DocumentSpace::ReplyPresence => vec![json::<posthouse_mailbox::team::Presence>("")],
        DocumentSpace::TeamSetting => vec![
            json::<posthouse_mailbox::team::Revision>("/revision"),
            json::<posthouse_mailbox::team::TeamSignature>("/signature"),
        ],
        DocumentSpace::PendingAudit => vec![json::<posthouse_documents::PendingAudit>("")],
        DocumentSpace::DeviceAccess => vec![json::<posthouse_devices::AccessState>("")],
        DocumentSpace::DeviceWipe => vec![json::<posthouse_devices::Wipe>("")],
        DocumentSpace::DeviceUser => vec![json::<posthouse_devices::UserOptions>("")],
        DocumentSpace::DeviceSyncState => vec![
            json::<activesync::CollectionState>("/collection"),
            json::<activesync::PingState>("/ping"),
            json::<activesync::Snapshot>("/snapshot"),
        ],
        DocumentSpace::ClientData => vec![
            json::<posthouse_ews::stored::Properties>("/properties"),
            json::<posthouse_ews::stored::Replacement>("/replacement"),
            json::<posthouse_ews::stored::UserConfiguration>("/user configuration"),
        ],
        DocumentSpace::DomainLimits => vec![json::<directory::DomainLimits>("")],
        DocumentSpace::DisabledServices => vec![json::<posthouse_auth::DisabledServices>("")],
        DocumentSpace::GuardedTime => vec![json::<directory::GuardedTime>("")],
        DocumentSpace::HttpProxy => vec![json::<directory::HttpProxyConfig>("")],
        DocumentSpace::UpdateConfig => vec![json::<directory::UpdateConfig>("")],
        DocumentSpace::AddressHistory => vec![json::<directory::AddressHistory>("")],
        DocumentSpace::LostAddresses => vec![json::<directory::LostAddresses>("")],
        DocumentSpace::AccountSite => vec![json::<directory::AccountSite>("")],
        DocumentSpace::SupersededRules => vec![json::<directory::SupersededRules>("")],
        DocumentSpace::SiteRules => vec![json::<directory::AccountRules>("")],
        DocumentSpace::RuleExceptions => vec![json::<directory::RuleExceptions>("")],
        DocumentSpace::StoreSite => vec![json::<directory::StoreSite>("")],
        DocumentSpace::DeletedDeviceUser => vec![json::<directory::DeletedDeviceUser>("")],
        DocumentSpace::Standby => vec![json::<directory::Standby>("")],
        DocumentSpace::ForcedRemoval => vec![json::<directory::ForcedRemoval>("")],
        DocumentSpace::ConfigHistory => vec![
            json::<posthouse_api::stored::Head>("/head"),
            json::<posthouse_api::stored::Part>("/part"),
            json::<posthouse_api::stored::Batch>("/batch"),
        ],
        DocumentSpace::ConfigPin => vec![json::<posthouse_health::pinned_file::PinnedFile>("")],
        DocumentSpace::Branch => vec![json::<directory::Branch>("")],
        DocumentSpace::FormerDomainName => vec![json::<directory::FormerDomainName>("")],
        DocumentSpace::MailingList => vec![json::<directory::MailingList>("")],
        DocumentSpace::ListMember => vec![json::<directory::ListMember>("")],
        DocumentSpace::GroupFolder => vec![json::<directory::GroupFolder>("")],
        DocumentSpace::PushSubscription => vec![json::<posthouse_push::Subscription>("")],
        DocumentSpace::InternetCalendar => {
            vec![json::<posthouse_internet_calendars::Subscription>("")]
        }
        DocumentSpace::TlsPolicy => vec![json::<posthouse_mta::PartnerTls>("")],
        DocumentSpace::Journaling => vec![json::<posthouse_mta::Journaling>("")],
        DocumentSpace::OutboundPolicy => vec![json::<posthouse_mta::queue::OutboundPolicy>("")],
        DocumentSpace::DkimPublication => vec![json::<posthouse_mta::queue::DkimPublication>("")],
        DocumentSpace::ForwardingPolicy => vec![json::<posthouse_mta::queue::ForwardingPolicy>("")],
        DocumentSpace::CollectionAccount => {
            vec![json::<posthouse_collection::CollectionAccount>("")]
        }
        DocumentSpace::CollectionResult => vec![json::<posthouse_collection::CollectionResult>("")],
        DocumentSpace::CollectionLedger => vec![json::<posthouse_collection::LedgerEntry>("")],
        DocumentSpace::Newsgroup => vec![json::<posthouse_mailbox::news::NewsgroupRecord>("")],
        DocumentSpace::Disclaimer => vec![json::<directory::Disclaimer>("")],
        DocumentSpace::NoticeTranslation => vec![json::<directory::NoticeTranslation>("")],
        DocumentSpace::EventQueue => {
            vec![json::<directory::EventQueue>(""), json::<directory::Event>("/event")]
        }
        DocumentSpace::AlertChannel => vec![json::<posthouse_alerts::Channel>("")],
        DocumentSpace::AlertSilence => vec![json::<posthouse_alerts::Silence>("")],
        DocumentSpace::BackupPlan => vec![json::<posthouse_backup::stored::BackupPlan>("")],
        DocumentSpace::Migration => vec![
            json::<migration::stored::StoredPlan>(""),
            json::<migration::stored::StoredUser>("/user"),
        ],
    }
}

#[test]
fn spaces() {
    let mut variants = generator::samples::<DocumentSpace>().unwrap().values;
    variants.retain(|position, _| !position.is_empty());
    assert_eq!(
        Vec::from_iter(variants.into_values()),
        DocumentSpace::ALL,
        "Space::ALL is incomplete"
    );

    let facts = DocumentSpace::ALL.iter().enumerate();
    let facts = facts.map(|(index, space)| format!("{index:02} {:?}", space.key()));
    assert_facts("document-spaces", facts.collect());
}

#[test]
fn samples() {
    let mut all = BTreeMap::new();
    for &space in DocumentSpace::ALL {
        for format in formats(space) {
            all.insert(format!("{}{}", space.key(), format.kind), format);
        }
    }

    let mut file = GoldenFile::open("documents");
    file.verify(|line| {
        let (name, text) = line.split_once(" = ").ok_or("The line is malformed.")?;
        let format = all.get(name).ok_or("No such kind of document exists.")?;
        let encoded = (format.reencode)(text)
            .map_err(|error| format!("The sample cannot be decoded: {error}."))?;
        match contains(&encoded, &serde_json::from_str(text).unwrap()) {
            true => Ok(()),
            false => Err(format!("The sample is now encoded as {encoded}.")),
        }
    });
    for (name, format) in all {
        let prefix = format!("{name} = ");
        let current = format.generated.unwrap_or_else(|| {
            let stored = file.lines.iter().filter_map(|line| line.strip_prefix(&prefix));
            stored.filter_map(|text| (format.reencode)(text).ok()).collect()
        });
        if current.is_empty() {
            file.violations.push(format!("{prefix}\n    ^ A sample must be written by hand."));
        }
        for mut value in current {
            assert_eq!((format.reencode)(&value.to_string()).unwrap(), value, "{name}");
            value.sort_all_objects();
            file.require(format!("{prefix}{value}"));
        }
    }
    finish([file]);
}

/// Returns whether `new` equals `old` apart from additional object members.
fn contains(new: &Value, old: &Value) -> bool {
    match (new, old) {
        (Value::Object(new), Value::Object(old)) => {
            old.iter().all(|(key, old)| new.get(key).is_some_and(|new| contains(new, old)))
        }
        (Value::Array(new), Value::Array(old)) => {
            new.len() == old.len() && new.iter().zip(old).all(|(new, old)| contains(new, old))
        }
        _ => new == old,
    }
}
