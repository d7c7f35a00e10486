//! The cluster CA, its rotation and the renewal of this node's certificate. The CA is stored
//! encrypted in the directory, so that every node can issue certificates.

use anyhow::{Context, Result};
use posthouse_cluster::{
    NodeId, Timestamp,
    authority::{Authority, VALIDITY, fingerprint, issued_by, renewal_due, time_left},
};
use posthouse_directory::Actor;
use zeroize::Zeroizing;

use super::{Cluster, on_disk};
use crate::identity;

/// The name of the secret in the directory.
pub(crate) const SECRET: &str = "cluster.authority";

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The current CA and, during a rotation, the CA that it replaces.
pub(super) struct Authorities {
    newest: Authority,
    older: Option<Authority>,
}

impl Authorities {
    /// Returns the CA that issues new certificates.
    pub(super) fn newest(&self) -> &Authority {
        &self.newest
    }

    /// Returns the CA that is being replaced, or the current CA if no rotation is in progress.
    fn oldest(&self) -> &Authority {
        self.older.as_ref().unwrap_or(&self.newest)
    }

    /// Returns the CA that issued `certificate`. A joining node must identify the cluster by the CA
    /// of the certificate that this node presents.
    pub(super) fn of(&self, certificate: &[u8]) -> &Authority {
        let older = self.older.as_ref();
        let older = older.filter(|authority| issued_by(certificate, authority.certificate_der()));
        older.unwrap_or(&self.newest)
    }

    /// Returns whether a CA rotation is in progress.
    pub(super) fn is_rotating(&self) -> bool {
        self.older.is_some()
    }

    /// Returns the certificates of all trusted CAs, newest first.
    pub(super) fn certificates(&self) -> Vec<Vec<u8>> {
        let all = std::iter::once(&self.newest).chain(&self.older);
        all.map(|authority| authority.certificate_der().to_vec()).collect()
    }

    /// Returns the fingerprint of the established CA and, during a rotation, that of its
    /// replacement.
    pub(super) fn fingerprints(&self) -> (String, Option<String>) {
        let text = |authority: &Authority| hex(&authority.fingerprint());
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
        for authority in std::iter::once(&self.newest).chain(&self.older) {
            let one = authority.to_bytes();
            bytes.extend_from_slice(&(one.len() as u32).to_be_bytes());
            bytes.extend_from_slice(&one);
        }
        bytes
    }

    fn from_bytes(mut bytes: &[u8]) -> Result<Self> {
        let mut all = Vec::new();
        while let Some((length, rest)) = bytes.split_first_chunk::<4>() {
            let length = u32::from_be_bytes(*length) as usize;
            let (one, rest) = rest.split_at_checked(length).context("cut off")?;
            all.push(Authority::from_bytes(one)?);
            bytes = rest;
        }
        let mut all = all.into_iter();
        let newest = all.next().context("there is none")?;
        Ok(Self { newest, older: all.next() })
    }
}

impl Cluster {
    /// Returns the CAs from the directory, or the pending CA if this first node has not published
    /// it yet.
    pub(super) fn authorities(&self) -> Result<Authorities> {
        if let Some(bytes) = self.parts.auth.secret(SECRET) {
            return Authorities::from_bytes(&bytes)
                .context("the cluster's authority cannot be read");
        }
        let pending = self.pending.lock();
        let pending =
            pending.as_ref().context("the cluster's authority is not in the directory yet")?;
        Ok(Authorities { newest: Authority::from_bytes(pending)?, older: None })
    }

    /// Loads a CA that this node created and may not have published yet. This reads from disk.
    pub(super) fn recall_authority(&self) -> Result<()> {
        let pending = identity::pending_authority(&self.layout.links())?;
        *self.pending.lock() = pending.map(|authority| authority.to_bytes());
        Ok(())
    }

    /// Stores the CA that this first node created in the directory.
    pub(super) async fn publish_authority(&self) -> Result<()> {
        let Some(newest) = self.pending.lock().clone() else { return Ok(()) };
        let newest = Authority::from_bytes(&newest)?;
        if self.parts.auth.secret(SECRET).is_none() {
            let bytes = Authorities { newest, older: None }.to_bytes();
            let actor = Actor::System("first node".into());
            self.parts.auth.put_secret(actor, SECRET, &bytes).await?;
        }
        let folder = self.layout.links();
        on_disk(move || identity::forget_pending_authority(&folder)).await?;
        *self.pending.lock() = None;
        Ok(())
    }

