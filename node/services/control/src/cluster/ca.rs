//! The cluster CA, its rotation and the renewal of this node's certificate. The CA is stored
//! encrypted in the directory, so that every node can issue certificates.

use anyhow::{Context, Result};
use data_encoding::HEXLOWER;
use posthouse_cluster::{
    NodeId, Timestamp,
    ca::{CertificateAuthority, VALIDITY, fingerprint, issued_by, renewal_due, time_left},
};
use posthouse_datadir::DataDirectory;
use posthouse_directory::Actor;
use zeroize::Zeroizing;

use super::{Cluster, run_blocking};
use crate::{identity, start::OpenNode};

/// The name of the secret in the directory.
pub const CA_SECRET: &str = "cluster.authority";

/// The current CA and, during a rotation, the CA that it replaces.
pub(super) struct ClusterCas {
    newest: CertificateAuthority,
    older: Option<CertificateAuthority>,
}

impl ClusterCas {
    /// Returns the CA that issues new certificates.
    pub(super) fn newest(&self) -> &CertificateAuthority {
        &self.newest
    }

    /// Returns the CA that is being replaced, or the current CA if no rotation is in progress.
    fn oldest(&self) -> &CertificateAuthority {
        self.older.as_ref().unwrap_or(&self.newest)
    }

    /// Returns the CA that issued `certificate`. A joining node must identify the cluster by the CA
    /// of the certificate that this node presents.
    pub(super) fn issuer_of(&self, certificate: &[u8]) -> &CertificateAuthority {
        let older = self.older.as_ref();
        let older = older.filter(|ca| issued_by(certificate, ca.certificate_der()));
        older.unwrap_or(&self.newest)
    }

    /// Returns whether a CA rotation is in progress.
    pub(super) fn is_rotating(&self) -> bool {
        self.older.is_some()
    }

    /// Returns the certificates of all trusted CAs, newest first.
    pub(super) fn certificates(&self) -> Vec<Vec<u8>> {
        let all = std::iter::once(&self.newest).chain(&self.older);
        all.map(|ca| ca.certificate_der().to_vec()).collect()
    }

    /// Returns the fingerprint of the established CA and, during a rotation, that of its
    /// replacement.
    pub(super) fn fingerprints(&self) -> (String, Option<String>) {
        let text = |ca: &CertificateAuthority| HEXLOWER.encode(&ca.fingerprint());
        match &self.older {
            Some(older) => (text(older), Some(text(&self.newest))),
            None => (text(&self.newest), None),
        }
    }

    /// Returns the number of days until the newest CA expires.
    pub(super) fn days_left(&self, now: Timestamp) -> i64 {
        (time_left(self.newest.certificate_der(), now).as_secs() / 86_400) as i64
    }

    fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        let mut bytes = Zeroizing::new(Vec::new());
        for ca in std::iter::once(&self.newest).chain(&self.older) {
            let one = ca.to_bytes();
            bytes.extend_from_slice(&(one.len() as u32).to_be_bytes());
            bytes.extend_from_slice(&one);
        }
        bytes
    }

    fn from_bytes(mut bytes: &[u8]) -> Result<Self> {
        let mut all = Vec::new();
        while let Some((length, rest)) = bytes.split_first_chunk::<4>() {
            let length = u32::from_be_bytes(*length) as usize;
            let (one, rest) = rest.split_at_checked(length).context("the data is truncated")?;
            all.push(CertificateAuthority::from_bytes(one)?);
            bytes = rest;
        }
        let mut all = all.into_iter();
        let newest = all.next().context("the data contains no CA")?;
        Ok(Self { newest, older: all.next() })
    }
}

