//! The TLS server certificates that clients see. At first start they are issued by the built-in CA.
//! Custom files on this node, or a certificate shared by all nodes, take precedence.
//!
//! Some old clients support only RSA keys or only ECDSA keys, or have no secure cipher suite for
//! one of the two. The node therefore has a certificate of each key type, and issues any type that
//! is not configured.

pub(crate) mod ca;

use std::{
    fs,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    path::Path,
    process::{Command, Stdio},
    time::SystemTime,
};

use anyhow::{Context, Result, ensure};
use posthouse_auth::{CertificateInfo, PemPair, ServerTls, key_type};
use posthouse_cluster::Environment;
use posthouse_datadir::{
    tls::{CUSTOM, NODE_CERT, NODE_CERT_RSA, SHARED, SHARED_SECOND},
    write_file,
};
use posthouse_directory::GuardedTime;
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair, SanType, SerialNumber};
use time::{Duration, OffsetDateTime};
use zeroize::Zeroizing;

/// Clients reject server certificates with a longer validity period.
const LEAF_VALIDITY_DAYS: i64 = 397;
/// A certificate is renewed when fewer days remain, which is before any expiry warning is sent.
const RENEW_BEFORE_DAYS: i64 = 40;

/// Loads or issues the certificates of a node that clients reach as `host`. The host name is empty
/// before set-up.
pub fn prepare(folder: &Path, host: &str) -> Result<ServerTls> {
    let (first, others) = load_or_issue(folder, host, &[])?;
    let others: Vec<PemPair<'_>> = others.iter().map(CertifiedKeyPem::as_pem).collect();
    ServerTls::with_certificates(first.as_pem(), &others)
        .context("the node's certificate cannot be used")
}

/// Reloads the certificate files. If they are unusable, the current certificates remain in use.
/// `extra_names` are additional names for certificates issued by the built-in CA.
pub fn reload(folder: &Path, host: &str, extra_names: &[String], tls: &ServerTls) -> Result<()> {
    let (first, others) = load_or_issue(folder, host, extra_names)?;
    let others: Vec<PemPair<'_>> = others.iter().map(CertifiedKeyPem::as_pem).collect();
    tls.replace_with(first.as_pem(), &others)
        .context("the new certificate cannot be used; the current certificate remains in use")
}

/// Generates the RSA key for certificates of the built-in CA, which can take several seconds.
/// Returns false if the key already exists.
pub(crate) fn ensure_rsa_key(folder: &Path) -> Result<bool> {
    let path = folder.join(NODE_CERT_RSA.1);
    if fs::read(&path).is_ok_and(|key| key_type(&key).ok() == Some("RSA")) {
        return Ok(false);
    }
    // ring cannot generate RSA keys.
    let openssl = Command::new("openssl")
        .args(["genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"])
        .stdin(Stdio::null())
        .output();
    let output = openssl
        .context("openssl is not installed: old clients that support only RSA cannot connect")?;
    let key = Zeroizing::new(output.stdout);
    let kind = key_type(&key).ok().filter(|_| output.status.success());
    ensure!(
        kind == Some("RSA"),
        "openssl failed to generate an RSA key: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    write_file(&path, &key, true)?;
    Ok(true)
}

/// Returns the latest modification time of the custom certificate files, for change detection.
pub(crate) fn custom_files_modified(folder: &Path) -> Option<SystemTime> {
    let at = |name: &str| fs::metadata(folder.join(name)).and_then(|m| m.modified()).ok();
    at(CUSTOM.0).max(at(CUSTOM.1))
}

/// A certificate chain and its private key, in PEM format.
struct CertifiedKeyPem {
    chain: Vec<u8>,
    key: Vec<u8>,
}

impl CertifiedKeyPem {
    fn read(folder: &Path, (chain, key): (&str, &str)) -> Result<Self> {
        let read = |name: &str| posthouse_text::read_file(&folder.join(name));
        let pair = crate::chain::read_pair(&read(chain)?, &Zeroizing::new(read(key)?))?;
        Ok(Self { chain: pair.certificate.into_bytes(), key: pair.key.as_bytes().to_vec() })
    }

    fn as_pem(&self) -> PemPair<'_> {
        (&self.chain, &self.key)
    }
}

