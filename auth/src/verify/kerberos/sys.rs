//! The acceptor side of the GSS-API, called through `libgssapi-sys`.
//!
//! `libgssapi` has no safe form of three calls, and it keeps the handles that they need private:
//!
//! - `gss_acquire_cred_from` names the keytab by path. A threaded program cannot safely set the environment variable instead.
//! - `gss_set_neg_mechs` (RFC 4178 §7) keeps SPNEGO from offering every installed mechanism.
//! - `gss_get_name_attribute` (RFC 6680 §7.5) returns the buffers of the ticket's PAC.
#![allow(unsafe_code)]

use std::{ffi::CStr, ptr, slice};

use libgssapi::error::{Error, MajorFlags};
use libgssapi_sys::{
    GSS_C_ACCEPT, GSS_C_QOP_DEFAULT, GSS_S_COMPLETE, OM_uint32, gss_OID, gss_OID_desc,
    gss_OID_set_desc, gss_accept_sec_context, gss_acquire_cred_from, gss_buffer_desc,
    gss_channel_bindings_struct, gss_cred_id_t, gss_cred_usage_t, gss_ctx_id_t,
    gss_delete_sec_context, gss_display_name, gss_get_name_attribute, gss_inquire_context,
    gss_key_value_element_desc, gss_key_value_set_desc, gss_name_t, gss_release_buffer,
    gss_release_cred, gss_release_name, gss_set_neg_mechs, gss_unwrap, gss_wrap,
};

/// GSS_C_INDEFINITE.
const INDEFINITE: OM_uint32 = 0xffff_ffff;
/// The bits of a major status that report a calling error or a routine error (RFC 2744 §3.9.1).
const ERROR_BITS: OM_uint32 = 0xffff_0000;
/// GSS_S_CONTINUE_NEEDED.
const CONTINUE_NEEDED: OM_uint32 = 1;
/// `GSS_C_CHANNEL_BOUND_FLAG`, which MIT Kerberos reports since version 1.19.
const CHANNEL_BOUND: u32 = 0x800;

const KRB5: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
const SPNEGO: &[u8] = b"\x2b\x06\x01\x05\x05\x02";

/// An acceptor credential.
pub(super) struct Credential(gss_cred_id_t);

// SAFETY: the handle is not tied to a thread.
unsafe impl Send for Credential {}
// SAFETY: MIT krb5 locks a credential internally while it uses it.
unsafe impl Sync for Credential {}

impl Credential {
    /// Acquires a credential for any name in `keytab` (such as `FILE:/path`) with the replay cache `rcache`. It accepts Kerberos,
    /// alone or within SPNEGO.
    pub(super) fn acquire(keytab: &CStr, rcache: &CStr) -> Result<Self, Error> {
        let mut mechs = [oid(KRB5), oid(SPNEGO)];
        let mut both = set(&mut mechs);
        let mut elements = [
            gss_key_value_element_desc { key: c"keytab".as_ptr(), value: keytab.as_ptr() },
            gss_key_value_element_desc { key: c"rcache".as_ptr(), value: rcache.as_ptr() },
        ];
        let store = gss_key_value_set_desc {
            count: elements.len() as OM_uint32,
            elements: elements.as_mut_ptr(),
        };
        let mut minor = 0;
        let mut credential = Self(ptr::null_mut());
        // SAFETY: every pointer is to a live local or to a NUL-terminated string that outlives the call; the library copies
        // what it keeps. No name (null) means any name; the last two outputs may be null.
        let major = unsafe {
            gss_acquire_cred_from(
                &mut minor,
                ptr::null_mut(),
                INDEFINITE,
                &mut both,
                GSS_C_ACCEPT as gss_cred_usage_t,
                &store,
                &mut credential.0,
                ptr::null_mut(),
                ptr::null_mut(),
            )
        };
        check(major, minor)?;
        let mut mechs = [oid(KRB5)];
        let mut only_kerberos = set(&mut mechs);
        // SAFETY: the handle is valid; the set lives until the call returns and is copied.
        let major = unsafe { gss_set_neg_mechs(&mut minor, credential.0, &mut only_kerberos) };
        check(major, minor)?;
        Ok(credential)
    }
}

