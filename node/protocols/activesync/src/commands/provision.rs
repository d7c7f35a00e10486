//! The Provision command (MS-ASPROV): a device fetches the policy with a temporary key, and then
//! exchanges that key and its report for the final key.

use posthouse_devices::{DeviceInformation, DeviceKey, KeyStage, Policy};

use crate::{
    admission::status,
    error::{Error, Result, status::SUCCESS},
    remote_wipe::WipeExchange,
    request_line::Version,
    session::Session,
    wbxml::{
        Element,
        tags::{provision as tag, settings},
    },
};

const POLICY_TYPE: &str = "MS-EAS-Provisioning-WBXML";

/// The status of the command if the request is incomplete.
const PROTOCOL_ERROR: u16 = 2;
/// The status values of a policy in a response.
const UNKNOWN_POLICY_TYPE: u16 = 3;
const WRONG_POLICY_KEY: u16 = 5;

pub(crate) async fn handle(session: &Session, request: &Element) -> Result<Element> {
    let (devices, key) = (&*session.server.devices, session.device_key());
    if devices.has_wipe(key) {
        let (line, client) = (&session.line, session.client);
        return WipeExchange { devices, key, line, client, is_authenticated: true }
            .provision(request)
            .await;
    }
    let wanted = request.at(&[tag::Policies, tag::Policy]).ok_or(Error::Status(PROTOCOL_ERROR))?;
    let mut response = tag::Provision.empty();
    if let Some(information) = request.child(settings::DeviceInformation) {
        device_information(session, information).await?;
        response = response.with(settings::DeviceInformation.of([settings::Status.text(SUCCESS)]));
    } else if session.version() >= Version::V14_1
        && !wanted.has(tag::Status)
        && devices.device(key).is_some_and(|device| device.information.is_none())
    {
        return Err(Error::Status(status::DEVICE_INFORMATION_REQUIRED));
    }
    let policy = Policy::load(&session.server.directory, key.0);
    let step = next_step(&policy, key, wanted)?;
    if let Step::Acknowledged { stage, refusal } = step {
        // The record only informs administrators, so a device can provision without a quorum.
        if let Err(error) = devices.set_policy_key(key, policy.key(key, stage)).await {
            tracing::debug!(%error, "cannot record the policy state");
        }
        if let Some(status) = refusal.filter(|_| !devices.is_policy_optional(&policy)) {
            return Err(Error::Status(status));
        }
    }
    let policies = tag::Policies.of([policy_element(&policy, key, step)]);
    Ok(response.with(tag::Status.text(SUCCESS)).with(policies))
}

/// Stores the content of a DeviceInformation element. The IMEI and the telephone number are not
/// needed to manage a device, so they are not stored.
pub(crate) async fn device_information(session: &Session, element: &Element) -> Result<()> {
    let set = element.child(settings::Set).ok_or(Error::Malformed)?;
    let text = |tag| set.text_of(tag).unwrap_or_default().to_owned();
    let information = DeviceInformation {
        model: text(settings::Model),
        name: text(settings::FriendlyName),
        os: text(settings::OS),
    };
    Ok(session.server.devices.set_information(session.device_key(), &information).await?)
}

/// The step of the handshake that a request has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The device asks for the policy.
    Download,
    /// The device has reported. `refusal` is the status for it if the policy is mandatory.
    Acknowledged { stage: KeyStage, refusal: Option<u16> },
    /// The request is rejected with this status of the policy.
    Rejected(u16),
}

fn next_step(policy: &Policy, key: DeviceKey, wanted: &Element) -> Result<Step> {
    if wanted.text_of(tag::PolicyType) != Some(POLICY_TYPE) {
        return Ok(Step::Rejected(UNKNOWN_POLICY_TYPE));
    }
    // Some clients repeat their current key when they ask for the policy.
    let Some(report) = wanted.text_of(tag::Status) else { return Ok(Step::Download) };
    if wanted.parse(tag::PolicyKey) != Some(policy.key(key, KeyStage::Temporary)) {
        return Ok(Step::Rejected(WRONG_POLICY_KEY));
    }
    let (stage, refusal) = match report.trim() {
        "1" => (KeyStage::Applied, None),
        "2" | "3" => (KeyStage::Partial, Some(status::NOT_FULLY_PROVISIONABLE)),
        "4" => (KeyStage::Partial, Some(status::EXTERNALLY_MANAGED_NOT_ALLOWED)),
        _ => return Err(Error::Status(PROTOCOL_ERROR)),
    };
    Ok(Step::Acknowledged { stage, refusal })
}

