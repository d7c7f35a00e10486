//! The TLS server certificates that clients see. At first start they are issued by the built-in CA.
//! Custom files on this node, or a certificate shared by all nodes, take precedence.
//!
//! Some old clients support only RSA keys or only ECDSA keys, or have no secure cipher suite for
//! one of the two. The node therefore has a certificate of each key type, and issues any type that
//! is not configured.

use std::{
    fs,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    path::Path,
    process::{Command, Stdio},
    time::SystemTime,
};

use anyhow::{Context, Result, ensure};
use posthouse_auth::{PemPair, Presented, ServerTls, key_kind};
use posthouse_datadir::{
    tls::{CA, CA_KEY, CUSTOM, OWN, OWN_RSA, SHARED, SHARED_SECOND},
    write_file,
};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType,
};
use time::{Duration, OffsetDateTime};
use zeroize::Zeroizing;

const CA_YEARS: i64 = 10;
/// Clients reject server certificates with a longer validity period.
const LEAF_DAYS: i64 = 397;
/// A certificate is renewed when fewer days remain, which is before any expiry warning is sent.
const RENEW_DAYS: i64 = 40;

/// Loads or issues the certificates of a node that clients reach as `host`. The host name is empty
/// before set-up.
pub(crate) fn prepare(folder: &Path, host: &str) -> Result<ServerTls> {
    let (first, others) = current(folder, host, &[])?;
    let others: Vec<PemPair<'_>> = others.iter().map(Pair::as_pem).collect();
    ServerTls::with(first.as_pem(), &others).context("the node's certificate cannot be used")
}

/// Reloads the certificate files. If they are unusable, the current certificates remain in use.
/// `extra_names` are additional names for certificates issued by the built-in CA.
pub(crate) fn reload(folder: &Path, host: &str, more: &[String], tls: &ServerTls) -> Result<()> {
    let (first, others) = current(folder, host, more)?;
    let others: Vec<PemPair<'_>> = others.iter().map(Pair::as_pem).collect();
    tls.replace_with(first.as_pem(), &others)
        .context("the new certificate cannot be used; the present one stays")
}

/// Generates the RSA key for certificates of the built-in CA, which can take several seconds.
/// Returns false if the key already exists.
pub(crate) fn make_rsa(folder: &Path) -> Result<bool> {
    let path = folder.join(OWN_RSA.1);
    if fs::read(&path).is_ok_and(|key| key_kind(&key).ok() == Some("RSA")) {
        return Ok(false);
    }
    // ring cannot generate RSA keys.
    let openssl = Command::new("openssl")
        .args(["genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"])
        .stdin(Stdio::null())
        .output();
    let made =
        openssl.context("openssl is missing: old clients that know only RSA cannot connect")?;
    let key = Zeroizing::new(made.stdout);
    let kind = key_kind(&key).ok().filter(|_| made.status.success());
    ensure!(
        kind == Some("RSA"),
        "openssl makes no RSA key: {}",
        String::from_utf8_lossy(&made.stderr).trim()
    );
    write_file(&path, &key, true)?;
    Ok(true)
}

/// Returns the latest modification time of the custom certificate files, for change detection.
pub(crate) fn custom_changed(folder: &Path) -> Option<SystemTime> {
    let at = |name: &str| fs::metadata(folder.join(name)).and_then(|m| m.modified()).ok();
    at(CUSTOM.0).max(at(CUSTOM.1))
}

/// A certificate chain and its private key, in PEM format.
struct Pair {
    chain: Vec<u8>,
    key: Vec<u8>,
}

impl Pair {
    fn read(folder: &Path, (chain, key): (&str, &str)) -> Result<Self> {
        Ok(Self { chain: fs::read(folder.join(chain))?, key: fs::read(folder.join(key))? })
    }

    fn as_pem(&self) -> PemPair<'_> {
        (&self.chain, &self.key)
    }
}

/// Returns the primary certificate and the alternatives: the configured certificates, plus one from
/// the built-in CA for each missing key type. Only an unusable primary certificate is an error.
fn current(folder: &Path, host: &str, more: &[String]) -> Result<(Pair, Vec<Pair>)> {
    let there = |(cert, key): (&str, &str)| folder.join(cert).exists() && folder.join(key).exists();
    let given: &[(&str, &str)] = match () {
        () if there(CUSTOM) => &[CUSTOM],
        () if there(SHARED) && there(SHARED_SECOND) => &[SHARED, SHARED_SECOND],
        () if there(SHARED) => &[SHARED],
        () => &[],
    };
    let mut pairs: Vec<Pair> = Vec::new();
    for files in given {
        add(&mut pairs, *files, Pair::read(folder, *files))?;
    }
    let kinds: Vec<_> = pairs.iter().filter_map(|pair| key_kind(&pair.key).ok()).collect();
    for (files, kind) in [(OWN, "ECDSA"), (OWN_RSA, "RSA")] {
        if kinds.contains(&kind) || (files == OWN_RSA && !folder.join(OWN_RSA.1).exists()) {
            continue;
        }
        let made = match usable(&folder.join(files.0), host, more) {
            true => Ok(()),
            false => issue(folder, files, host, more),
        };
        add(&mut pairs, files, made.and_then(|()| Pair::read(folder, files)))?;
    }
    let first = pairs.remove(0);
    Ok((first, pairs))
}