    /// Trusts the CAs that are in the directory, and renews this node's certificate if it is about
    /// to expire or was issued by the old CA. This may write a file.
    pub(super) fn follow_authority(&self) -> Result<()> {
        let Ok(authorities) = self.authorities() else { return Ok(()) };
        let now = self.parts.env.clock.now();
        let mut trust = self.trust();
        let certificates = authorities.certificates();
        let current = issued_by(&trust.certificate, authorities.newest().certificate_der());
        let ready = !authorities.is_rotating() || self.all_trust(authorities.newest());
        let renew = ready && !current || renewal_due(&trust.certificate, now);
        let issuer = if ready { authorities.newest() } else { authorities.oldest() };
        if !renew && trust.authorities == certificates {
            return Ok(());
        }
        trust.authorities = certificates.clone();
        // Both CAs must be trusted before any node presents a certificate from the new one.
        self.links.set_authorities(certificates)?;
        if renew {
            let node = NodeId(self.parts.node);
            let key = self.identity.lock().key.clone();
            trust.certificate = issuer.certify(key.public_key(), node, now, VALIDITY)?;
            self.links.set_certificate(trust.certificate.clone())?;
            tracing::info!(target: "operation", "this node's certificate for other nodes was renewed");
        }
        self.keep(trust)
    }

    /// Returns the fingerprints of the CAs that this node currently trusts.
    pub(super) fn trusted(&self) -> Vec<String> {
        self.identity.lock().trust.authorities.iter().map(|der| hex(&fingerprint(der))).collect()
    }

    /// Returns whether all other members have reported that they trust `ca`. Only then may a
    /// certificate from that CA be presented.
    fn all_trust(&self, authority: &Authority) -> bool {
        let wanted = hex(&authority.fingerprint());
        let nodes = self.parts.directory.nodes().into_iter();
        let mut others = nodes.filter(|node| node.is_member() && node.id != self.parts.node);
        others.all(|node| self.heard(node.id).is_some_and(|said| said.trusts.contains(&wanted)))
    }

    /// Returns the fingerprint of the CA that issued this node's certificate.
    pub(super) fn shown_fingerprint(&self, authorities: &Authorities) -> [u8; 32] {
        authorities.of(&self.identity.lock().trust.certificate).fingerprint()
    }

    /// Returns the members that are not known to have a certificate from the newest CA.
    pub(super) fn late_nodes(&self, authorities: &Authorities) -> Vec<u64> {
        let newest = hex(&authorities.newest().fingerprint());
        let (_, own) = self.certificate_state(self.parts.env.clock.now());
        let nodes = self.parts.directory.nodes().into_iter().filter(|node| node.is_member());
        let late = nodes.filter(|node| match node.id == self.parts.node {
            true => own != newest,
            false => self.heard(node.id).is_none_or(|said| said.authority != newest),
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
            .find(|authority| issued_by(&identity.trust.certificate, authority))
            .map(|authority| hex(&fingerprint(authority)));
        (days as i64, issuer.unwrap_or_default())
    }

    /// Starts a CA rotation. From now on, both CAs are trusted and the new one issues certificates.
    pub(super) async fn begin_rotation(&self, actor: Actor) -> Result<()> {
        let present = self.authorities()?;
        let now = self.parts.env.clock.now();
        let newest = Authority::generate(&self.parts.directory.cluster_name(), now)?;
        let both = Authorities { newest, older: Some(present.newest) };
        self.parts.auth.put_secret(actor, SECRET, &both.to_bytes()).await?;
        Ok(())
    }

    /// Finishes a CA rotation by removing the old CA from the trusted set.
    pub(super) async fn finish_rotation(&self, actor: Actor) -> Result<()> {
        let present = self.authorities()?;
        let only = Authorities { newest: present.newest, older: None };
        self.parts.auth.put_secret(actor, SECRET, &only.to_bytes()).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_or_two_authorities_are_read_back() {
        let now = Timestamp(1_800_000_000_000);
        let make = || Authority::generate("example.test", now).unwrap();
        let mut both = Authorities { newest: make(), older: Some(make()) };
        let read = Authorities::from_bytes(&both.to_bytes()).unwrap();
        assert_eq!(read.certificates(), both.certificates());
        assert!(read.is_rotating());
        both.older = None;
        let read = Authorities::from_bytes(&both.to_bytes()).unwrap();
        assert_eq!(read.certificates(), both.certificates());
        assert!(!read.is_rotating());
        for cut in 0..both.to_bytes().len() {
            assert!(Authorities::from_bytes(&both.to_bytes()[..cut]).is_err(), "{cut}");
        }
    }
}
