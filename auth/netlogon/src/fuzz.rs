//! Entries of the fuzzer. Panics where a promise does not hold.

use crate::{
    association::Association,
    crypto::Key,
    endpoint, messages, pac,
    seal::{Seal, Side},
};

/// Takes any bytes as what a controller sends: as messages, as the results within them, and as the buffers of a PAC.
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