fn policy_element(policy: &Policy, key: DeviceKey, step: Step) -> Element {
    let with_status =
        |status: u16| tag::Policy.of([tag::PolicyType.text(POLICY_TYPE), tag::Status.text(status)]);
    let with_key = |stage| with_status(SUCCESS).with(tag::PolicyKey.text(policy.key(key, stage)));
    match step {
        Step::Download => with_key(KeyStage::Temporary).with(tag::Data.of([document(policy)])),
        Step::Acknowledged { stage, .. } => with_key(stage),
        Step::Rejected(status) => with_status(status),
    }
}

/// Encodes the policy, identically for all versions. Even an empty policy is sent as a document,
/// because some clients give up if the server says that it has none.
fn document(policy: &Policy) -> Element {
    let mut elements = vec![
        tag::DevicePasswordEnabled.flag(policy.pin.is_some()),
        tag::AttachmentsEnabled.flag(true),
    ];
    if let Some(pin) = policy.pin {
        elements.push(tag::MinDevicePasswordLength.text(pin.min_length));
        if pin.lock_minutes > 0 {
            elements.push(tag::MaxInactivityTimeDeviceLock.text(pin.lock_minutes * 60));
        }
        elements.push(tag::AllowSimpleDevicePassword.flag(pin.allows_simple));
    }
    elements.push(tag::RequireDeviceEncryption.flag(policy.requires_encryption));
    tag::EASProvisionDoc.of(elements)
}

#[cfg(test)]
mod tests {
    use posthouse_devices::{DeviceId, PinPolicy};
    use posthouse_directory::AccountId;
    use uuid::Uuid;

    use super::*;

    const DEVICE: DeviceKey = (AccountId(Uuid::from_u128(1)), DeviceId(Uuid::from_u128(2)));
    const STRICT: Policy = Policy {
        pin: Some(PinPolicy { min_length: 6, allows_simple: false, lock_minutes: 5 }),
        requires_encryption: true,
    };

    fn download() -> Element {
        tag::Policy.of([tag::PolicyType.text(POLICY_TYPE)])
    }

    fn report(key: u32, status: u16) -> Element {
        download().with(tag::PolicyKey.text(key)).with(tag::Status.text(status))
    }

    fn respond(policy: &Policy, wanted: &Element) -> Element {
        policy_element(policy, DEVICE, next_step(policy, DEVICE, wanted).unwrap())
    }

    #[test]
    fn temporary_key_is_exchanged_for_the_final_key() {
        let first = respond(&STRICT, &download());
        let sent = first.at(&[tag::Data, tag::EASProvisionDoc]).unwrap();
        assert_eq!(sent.parse(tag::MinDevicePasswordLength), Some(6));
        assert_eq!(sent.parse(tag::MaxInactivityTimeDeviceLock), Some(300));
        assert_eq!(sent.flag_of(tag::AllowSimpleDevicePassword), Some(false));
        assert_eq!(sent.flag_of(tag::RequireDeviceEncryption), Some(true));
        let second = respond(&STRICT, &report(first.parse(tag::PolicyKey).unwrap(), 1));
        assert_eq!(second.parse(tag::PolicyKey), Some(STRICT.key(DEVICE, KeyStage::Applied)));
        assert_ne!(second.text_of(tag::PolicyKey), first.text_of(tag::PolicyKey));
        assert!(!second.has(tag::Data));
    }

    #[test]
    fn empty_policy_is_sent_as_a_document_with_a_key() {
        let first = respond(&Policy::default(), &download());
        assert_eq!(first.parse(tag::Status), Some(SUCCESS));
        assert_ne!(first.parse::<u32>(tag::PolicyKey).unwrap(), 0);
        let sent = first.at(&[tag::Data, tag::EASProvisionDoc]).unwrap();
        assert_eq!(sent.flag_of(tag::DevicePasswordEnabled), Some(false));
    }

    #[test]
    fn reports_are_checked() {
        let temporary = STRICT.key(DEVICE, KeyStage::Temporary);
        let outdated = Policy::default().key(DEVICE, KeyStage::Temporary);
        let partial =
            |status| Ok(Step::Acknowledged { stage: KeyStage::Partial, refusal: Some(status) });
        for (wanted, step) in [
            (report(outdated, 1), Ok(Step::Rejected(WRONG_POLICY_KEY))),
            (report(temporary, 2), partial(139)),
            (report(temporary, 4), partial(145)),
            (report(temporary, 9), Err(Error::Status(PROTOCOL_ERROR))),
            (download().with(tag::PolicyKey.text(outdated)), Ok(Step::Download)),
            (tag::Policy.empty(), Ok(Step::Rejected(UNKNOWN_POLICY_TYPE))),
        ] {
            assert_eq!(next_step(&STRICT, DEVICE, &wanted), step, "{wanted:?}");
        }
    }
}
