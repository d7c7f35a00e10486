//! Entry points for the fuzzer. They panic if an invariant is violated.

use crate::{
    association::Association,
    crypto::Key,
    endpoint_mapper, messages, pac,
    seal::{SealContext, Side},
};

/// Parses arbitrary bytes as input from a controller: as PDUs, as the stub data within them, and as
/// PAC buffers.
pub fn parse_response(data: &[u8]) {
    let key = Key::new([7; 16]);
    for seal in [None, Some(SealContext::new(key, Side::Client))] {
        let sealed = seal.is_some();
        let mut association = Association::new(seal);
        let _ = association.handle_bind_response(data);
        if let Ok(Some(results)) = association.handle_response(data) {
            assert!(!sealed, "somebody without the key is believed");
            parse_stub_data(&results);
        }
    }
    parse_stub_data(data);
}

fn parse_stub_data(data: &[u8]) {
    assert_ne!(endpoint_mapper::parse_port(data), Some(0));
    let _ = messages::decode_challenge(data);
    let _ = messages::decode_authenticate(data);
    let _ = pac::password_set_in_logon_info(data);
    for sid in [pac::sid_in_upn_dns_info(data), pac::sid_in_logon_info(data)] {
        assert!(sid.is_none_or(|sid| sid.len() <= data.len()));
    }
    if let Some(Ok(validation)) = messages::decode_logon(data) {
        assert!(validation.account.len() + validation.domain.len() <= 2 * data.len());
    }
}
