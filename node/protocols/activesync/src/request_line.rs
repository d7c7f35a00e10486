//! The parameters of a request, from its plain or base64 query and its header fields (MS-ASHTTP
//! §2.2.1.1).

use axum::http::{HeaderMap, header};
use base64::{Engine, engine::general_purpose::STANDARD_NO_PAD};
use data_encoding::HEXUPPER;
use percent_encoding::percent_decode_str;

use crate::{
    error::{Error, Result, status},
    wbxml::{Tag, tags},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Version {
    V14_0,
    V14_1,
    V16_1,
}

impl Version {
    pub(crate) const ANNOUNCED: &str = "14.0,14.1,16.0,16.1";

    /// Version 16.0 is served as 16.1, of which it is a subset.
    fn from_tenths(tenths: u8) -> Option<Self> {
        match tenths {
            140 => Some(Self::V14_0),
            141 => Some(Self::V14_1),
            160 | 161 => Some(Self::V16_1),
            _ => None,
        }
    }
}

macro_rules! commands {
    ($($name:ident $code:literal $page:ident,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub(crate) enum Command {
            $($name = $code,)*
        }

        impl Command {
            pub(crate) const ALL: &[Self] = &[$(Self::$name),*];

            pub(crate) fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)* }
            }

            /// Returns the tag of the root element of requests and responses.
            pub(crate) fn root(self) -> Tag {
                match self { $(Self::$name => tags::$page::$name,)* }
            }

            /// Returns the tag of the status element below the root.
            pub(crate) fn status(self) -> Tag {
                match self { $(Self::$name => tags::$page::Status,)* }
            }
        }
    };
}

// The columns are the name, the code in a base64 query, and the code page.
commands! {
    Sync 0 air_sync,
    SendMail 1 compose,
    SmartForward 2 compose,
    SmartReply 3 compose,
    FolderSync 9 folders,
    FolderCreate 10 folders,
    FolderDelete 11 folders,
    FolderUpdate 12 folders,
    MoveItems 13 move_items,
    GetItemEstimate 14 estimate,
    MeetingResponse 15 meeting_response,
    Search 16 search,
    Settings 17 settings,
    Ping 18 ping,
    ItemOperations 19 item_operations,
    Provision 20 provision,
    ResolveRecipients 21 resolve,
    ValidateCert 22 validate_cert,
    Find 23 find,
}

const MAX_DEVICE_ID: usize = 64;
const MAX_DEVICE_TYPE: usize = 64;
const MAX_USER_AGENT: usize = 256;
const OPTIONS_PARAMETER: u8 = 7;
const ACCEPT_MULTIPART_BIT: u8 = 2;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RequestLine {
    pub(crate) command: Command,
    pub(crate) version: Version,
    /// The client has stated version 16.0, and so lacks the additions of 16.1.
    pub(crate) is_16_0: bool,
    /// The id that the device has chosen. A binary id is written in hexadecimal.
    pub(crate) device_id: String,
    pub(crate) device_type: String,
    /// The policy key, or 0 if the request has none.
    pub(crate) policy_key: u32,
    pub(crate) user_agent: String,
    /// Whether the client wants the multipart form of an ItemOperations response.
    pub(crate) accepts_multipart: bool,
}

/// The parameters as the query gives them, before validation.
#[derive(Default)]
struct Query {
    command: Option<Command>,
    version: Option<u8>,
    device_id: String,
    device_type: String,
    policy_key: Option<u32>,
    accepts_multipart: bool,
}

impl RequestLine {
    /// Returns the version that the client has stated.
    pub(crate) fn version_name(&self) -> &'static str {
        match self.version {
            Version::V14_0 => "14.0",
            Version::V14_1 => "14.1",
            Version::V16_1 if self.is_16_0 => "16.0",
            Version::V16_1 => "16.1",
        }
    }

    /// Returns whether the client is the one of the Android Open Source Project, or derives from it.
    /// Other apps state the same device type.
    pub(crate) fn is_android(&self) -> bool {
        self.device_type == "Android" && self.user_agent.starts_with("Android")
    }

    pub(crate) fn parse(query: &str, headers: &HeaderMap) -> Result<Self> {
        let field = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        let query = plain_query(query).or_else(|| base64_query(query)).ok_or(Error::BAD_REQUEST)?;
        let command = query.command.ok_or(Error::Status(status::COMMAND_NOT_SUPPORTED))?;
        let version = query
            .version
            .or_else(|| field("ms-asprotocolversion")?.trim().replace('.', "").parse().ok());
        let is_16_0 = version == Some(160);
        let version = version.and_then(Version::from_tenths).ok_or(Error::BAD_REQUEST)?;
        let is_valid = |text: &str, max| text.len() <= max && !text.contains(char::is_control);
        if query.device_id.is_empty()
            || !is_valid(&query.device_id, MAX_DEVICE_ID)
            || !is_valid(&query.device_type, MAX_DEVICE_TYPE)
        {
            return Err(Error::BAD_REQUEST);
        }
        let policy_key = query.policy_key.or_else(|| field("x-ms-policykey")?.trim().parse().ok());
        let user_agent = field(header::USER_AGENT.as_str()).unwrap_or_default();
        Ok(Self {
            command,
            version,
            is_16_0,
            device_id: query.device_id,
            device_type: query.device_type,
            policy_key: policy_key.unwrap_or(0),
            user_agent: user_agent.chars().take(MAX_USER_AGENT).collect(),
            accepts_multipart: query.accepts_multipart
                || field("ms-asacceptmultipart")
                    .is_some_and(|value| value.eq_ignore_ascii_case("T")),
        })
    }
}