/// Renews this node's certificate if that is due, before startup waits for the other nodes. They
/// reject an invalid certificate, so the wait would otherwise last until its timeout. The issuer
/// stays the same, because the local directory may not know the state of a CA rotation yet.
pub fn renew_at_startup(open: &mut OpenNode, layout: &DataDirectory) -> Result<()> {
    let (now, identity) = (open.parts.env.clock.now(), &mut open.identity);
    let current = &identity.trust.certificate;
    let Some(bytes) = open.parts.auth.secret(CA_SECRET) else { return Ok(()) };
    let cas = ClusterCas::from_bytes(&bytes)?;
    let issuer = cas.issuer_of(current);
    if !renewal_due(current, now) || !issued_by(current, issuer.certificate_der()) {
        return Ok(());
    }
    let node = NodeId(open.parts.node);
    let renewed = issuer.issue_certificate(identity.key.public_key(), node, now, VALIDITY)?;
    open.links.set_certificate(renewed.clone())?;
    identity.trust.certificate = renewed;
    tracing::info!(target: "operation", "this node's cluster certificate was renewed");
    identity.trust.save(&layout.links())
}

impl Cluster {
    /// Returns the CAs from the directory. On the first node of a cluster, until its CA is in the
    /// directory, returns the CA that the node created locally.
    pub(super) fn cluster_cas(&self) -> Result<ClusterCas> {
        if let Some(bytes) = self.parts.auth.secret(CA_SECRET) {
            return ClusterCas::from_bytes(&bytes).context("the cluster CA cannot be read");
        }
        let pending = self.pending_ca.lock();
        let pending =
            pending.as_ref().context("the cluster CA is not in the configuration database yet")?;
        Ok(ClusterCas { newest: CertificateAuthority::from_bytes(pending)?, older: None })
    }

    /// Loads a CA that this node created and may not have published yet. This reads from disk.
    pub(super) fn load_pending_ca(&self) -> Result<()> {
        let pending = identity::load_pending_ca(&self.layout.links())?;
        *self.pending_ca.lock() = pending.map(|ca| ca.to_bytes());
        Ok(())
    }

    /// Stores the CA that this first node created in the directory.
    pub(super) async fn publish_ca(&self) -> Result<()> {
        let Some(newest) = self.pending_ca.lock().clone() else { return Ok(()) };
        let newest = CertificateAuthority::from_bytes(&newest)?;
        if self.parts.auth.secret(CA_SECRET).is_none() {
            let bytes = ClusterCas { newest, older: None }.to_bytes();
            let actor = Actor::System("first node".into());
            self.parts.auth.put_secret(actor, CA_SECRET, &bytes).await?;
        }
        let folder = self.layout.links();
        run_blocking(move || identity::remove_pending_ca(&folder)).await?;
        *self.pending_ca.lock() = None;
        Ok(())
    }

    /// Trusts the CAs that are in the directory, and renews this node's certificate if it is about
    /// to expire or was issued by the old CA. This may write a file.
    pub(super) fn sync_ca(&self) -> Result<()> {
        let Ok(cas) = self.cluster_cas() else { return Ok(()) };
        let now = self.parts.env.clock.now();
        let mut trust = self.trust();
        let certificates = cas.certificates();
        let current = issued_by(&trust.certificate, cas.newest().certificate_der());
        let ready = !cas.is_rotating() || self.all_members_trust(cas.newest());
        let renew = ready && !current || renewal_due(&trust.certificate, now);
        let issuer = if ready { cas.newest() } else { cas.oldest() };
        if !renew && trust.authorities == certificates {
            return Ok(());
        }
        trust.authorities = certificates.clone();
        // Both CAs must be trusted before any node presents a certificate from the new one.
        self.links.set_ca_certificates(certificates)?;
        if renew {
            let node = NodeId(self.parts.node);
            let key = self.identity.lock().key.clone();
            trust.certificate = issuer.issue_certificate(key.public_key(), node, now, VALIDITY)?;
            self.links.set_certificate(trust.certificate.clone())?;
            tracing::info!(target: "operation", "this node's cluster certificate was renewed");
        }
        self.save_trust(trust)
    }