/// Returns the primary certificate and the alternatives: the configured certificates, plus one from
/// the built-in CA for each missing key type. Only an unusable primary certificate is an error.
fn load_or_issue(
    folder: &Path,
    host: &str,
    extra_names: &[String],
) -> Result<(CertifiedKeyPem, Vec<CertifiedKeyPem>)> {
    let exists =
        |(cert, key): (&str, &str)| folder.join(cert).exists() && folder.join(key).exists();
    let configured: &[(&str, &str)] = match () {
        () if exists(CUSTOM) => &[CUSTOM],
        () if exists(SHARED) && exists(SHARED_SECOND) => &[SHARED, SHARED_SECOND],
        () if exists(SHARED) => &[SHARED],
        () => &[],
    };
    let mut pairs: Vec<CertifiedKeyPem> = Vec::new();
    for files in configured {
        add_if_usable(&mut pairs, *files, CertifiedKeyPem::read(folder, *files))?;
    }
    let kinds: Vec<_> = pairs.iter().filter_map(|pair| key_type(&pair.key).ok()).collect();
    for (files, kind) in [(NODE_CERT, "ECDSA"), (NODE_CERT_RSA, "RSA")] {
        if kinds.contains(&kind)
            || (files == NODE_CERT_RSA && !folder.join(NODE_CERT_RSA.1).exists())
        {
            continue;
        }
        let issued = match is_up_to_date(&folder.join(files.0), host, extra_names) {
            true => Ok(()),
            false => issue(folder, files, host, extra_names),
        };
        add_if_usable(
            &mut pairs,
            files,
            issued.and_then(|()| CertifiedKeyPem::read(folder, files)),
        )?;
    }
    let first = pairs.remove(0);
    Ok((first, pairs))
}

/// Adds a certificate if it is usable. An unusable certificate is an error only if `pairs` is still
/// empty.
fn add_if_usable(
    pairs: &mut Vec<CertifiedKeyPem>,
    (name, _): (&str, &str),
    loaded: Result<CertifiedKeyPem>,
) -> Result<()> {
    let loaded = loaded.and_then(|pair| {
        ServerTls::new(&pair.chain, &pair.key)?;
        Ok(pair)
    });
    match loaded.with_context(|| format!("{name} cannot be used")) {
        Ok(pair) => pairs.push(pair),
        Err(error) if pairs.is_empty() => return Err(error),
        Err(error) => {
            tracing::warn!(target: "warning", "some old clients may not be able to connect: {error:#}");
        }
    }
    Ok(())
}

/// Returns whether the certificate at `path` exists, covers all names and is not due for renewal.
fn is_up_to_date(path: &Path, host: &str, extra_names: &[String]) -> bool {
    let Ok(found) = fs::read(path).map(|pem| CertificateInfo::from_pem(&pem)) else { return false };
    let Ok(found) = found else { return false };
    let now = OffsetDateTime::now_utc().unix_timestamp();
    let is_valid_long_enough = found.validity.1 - now > RENEW_BEFORE_DAYS * 86_400;
    // A clock that has been reset must not replace a certificate that clients accept.
    let has_started = found.validity.0 <= now || now < GuardedTime::EARLIEST.seconds() as i64;
    has_started
        && is_valid_long_enough
        && (host.is_empty() || found.matches_host(host))
        && extra_names.iter().all(|name| found.matches_host(name))
}

fn issue(folder: &Path, files: (&str, &str), host: &str, extra_names: &[String]) -> Result<()> {
    let issuer = ca::load_or_create(folder)?;
    let own = Some(host.to_owned()).filter(|host| !host.is_empty());
    let mut names: Vec<String> = own.into_iter().chain(extra_names.iter().cloned()).collect();
    names.push("localhost".to_owned());
    names.dedup();
    let mut params = CertificateParams::new(names)?;
    for address in [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)] {
        params.subject_alt_names.push(SanType::IpAddress(address));
    }
    let common_name = if host.is_empty() { "Posthouse set-up" } else { host };
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.serial_number = Some(new_serial_number());
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    // RFC 5280 §4.2.1.1 requires this extension, and Python 3.13 rejects certificates without it.
    params.use_authority_key_identifier_extension = true;
    let now = OffsetDateTime::now_utc();
    params.not_before = now - Duration::days(1);
    params.not_after = now + Duration::days(LEAF_VALIDITY_DAYS);
    // The key is kept so that published TLSA records stay valid.
    let key_path = folder.join(files.1);
    let key = match read_key(&key_path) {
        Err(_) if files != NODE_CERT_RSA => {
            let key = crate::generate_key()?;
            write_file(&key_path, key.serialize_pem().as_bytes(), true)?;
            key
        }
        key => key?,
    };
    let certificate = params.signed_by(&key, &issuer)?;
    write_file(&folder.join(files.0), certificate.pem().as_bytes(), false)
}