fn plain_query(query: &str) -> Option<Query> {
    let parameter = |wanted: &str| {
        let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let (_, value) = pairs.find(|(name, _)| name.eq_ignore_ascii_case(wanted))?;
        Some(percent_decode_str(value).decode_utf8_lossy().into_owned())
    };
    let name = parameter("Cmd")?;
    Some(Query {
        command: Command::ALL.iter().copied().find(|one| one.name().eq_ignore_ascii_case(&name)),
        device_id: parameter("DeviceId").unwrap_or_default(),
        device_type: parameter("DeviceType").unwrap_or_default(),
        ..Query::default()
    })
}

fn base64_query(query: &str) -> Option<Query> {
    let query = percent_decode_str(query).decode_utf8().ok()?;
    let bytes = STANDARD_NO_PAD.decode(query.trim_end_matches('=')).ok()?;
    let (&[version, code, _, _], mut rest) = bytes.split_first_chunk()?;
    let device_id = take_field(&mut rest)?;
    let policy_key = take_field(&mut rest)?.try_into().ok().map(u32::from_le_bytes);
    let device_type = String::from_utf8_lossy(take_field(&mut rest)?).into_owned();
    let mut accepts_multipart = false;
    while let Some(&parameter) = rest.split_off_first() {
        if let (OPTIONS_PARAMETER, [bits]) = (parameter, take_field(&mut rest)?) {
            accepts_multipart = bits & ACCEPT_MULTIPART_BIT != 0;
        }
    }
    let device_id = match device_id.iter().all(u8::is_ascii_graphic) {
        true => String::from_utf8_lossy(device_id).into_owned(),
        false => HEXUPPER.encode(device_id),
    };
    let command = Command::ALL.iter().copied().find(|one| *one as u8 == code);
    Some(Query {
        command,
        version: Some(version),
        device_id,
        device_type,
        policy_key,
        accepts_multipart,
    })
}

/// Takes a field that is preceded by its length.
fn take_field<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = *rest.split_off_first()?;
    rest.split_off(..usize::from(length))
}

#[cfg(test)]
mod tests {
    use base64::engine::general_purpose::STANDARD;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_plain_query_is_read_in_any_letter_case() {
        let headers = [("ms-asprotocolversion", "16.1"), ("x-ms-policykey", "77")];
        let headers = headers.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        let query = "User=a%40b&deviceid=Appl1&DeviceType=iPhone&cmd=foldersync";
        let line = RequestLine::parse(query, &HeaderMap::from_iter(headers)).unwrap();
        assert_eq!((line.command, line.version), (Command::FolderSync, Version::V16_1));
        assert_eq!(
            (&*line.device_id, &*line.device_type, line.policy_key),
            ("Appl1", "iPhone", 77)
        );
    }

    #[test]
    fn version_16_0_is_served_without_the_account_wipe() {
        for (tenths, name, can_wipe) in [(160, "16.0", false), (161, "16.1", true)] {
            let query = STANDARD.encode([tenths, 0, 9, 4, 1, b'a', 0, 0]);
            let line = RequestLine::parse(&query, &HeaderMap::new()).unwrap();
            assert_eq!((line.version, line.version_name()), (Version::V16_1, name));
            assert_eq!(crate::admission::supports_account_wipe(&line), can_wipe);
        }
    }

    #[test]
    fn a_base64_query_may_have_a_binary_device_id() {
        let query =
            STANDARD.encode(b"\x8d\x13\x09\x04\x02\x00\xff\x04\x01\x02\x00\x00\x02WP\x07\x01\x02");
        let line = RequestLine::parse(&query, &HeaderMap::new()).unwrap();
        assert_eq!((line.command, line.version), (Command::ItemOperations, Version::V14_1));
        assert_eq!((&*line.device_id, &*line.device_type, line.policy_key), ("00FF", "WP", 0x201));
        assert!(line.accepts_multipart);
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn any_base64_query_is_refused_or_names_a_device(rest in prop::collection::vec(0..6_u8, 0..20)) {
            let query = STANDARD.encode([&[161, 0, 9, 4], &rest[..]].concat());
            if let Ok(line) = RequestLine::parse(&query, &HeaderMap::new()) {
                prop_assert!((1..=MAX_DEVICE_ID).contains(&line.device_id.len()));
            }
        }
    }
}