/// Adds a certificate if it is usable. An unusable certificate is an error only if `pairs` is still
/// empty.
fn add(pairs: &mut Vec<Pair>, (name, _): (&str, &str), found: Result<Pair>) -> Result<()> {
    let found = found.and_then(|pair| {
        ServerTls::new(&pair.chain, &pair.key)?;
        Ok(pair)
    });
    match found.with_context(|| format!("{name} cannot be used")) {
        Ok(pair) => pairs.push(pair),
        Err(error) if pairs.is_empty() => return Err(error),
        Err(error) => {
            tracing::warn!(target: "warning", "some old clients may not be able to connect: {error:#}");
        }
    }
    Ok(())
}

/// Returns whether the certificate at `path` exists, covers all names and is not due for renewal.
fn usable(path: &Path, host: &str, more: &[String]) -> bool {
    let Ok(found) = fs::read(path).map(|pem| Presented::read(&pem)) else { return false };
    let Ok(found) = found else { return false };
    let now = OffsetDateTime::now_utc().unix_timestamp();
    let lasts = found.valid.1 - now > RENEW_DAYS * 86_400;
    lasts && (host.is_empty() || found.is_for(host)) && more.iter().all(|name| found.is_for(name))
}

fn issue(folder: &Path, files: (&str, &str), host: &str, more: &[String]) -> Result<()> {
    let issuer = authority(folder)?;
    let own = Some(host.to_owned()).filter(|host| !host.is_empty());
    let mut names: Vec<String> = own.into_iter().chain(more.iter().cloned()).collect();
    names.push("localhost".to_owned());
    names.dedup();
    let mut params = CertificateParams::new(names)?;
    for address in [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)] {
        params.subject_alt_names.push(SanType::IpAddress(address));
    }
    let common_name = if host.is_empty() { "Posthouse set-up" } else { host };
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let now = OffsetDateTime::now_utc();
    params.not_before = now - Duration::days(1);
    params.not_after = now + Duration::days(LEAF_DAYS);
    let key = match files {
        // The RSA key is reused because generating one is slow.
        OWN_RSA => KeyPair::from_pem(&fs::read_to_string(folder.join(OWN_RSA.1))?)?,
        _ => KeyPair::generate()?,
    };
    let certificate = params.signed_by(&key, &issuer)?;
    if files != OWN_RSA {
        write_file(&folder.join(files.1), key.serialize_pem().as_bytes(), true)?;
    }
    write_file(&folder.join(files.0), certificate.pem().as_bytes(), false)
}