fn read_key(path: &Path) -> Result<KeyPair> {
    Ok(KeyPair::from_pem(&Zeroizing::new(posthouse_text::read_file(path)?))?)
}

/// Returns a random serial number. The default depends only on the key, which renewals keep, and
/// some clients reject a second certificate with the same issuer and serial number.
fn new_serial_number() -> SerialNumber {
    SerialNumber::from_slice(&Environment::real().random.u128().to_be_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_is_reused_until_host_name_changes() {
        let folder = tempfile::tempdir().unwrap();
        let first = prepare(folder.path(), "mail.example.test").unwrap().end_point();
        assert_eq!(prepare(folder.path(), "mail.example.test").unwrap().end_point(), first);
        assert_ne!(prepare(folder.path(), "mx.example.test").unwrap().end_point(), first);
    }

    #[test]
    fn certificate_from_the_future_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let host = "mail.example.test";
        prepare(folder.path(), host).unwrap();
        let mut params = CertificateParams::new(vec![host.into()]).unwrap();
        params.not_before = OffsetDateTime::now_utc() + Duration::days(365);
        let key = read_key(&folder.path().join(NODE_CERT.1)).unwrap();
        fs::write(folder.path().join(NODE_CERT.0), params.self_signed(&key).unwrap().pem())
            .unwrap();
        let presented = prepare(folder.path(), host).unwrap().certificate_info().unwrap();
        assert!(presented.validity.0 < OffsetDateTime::now_utc().unix_timestamp());
    }

    #[test]
    fn reissued_certificate_keeps_its_key_unless_the_key_is_damaged() {
        let folder = tempfile::tempdir().unwrap();
        let issue_for = |host| prepare(folder.path(), host).unwrap().certificate_info().unwrap();
        let (first, second) = (issue_for("a.example.test"), issue_for("b.example.test"));
        assert_ne!(second.fingerprint, first.fingerprint);
        assert_eq!(second.spki_hash, first.spki_hash);
        fs::write(folder.path().join(NODE_CERT.1), "damaged").unwrap();
        assert_ne!(issue_for("c.example.test").spki_hash, first.spki_hash);
    }

    #[test]
    fn reload_uses_custom_files_and_ignores_invalid_ones() {
        let folder = tempfile::tempdir().unwrap();
        let tls = prepare(folder.path(), "mail.example.test").unwrap();
        let first = tls.end_point();
        for name in [CUSTOM.0, CUSTOM.1] {
            fs::write(folder.path().join(name), "broken").unwrap();
        }
        assert!(reload(folder.path(), "mail.example.test", &[], &tls).is_err());
        assert_eq!(tls.end_point(), first);
        let key = KeyPair::generate().unwrap();
        let created = CertificateParams::new(vec!["mail.example.test".into()]).unwrap();
        let created = created.self_signed(&key).unwrap();
        // Windows tools save UTF-8 with a byte order mark, or UTF-16.
        fs::write(folder.path().join(CUSTOM.0), format!("\u{feff}{}", created.pem())).unwrap();
        let key = format!("\u{feff}{}", key.serialize_pem());
        let key: Vec<u8> = key.encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(folder.path().join(CUSTOM.1), key).unwrap();
        reload(folder.path(), "mail.example.test", &[], &tls).unwrap();
        assert_ne!(tls.end_point(), first);
    }

    #[test]
    fn extra_names_reissue_certificate_only_once() {
        let folder = tempfile::tempdir().unwrap();
        let tls = prepare(folder.path(), "n1.example.test").unwrap();
        let extra_names = ["mail.example.test".to_owned()];
        reload(folder.path(), "n1.example.test", &extra_names, &tls).unwrap();
        let first = tls.end_point();
        let created = CertificateInfo::from_pem(
            &fs::read(posthouse_datadir::tls::active_certificate(folder.path()).0).unwrap(),
        )
        .unwrap();
        assert_eq!(created.names, ["n1.example.test", "mail.example.test", "localhost"]);
        reload(folder.path(), "n1.example.test", &extra_names, &tls).unwrap();
        assert_eq!(tls.end_point(), first);
        assert_eq!(prepare(folder.path(), "n1.example.test").unwrap().end_point(), first);
    }

    #[test]
    fn rsa_and_ecdsa_certificates_are_always_available() {
        let folder = tempfile::tempdir().unwrap();
        let host = "mail.example.test";
        let tls = prepare(folder.path(), host).unwrap();
        assert_eq!(tls.key_types(), ["ECDSA"]);
        assert!(ensure_rsa_key(folder.path()).unwrap());
        assert!(!ensure_rsa_key(folder.path()).unwrap());
        reload(folder.path(), host, &[], &tls).unwrap();
        assert_eq!(tls.key_types(), ["ECDSA", "RSA"]);
        let read = |name: &str| fs::read(folder.path().join(name)).unwrap();
        let own = read(NODE_CERT_RSA.0);
        assert!(CertificateInfo::from_pem(&own).unwrap().matches_host(host));
        // A new host name yields a new certificate for the same key.
        reload(folder.path(), "mx.example.test", &[], &tls).unwrap();
        assert_ne!(read(NODE_CERT_RSA.0), own);

        let install = |files: (&str, &str), key: &KeyPair| {
            let created =
                CertificateParams::new(vec![host.into()]).unwrap().self_signed(key).unwrap();
            fs::write(folder.path().join(files.1), key.serialize_pem()).unwrap();
            fs::write(folder.path().join(files.0), created.pem()).unwrap();
        };
        let rsa = KeyPair::from_pem(std::str::from_utf8(&read(NODE_CERT_RSA.1)).unwrap()).unwrap();
        let ecdsa = KeyPair::generate().unwrap();
        for (first, second, kinds) in [
            (&rsa, None, ["RSA", "ECDSA"]),
            (&ecdsa, None, ["ECDSA", "RSA"]),
            (&rsa, Some(&ecdsa), ["RSA", "ECDSA"]),
        ] {
            install(SHARED, first);
            if let Some(second) = second {
                install(SHARED_SECOND, second);
            }
            reload(folder.path(), host, &[], &tls).unwrap();
            assert_eq!(tls.key_types(), kinds);
        }
    }

    #[test]
    fn unusable_secondary_certificate_does_not_prevent_startup() {
        let folder = tempfile::tempdir().unwrap();
        let (folder, host) = (folder.path(), "mail.example.test");
        fs::write(folder.join(NODE_CERT_RSA.1), "damaged").unwrap();
        assert_eq!(prepare(folder, host).unwrap().key_types(), ["ECDSA"]);
        assert!(ensure_rsa_key(folder).unwrap());
        let tls = prepare(folder, host).unwrap();
        assert_eq!(tls.key_types(), ["ECDSA", "RSA"]);

        // A custom certificate is configured and the node cannot write its own, as in a read-only
        // directory.
        for (from, to) in [(NODE_CERT_RSA.0, CUSTOM.0), (NODE_CERT_RSA.1, CUSTOM.1)] {
            fs::rename(folder.join(from), folder.join(to)).unwrap();
        }
        for name in [NODE_CERT.0, NODE_CERT.1] {
            fs::remove_file(folder.join(name)).unwrap();
            fs::create_dir(folder.join(name)).unwrap();
        }
        assert_eq!(prepare(folder, host).unwrap().key_types(), ["RSA"]);
    }

    #[test]
    fn keys_are_readable_by_their_owner_only() {
        use std::os::unix::fs::PermissionsExt;
        let folder = tempfile::tempdir().unwrap();
        prepare(folder.path(), "mail.example.test").unwrap();
        for name in ["key.pem", "ca-key.pem"] {
            let mode = fs::metadata(folder.path().join(name)).unwrap().permissions().mode();
            assert_eq!(mode & 0o077, 0, "{name}");
        }
    }
}