impl Drop for Credential {
    fn drop(&mut self) {
        if !self.0.is_null() {
            // SAFETY: this value owns the handle, and nothing uses it afterwards.
            unsafe { gss_release_cred(&mut 0, &mut self.0) };
        }
    }
}

/// The acceptor's security context. The handle is null until the first token has been processed.
pub(super) struct SecurityContext(gss_ctx_id_t);

/// The result of a successful call of `gss_accept_sec_context`.
pub(super) struct Accepted {
    /// The token for the initiator, which may be empty.
    pub(super) reply: Vec<u8>,
    pub(super) is_established: bool,
    /// Whether the initiator sent channel bindings and they matched the acceptor's.
    pub(super) is_channel_bound: bool,
}

// SAFETY: the handle is not tied to a thread. The type is not `Sync`, so calls on one context never overlap.
unsafe impl Send for SecurityContext {}

impl SecurityContext {
    pub(super) fn new() -> Self {
        Self(ptr::null_mut())
    }

    /// Processes a token from the initiator.
    pub(super) fn accept(
        &mut self,
        credential: &Credential,
        token: &[u8],
        channel_bindings: Option<&[u8]>,
    ) -> Result<Accepted, Error> {
        let mut bindings = channel_bindings.map(|data| gss_channel_bindings_struct {
            initiator_addrtype: 0,
            initiator_address: EMPTY,
            acceptor_addrtype: 0,
            acceptor_address: EMPTY,
            application_data: input(data),
        });
        let (mut minor, mut flags, mut reply) = (0, 0, Output(EMPTY));
        // SAFETY: the handles are valid or null, and the inputs outlive the call, which only reads them. The outputs that are
        // passed as null are optional (RFC 2744 §5.1).
        let major = unsafe {
            gss_accept_sec_context(
                &mut minor,
                &mut self.0,
                credential.0,
                &mut input(token),
                bindings.as_mut().map_or(ptr::null_mut(), ptr::from_mut),
                ptr::null_mut(),
                ptr::null_mut(),
                &mut reply.0,
                &mut flags,
                ptr::null_mut(),
                ptr::null_mut(),
            )
        };
        if major & ERROR_BITS != 0 {
            return Err(error(major, minor));
        }
        Ok(Accepted {
            reply: reply.to_vec(),
            is_established: major & CONTINUE_NEEDED == 0,
            is_channel_bound: flags & CHANNEL_BOUND != 0,
        })
    }

    /// Returns the name of the initiator, or `None` if the negotiated mechanism is not Kerberos.
    pub(super) fn kerberos_initiator(&self) -> Result<Option<Name>, Error> {
        let (mut minor, mut name) = (0, Name(ptr::null_mut()));
        let mut mechanism: gss_OID = ptr::null_mut();
        // SAFETY: the library rejects a null context, and the outputs that are passed as null are optional.
        let major = unsafe {
            gss_inquire_context(
                &mut minor,
                self.0,
                &mut name.0,
                ptr::null_mut(),
                ptr::null_mut(),
                &mut mechanism,
                ptr::null_mut(),
                ptr::null_mut(),
                ptr::null_mut(),
            )
        };
        check(major, minor)?;
        // SAFETY: the OID is null or points to storage of the library that outlives the context and has `length` bytes.
        let mechanism = unsafe {
            mechanism
                .as_ref()
                .filter(|oid| !oid.elements.is_null())
                .map(|oid| slice::from_raw_parts(oid.elements.cast::<u8>(), oid.length as usize))
        };
        Ok((mechanism == Some(KRB5)).then_some(name))
    }

    /// Protects the integrity of a message without encrypting it.
    pub(super) fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let (mut minor, mut out) = (0, Output(EMPTY));
        // SAFETY: the library rejects a null context and only reads the message; the confidentiality state is optional.
        let major = unsafe {
            gss_wrap(
                &mut minor,
                self.0,
                0,
                GSS_C_QOP_DEFAULT,
                &mut input(message),
                ptr::null_mut(),
                &mut out.0,
            )
        };
        check(major, minor).map(|()| out.to_vec())
    }

    /// Verifies a wrapped message and returns its content.
    pub(super) fn unwrap(&mut self, message: &[u8]) -> Result<Vec<u8>, Error> {
        // The library rotates some tokens in place (RFC 4121 §4.2.5), so it gets a copy.
        let mut copy = message.to_vec();
        let mut token = gss_buffer_desc { length: copy.len(), value: copy.as_mut_ptr().cast() };
        let (mut minor, mut out) = (0, Output(EMPTY));
        // SAFETY: the library rejects a null context; the copy outlives the call; the last two outputs are optional.
        let major = unsafe {
            gss_unwrap(&mut minor, self.0, &mut token, &mut out.0, ptr::null_mut(), ptr::null_mut())
        };
        check(major, minor).map(|()| out.to_vec())
    }
}

