//! The test vectors of MS-NLMP §4.2.4: user `User` in domain `Domain` with the password `Password`.

use rc4::StreamCipher;

use crate::verify::ntlm::{
    NegotiateFlags,
    av_pairs::{AvPairs, tests::info},
    crypto::{self, Key},
    message::{self, NtlmV2Response},
    signing::{self, Side},
    text::utf16,
};

fn hex(text: &str) -> Vec<u8> {
    let digits: Vec<_> = text.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap();
    digits.chunks(2).map(byte).collect()
}

fn key(text: &str) -> Key {
    Key::new(hex(text).try_into().unwrap())
}

const CHALLENGE: [u8; 8] = [0x01, 0x23, 0x45, 0x67, 0x89, 0xab, 0xcd, 0xef];
const FLAGS: NegotiateFlags = NegotiateFlags(0xe28a_8233);

fn target_info() -> Vec<u8> {
    info(&[(2, &utf16("Domain")), (1, &utf16("Server"))])
}

fn temp() -> Vec<u8> {
    let mut out = hex("0101000000000000 0000000000000000 aaaaaaaaaaaaaaaa 00000000");
    out.extend(target_info());
    out.extend([0; 4]);
    out
}

#[test]
fn keys_and_proof_match_specification() {
    let hash = crypto::nt_hash("Password");
    assert_eq!(hash, key("a4f49c406510bdcab6824ee7c30fd852"));
    let response_key = crypto::response_key(&hash, "User", "Domain");
    assert_eq!(response_key, key("0c868a403bfd7a93a3001ef22ef02e3f"));
    let proof = crypto::hmac_md5(&response_key, &[&CHALLENGE, &temp()]);
    assert_eq!(proof.to_vec(), hex("68cd0ab851e51c96aabc927bebef6a1c"));

    let whole = [proof.to_vec(), temp()].concat();
    let response = NtlmV2Response::parse(&whole).unwrap();
    assert_eq!((response.time, response.pairs.len()), (0, target_info().len() + 4));
    assert!(AvPairs::parse(response.pairs).unwrap().contains_all(&target_info()));
    let base = crypto::verify(&response_key, &CHALLENGE, &response).unwrap();
    assert_eq!(base, key("8de40ccadbc14a82f15cb0ad0de95ca3"));
    assert_eq!(crypto::verify(&response_key, &[0; 8], &response), None);

    let encrypted = hex("c5dad2544fc9799094ce1ce90bc9d03e");
    let exported = crypto::exported_key(&base, FLAGS, &encrypted).unwrap();
    assert_eq!(*exported, [0x55; 16]);
    assert_eq!(crypto::exported_key(&base, FLAGS, b"short"), None);
    assert_eq!(crypto::exported_key(&base, NegotiateFlags(0), b"").unwrap(), base);
}

#[test]
fn any_flipped_bit_invalidates_response() {
    let response_key = crypto::response_key(&crypto::nt_hash("Password"), "User", "Domain");
    let proof = crypto::hmac_md5(&response_key, &[&CHALLENGE, &temp()]);
    let good = [proof.to_vec(), temp()].concat();
    for bit in 0..good.len() * 8 {
        let mut bytes = good.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        let verified = NtlmV2Response::parse(&bytes)
            .and_then(|response| crypto::verify(&response_key, &CHALLENGE, &response));
        assert_eq!(verified, None, "bit {bit}");
    }
}

#[test]
fn signing_and_sealing_keys_match_specification() {
    let exported = Key::new([0x55; 16]);
    let magic = |text: &str| [text.as_bytes(), b"\0"].concat();
    let sealing = crypto::md5(&[
        exported.as_slice(),
        &magic("session key to client-to-server sealing key magic constant"),
    ]);
    assert_eq!(sealing.to_vec(), hex("59f600973cc4960a25480a7c196e4c58"));
    // The specification's GSS_WrapEx seals the text first, so the checksum is encrypted with the
    // subsequent key stream.
    let mut text = utf16("Plaintext");
    let plain = text.clone();
    let mut stream = crypto::rc4(&sealing);
    stream.apply_keystream(&mut text);
    assert_eq!(text, hex("54e50165bf1936dc996020c1811b0f06fb5f"));
    let signed = signing::first_signature(&exported, FLAGS, Side::Client, &plain).unwrap();
    let mut checksum = signed[4..12].to_vec();
    crypto::rc4(&sealing).apply_keystream(&mut checksum);
    stream.apply_keystream(&mut checksum);
    assert_eq!(checksum, hex("7fb38ec5c55d4976"));

    assert!(signing::is_first_signature(&exported, FLAGS, Side::Client, &plain, &signed));
    for (side, flags, message) in [
        (Side::Server, FLAGS, plain.as_slice()),
        (Side::Client, FLAGS, b"other"),
        (
            Side::Client,
            NegotiateFlags(FLAGS.0 & !NegotiateFlags::EXTENDED_SESSION_SECURITY.0),
            &plain,
        ),
        (Side::Client, NegotiateFlags(FLAGS.0 & !NegotiateFlags::KEY_EXCHANGE.0), &plain),
        (Side::Client, NegotiateFlags(FLAGS.0 & !NegotiateFlags::KEY_128.0), &plain),
    ] {
        assert!(!signing::is_first_signature(&exported, flags, side, message, &signed));
    }
    assert!(!signing::is_first_signature(&exported, FLAGS, Side::Client, &plain, b""));
}

#[test]
fn challenge_layout_matches_specification() {
    let got = message::challenge(FLAGS, CHALLENGE, "Server", &target_info());
    let expected = hex("4e544c4d53535000 02000000 0c000c00 38000000 33828ae2 0123456789abcdef \
         0000000000000000 24002400 44000000 00000000 0000000f 530065007200760065007200 \
         02000c00 44006f006d00610069006e00 01000c00 530065007200760065007200 00000000");
    assert_eq!(got, expected);
}

#[test]
fn channel_bindings_hash_uses_gss_api_layout() {
    // Both addresses have type 0 and length 0. They are followed by the length and the application
    // data.
    let mut bindings = vec![0; 16];
    bindings.extend(53u32.to_le_bytes());
    bindings.extend(b"tls-server-end-point:");
    bindings.extend([7; 32]);
    assert_eq!(crypto::channel_binding(&[7; 32]), crypto::md5(&[&bindings]));
    assert_ne!(crypto::channel_binding(&[7; 32]), crypto::channel_binding(&[8; 32]));
}
