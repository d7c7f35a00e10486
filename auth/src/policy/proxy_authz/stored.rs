//! The stored form of a [`ProxyGrant`].

use posthouse_directory::{AccountId, Document, DocumentSpace, LIMITED_GRANT_PLACEHOLDER};
use serde::{Deserialize, Serialize};

use super::ProxyGrant;

/// A grant that is limited by service or target is stored in `limited`. Any other grant consists of
/// `networks`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StoredProxyGrant {
    networks: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    limited: Option<ProxyGrant>,
}

impl Document for StoredProxyGrant {
    const SPACE: DocumentSpace = DocumentSpace::Proxy;
    type Key = AccountId;
}

impl From<StoredProxyGrant> for ProxyGrant {
    fn from(StoredProxyGrant { networks, limited }: StoredProxyGrant) -> Self {
        limited.unwrap_or(Self { networks, ..Self::default() })
    }
}

impl From<&ProxyGrant> for StoredProxyGrant {
    fn from(grant: &ProxyGrant) -> Self {
        let ProxyGrant { networks, services, accounts, domains } = grant;
        match services.is_empty() && accounts.is_empty() && domains.is_empty() {
            true => Self { networks: networks.clone(), limited: None },
            false => Self {
                networks: LIMITED_GRANT_PLACEHOLDER.to_owned(),
                limited: Some(grant.clone()),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn stored_text_never_changes() {
        let office = || ProxyGrant { networks: "@office".into(), ..ProxyGrant::default() };
        let limited = |services: &str, accounts: &str, domains: &str| {
            format!(
                r#"{{"networks":"limited, see below","limited":{{"networks":"@office","services":[{services}],"accounts":[{accounts}],"domains":[{domains}]}}}}"#
            )
        };
        let nil = r#""00000000-0000-0000-0000-000000000000""#;
        for (grant, text) in [
            (ProxyGrant::default(), r#"{"networks":""}"#.to_owned()),
            (office(), r#"{"networks":"@office"}"#.to_owned()),
            (ProxyGrant { services: vec!["imap".into()], ..office() }, limited("\"imap\"", "", "")),
            (ProxyGrant { accounts: vec![Uuid::nil()], ..office() }, limited("", nil, "")),
            (ProxyGrant { domains: vec![Uuid::nil()], ..office() }, limited("", "", nil)),
        ] {
            assert_eq!(serde_json::to_string(&StoredProxyGrant::from(&grant)).unwrap(), text);
            let stored: StoredProxyGrant = serde_json::from_str(&text).unwrap();
            assert_eq!(ProxyGrant::from(stored), grant);
        }
    }
}