fn authority(folder: &Path) -> Result<Issuer<'static, KeyPair>> {
    let (cert, key) = (folder.join(CA), folder.join(CA_KEY));
    if !(cert.exists() && key.exists()) {
        let fresh = KeyPair::generate()?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "Posthouse CA");
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let now = OffsetDateTime::now_utc();
        params.not_before = now - Duration::days(1);
        params.not_after = now + Duration::days(CA_YEARS * 365);
        let made = params.self_signed(&fresh)?;
        write_file(&key, fresh.serialize_pem().as_bytes(), true)?;
        write_file(&cert, made.pem().as_bytes(), false)?;
    }
    let key = KeyPair::from_pem(&fs::read_to_string(key)?).context("the CA's key is damaged")?;
    Issuer::from_ca_cert_pem(&fs::read_to_string(cert)?, key).context("the CA is damaged")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_kept_until_the_host_changes() {
        let folder = tempfile::tempdir().unwrap();
        let first = prepare(folder.path(), "mail.example.test").unwrap().end_point();
        assert_eq!(prepare(folder.path(), "mail.example.test").unwrap().end_point(), first);
        assert_ne!(prepare(folder.path(), "mx.example.test").unwrap().end_point(), first);
    }

    #[test]
    fn custom_files_are_used_and_broken_ones_leave_the_present_certificate() {
        let folder = tempfile::tempdir().unwrap();
        let tls = prepare(folder.path(), "mail.example.test").unwrap();
        let first = tls.end_point();
        for name in [CUSTOM.0, CUSTOM.1] {
            fs::write(folder.path().join(name), "broken").unwrap();
        }
        assert!(reload(folder.path(), "mail.example.test", &[], &tls).is_err());
        assert_eq!(tls.end_point(), first);
        let key = KeyPair::generate().unwrap();
        let made = CertificateParams::new(vec!["mail.example.test".into()]).unwrap();
        let made = made.self_signed(&key).unwrap();
        fs::write(folder.path().join(CUSTOM.0), made.pem()).unwrap();
        fs::write(folder.path().join(CUSTOM.1), key.serialize_pem()).unwrap();
        reload(folder.path(), "mail.example.test", &[], &tls).unwrap();
        assert_ne!(tls.end_point(), first);
    }

    #[test]
    fn further_names_are_put_into_the_certificate_once() {
        let folder = tempfile::tempdir().unwrap();
        let tls = prepare(folder.path(), "n1.example.test").unwrap();
        let more = ["mail.example.test".to_owned()];
        reload(folder.path(), "n1.example.test", &more, &tls).unwrap();
        let first = tls.end_point();
        let made =
            Presented::read(&fs::read(posthouse_datadir::tls::in_use(folder.path()).0).unwrap())
                .unwrap();
        assert_eq!(made.names, ["n1.example.test", "mail.example.test", "localhost"]);
        reload(folder.path(), "n1.example.test", &more, &tls).unwrap();
        assert_eq!(tls.end_point(), first);
        assert_eq!(prepare(folder.path(), "n1.example.test").unwrap().end_point(), first);
    }

    #[test]
    fn there_is_a_certificate_of_each_kind_whatever_is_given() {
        let folder = tempfile::tempdir().unwrap();
        let host = "mail.example.test";
        let tls = prepare(folder.path(), host).unwrap();
        assert_eq!(tls.kinds(), ["ECDSA"]);
        assert!(make_rsa(folder.path()).unwrap());
        assert!(!make_rsa(folder.path()).unwrap());
        reload(folder.path(), host, &[], &tls).unwrap();
        assert_eq!(tls.kinds(), ["ECDSA", "RSA"]);
        let read = |name: &str| fs::read(folder.path().join(name)).unwrap();
        let own = read(OWN_RSA.0);
        assert!(Presented::read(&own).unwrap().is_for(host));
        // A new host name yields a new certificate for the same key.
        reload(folder.path(), "mx.example.test", &[], &tls).unwrap();
        assert_ne!(read(OWN_RSA.0), own);

        let give = |files: (&str, &str), key: &KeyPair| {
            let made = CertificateParams::new(vec![host.into()]).unwrap().self_signed(key).unwrap();
            fs::write(folder.path().join(files.1), key.serialize_pem()).unwrap();
            fs::write(folder.path().join(files.0), made.pem()).unwrap();
        };
        let rsa = KeyPair::from_pem(std::str::from_utf8(&read(OWN_RSA.1)).unwrap()).unwrap();
        let ecdsa = KeyPair::generate().unwrap();
        for (first, second, kinds) in [
            (&rsa, None, ["RSA", "ECDSA"]),
            (&ecdsa, None, ["ECDSA", "RSA"]),
            (&rsa, Some(&ecdsa), ["RSA", "ECDSA"]),
        ] {
            give(SHARED, first);
            if let Some(second) = second {
                give(SHARED_SECOND, second);
            }
            reload(folder.path(), host, &[], &tls).unwrap();
            assert_eq!(tls.kinds(), kinds);
        }
    }

    #[test]
    fn a_second_certificate_that_cannot_be_had_keeps_no_node_from_serving() {
        let folder = tempfile::tempdir().unwrap();
        let (folder, host) = (folder.path(), "mail.example.test");
        fs::write(folder.join(OWN_RSA.1), "damaged").unwrap();
        assert_eq!(prepare(folder, host).unwrap().kinds(), ["ECDSA"]);
        assert!(make_rsa(folder).unwrap());
        let tls = prepare(folder, host).unwrap();
        assert_eq!(tls.kinds(), ["ECDSA", "RSA"]);

        // A custom certificate is configured and the node cannot write its own, as in a read-only
        // directory.
        for (from, to) in [(OWN_RSA.0, CUSTOM.0), (OWN_RSA.1, CUSTOM.1)] {
            fs::rename(folder.join(from), folder.join(to)).unwrap();
        }
        for name in [OWN.0, OWN.1] {
            fs::remove_file(folder.join(name)).unwrap();
            fs::create_dir(folder.join(name)).unwrap();
        }
        assert_eq!(prepare(folder, host).unwrap().kinds(), ["RSA"]);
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
