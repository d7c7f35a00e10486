//! A mock DNS server whose records the test defines.

use std::{
    collections::HashMap,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use hickory_resolver::proto::{
    dnssec::{
        DnssecSigner, SigningKey, TrustAnchors,
        crypto::Ed25519SigningKey,
        rdata::{DNSKEY, DNSSECRData, RRSIG},
    },
    op::{Message, MessageType, ResponseCode},
    rr::{
        DNSClass, Name, RData, Record, RecordSet, RecordType,
        rdata::{
            CNAME, MX, PTR, TLSA, TXT,
            tlsa::{CertUsage, Matching, Selector},
        },
    },
};
use tokio::net::UdpSocket;

type Table = HashMap<String, Vec<RData>>;

/// Answers queries from its table and returns NXDOMAIN for other names. Names in `broken.test` and
/// TLSA names in `unsure.test` get SERVFAIL.
#[derive(Clone)]
pub struct MockDns {
    pub address: SocketAddr,
    table: Arc<Mutex<Table>>,
    signer: Arc<OnceLock<DnssecSigner>>,
}

impl MockDns {
    pub async fn start() -> Self {
        Self::at("127.0.0.1:0".parse().unwrap(), Duration::ZERO).await
    }

    /// Starts a server at `address` that delays each response.
    pub async fn at(address: SocketAddr, delay: Duration) -> Self {
        let socket = Arc::new(UdpSocket::bind(address).await.unwrap());
        let dns = Self {
            address: socket.local_addr().unwrap(),
            table: Arc::default(),
            signer: Arc::default(),
        };
        let (table, signer) = (dns.table.clone(), dns.signer.clone());
        tokio::spawn(async move {
            let mut buffer = [0; 2048];
            while let Ok((count, peer)) = socket.recv_from(&mut buffer).await {
                let Ok(query) = Message::from_vec(&buffer[..count]) else { continue };
                let answer = answer(query, &table.lock().unwrap(), signer.get());
                // The delays run concurrently, so a retransmitted query does not postpone later responses.
                let socket = socket.clone();
                tokio::spawn(async move {
                    tokio::time::sleep(delay).await;
                    let _ = socket.send_to(&answer, peer).await;
                });
            }
        });
        dns
    }

    /// Signs all further responses as the root zone, and returns the matching trust anchors.
    pub fn sign(&self) -> Arc<TrustAnchors> {
        let key = Ed25519SigningKey::generate_pkcs8().unwrap();
        let key = Ed25519SigningKey::from_pkcs8(&key).unwrap();
        let public = key.to_public_key().unwrap();
        let mut anchors = TrustAnchors::empty();
        anchors.insert(&public);
        let record = DNSKEY::from_key(&public);
        self.add("", RData::DNSSEC(DNSSECRData::DNSKEY(record.clone())));
        let signer =
            DnssecSigner::new(record, Box::new(key), Name::root(), Duration::from_secs(3600));
        assert!(self.signer.set(signer).is_ok());
        Arc::new(anchors)
    }

    /// Adds a DANE-EE record with the digest of a host's certificate or public key.
    pub fn tlsa(&self, host: &str, selector: Selector, digest: &[u8]) {
        let record = TLSA::new(CertUsage::DaneEe, selector, Matching::Sha256, digest.to_vec());
        self.add(&format!("_25._tcp.{host}"), RData::TLSA(record));
    }

    /// Adds a DANE-TA record with the digest of a CA's public key.
    pub fn tlsa_ca(&self, host: &str, digest: &[u8]) {
        let record =
            TLSA::new(CertUsage::DaneTa, Selector::Spki, Matching::Sha256, digest.to_vec());
        self.add(&format!("_25._tcp.{host}"), RData::TLSA(record));
    }

    fn add(&self, name: &str, data: RData) {
        self.table.lock().unwrap().entry(name.to_owned()).or_default().push(data);
    }

    /// Adds an MX record for `domain`. An empty host gives the null MX.
    pub fn mx(&self, domain: &str, preference: u16, host: &str) {
        let exchange = Name::from_ascii(format!("{host}.")).unwrap();
        self.add(domain, RData::MX(MX::new(preference, exchange)));
    }

    pub fn host(&self, name: &str, address: &str) {
        let data = match address.parse().unwrap() {
            IpAddr::V4(v4) => RData::A(v4.into()),
            IpAddr::V6(v6) => RData::AAAA(v6.into()),
        };
        self.add(name, data);
    }

    pub fn cname(&self, name: &str, other: &str) {
        let other = Name::from_ascii(format!("{other}.")).unwrap();
        self.add(name, RData::CNAME(CNAME(other)));
    }

    pub fn ptr(&self, name: &str, host: &str) {
        self.add(name, RData::PTR(PTR(Name::from_ascii(format!("{host}.")).unwrap())));
    }

    pub fn text(&self, name: &str, text: &str) {
        self.add(name, RData::TXT(TXT::from_bytes(text.as_bytes().chunks(255).collect())));
    }

    /// Adds a domain with a single mail host at `address`.
    pub fn domain(&self, domain: &str, address: &str) {
        self.mx(domain, 10, &format!("mx.{domain}"));
        self.host(&format!("mx.{domain}"), address);
    }
}

fn answer(query: Message, table: &Table, signer: Option<&DnssecSigner>) -> Vec<u8> {
    let mut response = query.clone();
    response.metadata.message_type = MessageType::Response;
    let question = query.queries[0].clone();
    let name = question.name().to_ascii().trim_end_matches('.').to_ascii_lowercase();
    match table.get(&name) {
        _ if name.ends_with("broken.test")
            || name.starts_with("_25.") && name.ends_with("unsure.test") =>
        {
            response.metadata.response_code = ResponseCode::ServFail
        }
        None => response.metadata.response_code = ResponseCode::NXDomain,
        Some(records) => {
            let mut set = RecordSet::new(question.name().clone(), question.query_type(), 0);
            for data in records.iter().filter(|data| matches_type(data, question.query_type())) {
                let record = Record::from_rdata(question.name().clone(), 0, data.clone());
                if data.record_type() == question.query_type() {
                    set.insert(record.clone(), 0);
                }
                response.add_answer(record);
            }
            if let Some(signer) = signer.filter(|_| !set.is_empty()) {
                let now = time::OffsetDateTime::now_utc() - Duration::from_secs(60);
                let signature = RRSIG::from_rrset(&set, DNSClass::IN, now, signer).unwrap();
                let data = RData::DNSSEC(DNSSECRData::RRSIG(signature));
                response.add_answer(Record::from_rdata(question.name().clone(), 0, data));
            }
        }
    }
    response.to_vec().unwrap()
}

fn matches_type(data: &RData, wanted: RecordType) -> bool {
    matches!(data, RData::CNAME(_)) || data.record_type() == wanted
}