    /// Returns the fingerprints of the CAs that this node currently trusts.
    pub(super) fn trusted_ca_fingerprints(&self) -> Vec<String> {
        self.identity
            .lock()
            .trust
            .authorities
            .iter()
            .map(|der| HEXLOWER.encode(&fingerprint(der)))
            .collect()
    }

    /// Returns whether all other members have reported that they trust `ca`. Only then may a
    /// certificate from that CA be presented.
    fn all_members_trust(&self, ca: &CertificateAuthority) -> bool {
        let wanted = HEXLOWER.encode(&ca.fingerprint());
        let nodes = self.parts.directory.nodes().into_iter();
        let mut others = nodes.filter(|node| node.is_member() && node.id != self.parts.node);
        others.all(|node| {
            self.peer_status(node.id).is_some_and(|status| status.trusts.contains(&wanted))
        })
    }

    /// Returns the fingerprint of the CA that issued this node's certificate.
    pub(super) fn issuer_fingerprint(&self, cas: &ClusterCas) -> [u8; 32] {
        cas.issuer_of(&self.identity.lock().trust.certificate).fingerprint()
    }

    /// Returns the members that are not known to have a certificate from the newest CA.
    pub(super) fn nodes_awaiting_certificate(&self, cas: &ClusterCas) -> Vec<u64> {
        let newest = HEXLOWER.encode(&cas.newest().fingerprint());
        let (_, own) = self.certificate_state(self.parts.env.clock.now());
        let nodes = self.parts.directory.nodes().into_iter().filter(|node| node.is_member());
        let late = nodes.filter(|node| match node.id == self.parts.node {
            true => own != newest,
            false => self.peer_status(node.id).is_none_or(|status| status.authority != newest),
        });
        late.map(|node| node.id).collect()
    }

    /// Returns the number of days until this node's certificate expires, and the fingerprint of its
    /// issuer.
    pub(super) fn certificate_state(&self, now: Timestamp) -> (i64, String) {
        let identity = self.identity.lock();
        let days = time_left(&identity.trust.certificate, now).as_secs() / 86_400;
        let issuer = identity
            .trust
            .authorities
            .iter()
            .find(|ca| issued_by(&identity.trust.certificate, ca))
            .map(|ca| HEXLOWER.encode(&fingerprint(ca)));
        (days as i64, issuer.unwrap_or_default())
    }

    /// Starts a CA rotation. From now on, both CAs are trusted and the new one issues certificates.
    pub(super) async fn begin_rotation(&self, actor: Actor) -> Result<()> {
        let current = self.cluster_cas()?;
        let now = self.parts.env.clock.now();
        let newest = CertificateAuthority::generate(&self.parts.directory.cluster_name(), now)?;
        let both = ClusterCas { newest, older: Some(current.newest) };
        self.parts.auth.put_secret(actor, CA_SECRET, &both.to_bytes()).await?;
        Ok(())
    }

    /// Finishes a CA rotation by removing the old CA from the trusted set.
    pub(super) async fn finish_rotation(&self, actor: Actor) -> Result<()> {
        let current = self.cluster_cas()?;
        let only = ClusterCas { newest: current.newest, older: None };
        self.parts.auth.put_secret(actor, CA_SECRET, &only.to_bytes()).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_or_two_cas_round_trip() {
        let now = Timestamp(1_800_000_000_000);
        let make = || CertificateAuthority::generate("example.test", now).unwrap();
        let mut both = ClusterCas { newest: make(), older: Some(make()) };
        let read = ClusterCas::from_bytes(&both.to_bytes()).unwrap();
        assert_eq!(read.certificates(), both.certificates());
        assert!(read.is_rotating());
        both.older = None;
        let read = ClusterCas::from_bytes(&both.to_bytes()).unwrap();
        assert_eq!(read.certificates(), both.certificates());
        assert!(!read.is_rotating());
        for cut in 0..both.to_bytes().len() {
            assert!(ClusterCas::from_bytes(&both.to_bytes()[..cut]).is_err(), "{cut}");
        }
    }
}
