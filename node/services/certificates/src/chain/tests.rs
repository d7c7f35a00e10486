use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer};

use super::*;

/// A certificate that can issue others.
struct Issued {
    pem: String,
    key: String,
    issuer: Issuer<'static, rcgen::KeyPair>,
}

fn issue(name: &str, parent: Option<&Issued>) -> Issued {
    let key = crate::generate_key().unwrap();
    let mut params = CertificateParams::new(vec![format!("{name}.example.test")]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.use_authority_key_identifier_extension = true;
    let certificate = match parent {
        Some(parent) => params.signed_by(&key, &parent.issuer),
        None => params.self_signed(&key),
    };
    let pem = to_pem("CERTIFICATE", certificate.unwrap().der());
    Issued { pem, key: key.serialize_pem(), issuer: Issuer::new(params, key) }
}

fn hierarchy() -> [Issued; 3] {
    let root = issue("root", None);
    let issuing = issue("issuing", Some(&root));
    [issue("mail", Some(&issuing)), issuing, root]
}

#[test]
fn chain_is_complete_and_ordered_however_it_is_supplied() {
    let [mail, issuing, root] = hierarchy();
    let namesake = issue("issuing", Some(&root)).pem;
    let (leaf, ca, key) = (&mail.pem, &issuing.pem, &mail.key);
    for text in [
        format!("{}{ca}", leaf.trim_end()),
        format!("{ca}{leaf}"),
        format!("{namesake}{leaf}{ca}{ca}"),
        format!("\u{feff}{}\u{feff}{ca}", leaf.trim_end()),
        format!("{leaf}{ca}").replace('\n', " \r\n  "),
    ] {
        assert_eq!(read_pair(&text, key).unwrap().certificate, format!("{leaf}{ca}"), "{text}");
    }
    let combined = format!("{}{key}", leaf.trim_end());
    let pair = read_pair(&combined, &combined).unwrap();
    assert!(pair.certificate == *leaf && !pair.key.contains("CERTIFICATE"));
}

#[test]
fn unusable_input_is_named() {
    let [mail, issuing, _] = hierarchy();
    let key_on = |curve: &[u8]| to_pem("EC PRIVATE KEY", curve);
    let traditional = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n";
    for (key, expected) in [
        (issuing.key.clone(), ChainError::KeyMismatch),
        (mail.pem.clone(), ChainError::NoKey),
        (mail.key.replace("PRIVATE", "ENCRYPTED PRIVATE"), ChainError::EncryptedKey),
        (traditional.to_owned(), ChainError::EncryptedKey),
        (key_on(b"\x30\x07\x06\x05\x2b\x81\x04\x00\x23"), ChainError::UnsupportedCurve("P-521")),
        (key_on(b"\x30\x00"), ChainError::UnsupportedKey),
    ] {
        assert_eq!(read_pair(&mail.pem, &key).err(), Some(expected));
    }
    assert_eq!(read_pair(&mail.key, &mail.key).err(), Some(ChainError::NoCertificate));
}

#[test]
fn issuer_is_missing_unless_the_chain_reaches_a_root() {
    let [mail, issuing, root] = hierarchy();
    let (none, mut trusted) = (RootCertStore::empty(), RootCertStore::empty());
    trusted.add(CertificateDer::from_pem_slice(root.pem.as_bytes()).unwrap()).unwrap();
    let chain = format!("{}{}", mail.pem, issuing.pem);
    assert_eq!(missing_issuer(&mail.pem, &trusted).as_deref(), Some("CN=issuing"));
    assert_eq!(missing_issuer(&chain, &none).as_deref(), Some("CN=root"));
    assert_eq!(missing_issuer(&chain, &trusted), None);
    assert_eq!(missing_issuer(&format!("{chain}{}", root.pem), &none), None);
}
