//! The Kerberos acceptor, which is the GSS-API term for the server side: its credential and its
//! security contexts.

use std::{ffi::CString, path::Path, sync::Arc};

use posthouse_cluster::Timestamp;
use posthouse_directory::Sid;
use posthouse_netlogon::pac;

use crate::verify::{
    kerberos::{GssError, principal::KerberosClient, sys},
    keytab::{Keytab, KeytabFile},
};

/// The prefix of the channel binding data (RFC 5929 §4).
const END_POINT_PREFIX: &[u8] = b"tls-server-end-point:";

/// The acceptor credential for the active keytab.
pub(crate) struct Acceptor {
    cred: sys::Credential,
    pub(crate) keytab: Keytab,
    /// The keytab file, which the library reads for every ticket.
    pub(crate) file: KeytabFile,
}

impl Acceptor {
    /// Creates an acceptor for a keytab. The replay cache is stored in `folder`.
    pub(crate) fn new(keytab: Keytab, folder: &Path) -> Result<Self, String> {
        let file = KeytabFile::new(&keytab, folder)
            .map_err(|e| format!("cannot write the keytab: {e}"))?;
        let c = |text: String| CString::new(text).map_err(|e| e.to_string());
        let path = c(format!("FILE:{}", file.path().display()))?;
        let replays = c(format!("file2:{}", folder.join("replay.cache").display()))?;
        let cred = sys::Credential::acquire(&path, &replays).map_err(|e| e.to_string())?;
        Ok(Self { cred, keytab, file })
    }
}

/// The result of processing one token.
pub(crate) enum AcceptStep {
    /// The token must be sent to the client, which will send another.
    Continue(Vec<u8>),
    /// The client is authenticated. If `last` is present, it must be sent to the client.
    Complete { last: Option<Vec<u8>>, client: KerberosClient, is_channel_bound: bool },
}

/// A security context that a client is establishing.
pub(crate) struct AcceptorContext {
    context: sys::SecurityContext,
    /// Keeps the keytab file open while the library may read it, even if the exchange is dropped.
    acceptor: Arc<Acceptor>,
    bindings: Option<Vec<u8>>,
}

impl AcceptorContext {
    /// Creates a context. `end_point` is the hash of the server certificate if the connection uses
    /// TLS. A client that sends no channel bindings is accepted, and one that sends wrong bindings
    /// is rejected.
    pub(crate) fn new(acceptor: Arc<Acceptor>, end_point: Option<&[u8]>) -> Self {
        Self {
            context: sys::SecurityContext::new(),
            acceptor,
            bindings: end_point.map(|hash| [END_POINT_PREFIX, hash].concat()),
        }
    }

    pub(crate) fn step(&mut self, token: &[u8]) -> Result<AcceptStep, GssError> {
        let bindings = self.bindings.as_deref();
        let sys::Accepted { reply, is_established, is_channel_bound } =
            self.context.accept(&self.acceptor.cred, token, bindings)?;
        if !is_established {
            return Ok(AcceptStep::Continue(reply));
        }
        // SPNEGO is configured to negotiate only Kerberos. This check is defence in depth.
        let Some(name) = self.context.kerberos_initiator()? else {
            return Err(GssError {
                major: 1 << 16,
                text: "the mechanism is not Kerberos".to_owned(),
            });
        };
        let principal = String::from_utf8(name.display()?).map_err(|_| GssError {
            major: 2 << 16,
            text: "the principal is not UTF-8".to_owned(),
        })?;
        let last = Some(reply).filter(|reply| !reply.is_empty());
        let client =
            KerberosClient { principal, sid: sid_of(&name), password_set: password_set(&name) };
        Ok(AcceptStep::Complete { last, client, is_channel_bound })
    }

    /// Wraps a message with integrity protection only.
    pub(crate) fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, GssError> {
        Ok(self.context.wrap(message)?)
    }

    pub(crate) fn unwrap(&mut self, message: &[u8]) -> Result<Vec<u8>, GssError> {
        Ok(self.context.unwrap(message)?)
    }
}

/// Returns the client's SID from the verified PAC of its ticket.
fn sid_of(name: &sys::Name) -> Option<Sid> {
    let read = |attribute, parse: fn(&[u8]) -> Option<Vec<u8>>| {
        Sid::from_bytes(&parse(&name.authenticated_attribute(attribute)?)?)
    };
    read(c"urn:mspac:logon-info", pac::sid_in_logon_info)
        .or_else(|| read(c"urn:mspac:upn-dns-info", pac::sid_in_upn_dns_info))
}

/// Returns when the client's password was set, from the verified PAC of its ticket.
fn password_set(name: &sys::Name) -> Option<Timestamp> {
    let buffer = name.authenticated_attribute(c"urn:mspac:logon-info")?;
    pac::password_set_in_logon_info(&buffer).map(Timestamp)
}
