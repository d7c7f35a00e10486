//! Entry points for the fuzzer. They panic if an invariant is violated.

use crate::{
    association::Association,
    crypto::Key,
    endpoint, messages, pac,
    seal::{Seal, Side},
};

/// Parses arbitrary bytes as input from a controller: as PDUs, as the stub data within them, and as
/// PAC buffers.
pub fn answer(data: &[u8]) {
    let key = Key::new([7; 16]);
    for seal in [None, Some(Seal::new(key, Side::Client))] {
        let sealed = seal.is_some();
        let mut association = Association::new(seal);
        let _ = association.bound(data);
        if let Ok(Some(results)) = association.answer(data) {
            assert!(!sealed, "somebody without the key is believed");
            results_of(&results);
        }
    }
    results_of(data);
}

fn results_of(data: &[u8]) {
    assert_ne!(endpoint::port(data), Some(0));
    let _ = messages::challenged(data);
    let _ = messages::authenticated(data);
    for sid in [pac::sid_in_upn_dns_info(data), pac::sid_in_logon_info(data)] {
        assert!(sid.is_none_or(|sid| sid.len() <= data.len()));
    }
    if let Some(Ok(validation)) = messages::validated(data) {
        assert!(validation.account.len() + validation.domain.len() <= 2 * data.len());
    }
}