impl Drop for SecurityContext {
    fn drop(&mut self) {
        if !self.0.is_null() {
            // SAFETY: this value owns the handle, and nothing uses it afterwards. The output token is optional.
            unsafe { gss_delete_sec_context(&mut 0, &mut self.0, ptr::null_mut()) };
        }
    }
}

/// The name of an authenticated initiator.
pub(super) struct Name(gss_name_t);

impl Name {
    /// Returns the principal name.
    pub(super) fn display(&self) -> Result<Vec<u8>, Error> {
        let (mut minor, mut out) = (0, Output(EMPTY));
        // SAFETY: the library rejects a null name, and the name type is an optional output.
        let major = unsafe { gss_display_name(&mut minor, self.0, &mut out.0, ptr::null_mut()) };
        check(major, minor).map(|()| out.to_vec())
    }

    /// Returns the first value of an attribute if the library has authenticated it. For a PAC buffer, this means that the library
    /// has verified the PAC's server signature with the service key.
    pub(super) fn authenticated_attribute(&self, attribute: &CStr) -> Option<Vec<u8>> {
        let (mut value, mut display) = (Output(EMPTY), Output(EMPTY));
        // A `more` of -1 requests the first value.
        let (mut authenticated, mut complete, mut more) = (0, 0, -1);
        // SAFETY: the library rejects a null name and only reads the attribute name; all outputs are live locals.
        let major = unsafe {
            gss_get_name_attribute(
                &mut 0,
                self.0,
                &mut input(attribute.to_bytes()),
                &mut authenticated,
                &mut complete,
                &mut value.0,
                &mut display.0,
                &mut more,
            )
        };
        (major == GSS_S_COMPLETE && authenticated != 0).then(|| value.to_vec())
    }
}

impl Drop for Name {
    fn drop(&mut self) {
        if !self.0.is_null() {
            // SAFETY: this value owns the handle, and nothing uses it afterwards.
            unsafe { gss_release_name(&mut 0, &mut self.0) };
        }
    }
}

/// GSS_C_EMPTY_BUFFER.
const EMPTY: gss_buffer_desc = gss_buffer_desc { length: 0, value: ptr::null_mut() };

/// A buffer that the library allocates.
struct Output(gss_buffer_desc);

impl Output {
    fn to_vec(&self) -> Vec<u8> {
        if self.0.value.is_null() {
            return Vec::new();
        }
        // SAFETY: the library has stored `length` bytes at `value`, and they are released only on drop.
        unsafe { slice::from_raw_parts(self.0.value.cast::<u8>(), self.0.length) }.to_vec()
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // SAFETY: the buffer is empty or was allocated by the library, and nothing uses it afterwards.
        unsafe { gss_release_buffer(&mut 0, &mut self.0) };
    }
}

/// Describes bytes that the library only reads. The descriptor must not outlive them.
fn input(bytes: &[u8]) -> gss_buffer_desc {
    gss_buffer_desc { length: bytes.len(), value: bytes.as_ptr().cast_mut().cast() }
}

fn check(major: OM_uint32, minor: OM_uint32) -> Result<(), Error> {
    if major == GSS_S_COMPLETE { Ok(()) } else { Err(error(major, minor)) }
}

fn error(major: OM_uint32, minor: OM_uint32) -> Error {
    Error { major: MajorFlags::from_bits_retain(major), minor }
}

/// Describes a static OID. The library never writes through `elements`, although the pointer type
/// is not const.
fn oid(bytes: &'static [u8]) -> gss_OID_desc {
    gss_OID_desc { length: bytes.len() as OM_uint32, elements: bytes.as_ptr().cast_mut().cast() }
}

fn set(mechs: &mut [gss_OID_desc]) -> gss_OID_set_desc {
    gss_OID_set_desc { count: mechs.len(), elements: mechs.as_mut_ptr() }
}
