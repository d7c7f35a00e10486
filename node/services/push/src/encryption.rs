//! Message encryption for Web Push (RFC 8291), with the `aes128gcm` content coding (RFC 8188).

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::{
    aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    agreement::{ECDH_P256, EphemeralPrivateKey, UnparsedPublicKey, agree_ephemeral},
    hkdf::{HKDF_SHA256, Salt},
    rand::{SecureRandom, SystemRandom},
};
use serde::{Deserialize, Serialize};

const RECORD_SIZE: u32 = 4096;
/// The longest plaintext that every push service accepts (RFC 8291 §4).
const MAX_PLAINTEXT: usize = 3993;
const LAST_RECORD_DELIMITER: u8 = 2;

/// The keys of a client, in base64url. This type holds a secret, so it must not implement `Debug`.
#[derive(Serialize, Deserialize)]
pub struct ClientKeys {
    /// The P-256 public key, in uncompressed form.
    p256dh: String,
    /// The authentication secret of 16 bytes.
    auth: String,
}

impl ClientKeys {
    /// Returns the encrypted message, or `None` if the keys are invalid or the text is too long.
    pub(crate) fn encrypt(&self, plaintext: &[u8]) -> Option<Vec<u8>> {
        let (random, mut salt) = (SystemRandom::new(), [0_u8; 16]);
        random.fill(&mut salt).ok()?;
        let private_key = EphemeralPrivateKey::generate(&ECDH_P256, &random).ok()?;
        let server_key = private_key.compute_public_key().ok()?;
        let client_key = UnparsedPublicKey::new(&ECDH_P256, decode(&self.p256dh)?);
        let secret = agree_ephemeral(private_key, &client_key, |secret| secret.to_vec()).ok()?;
        self.seal(&secret, server_key.as_ref(), &salt, plaintext)
    }

    fn seal(&self, secret: &[u8], server_key: &[u8], salt: &[u8], text: &[u8]) -> Option<Vec<u8>> {
        let (client_key, auth) = (decode(&self.p256dh)?, decode(&self.auth)?);
        if auth.len() != 16 || text.len() > MAX_PLAINTEXT {
            return None;
        }
        let info = [b"WebPush: info\0".as_slice(), client_key.as_slice(), server_key].concat();
        let material = hkdf(&auth, secret, &info)?;
        let key = hkdf(salt, &material, b"Content-Encoding: aes128gcm\0")?;
        let nonce = hkdf(salt, &material, b"Content-Encoding: nonce\0")?;
        let key = LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &key[..16]).ok()?);
        let nonce = Nonce::try_assume_unique_for_key(&nonce[..12]).ok()?;
        let mut record = text.to_vec();
        record.push(LAST_RECORD_DELIMITER);
        key.seal_in_place_append_tag(nonce, Aad::empty(), &mut record).ok()?;

        let mut body = salt.to_vec();
        body.extend(RECORD_SIZE.to_be_bytes());
        body.push(u8::try_from(server_key.len()).ok()?);
        body.extend_from_slice(server_key);
        body.extend(record);
        Some(body)
    }
}

fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

/// Returns the first block of HKDF-SHA-256. Any shorter output is a prefix of it.
fn hkdf(salt: &[u8], secret: &[u8], info: &[u8]) -> Option<[u8; 32]> {
    let (key, info) = (Salt::new(HKDF_SHA256, salt).extract(secret), [info]);
    let mut output = [0_u8; 32];
    key.expand(&info, HKDF_SHA256).ok()?.fill(&mut output).ok()?;
    Some(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values are the published test vector of RFC 8291, Appendix A.
    #[test]
    fn output_matches_the_rfc_example_and_fits_the_size_limit() {
        let keys = ClientKeys {
            p256dh: "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4".into(),
            auth: "BTBZMqHH6r4Tts7J_aSIgg".into(),
        };
        let secret = decode("kyrL1jIIOHEzg3sM2ZWRHDRB62YACZhhSlknJ672kSs").unwrap();
        let expected = decode(
            "DGv6ra1nlYgDCS1FRnbzlwAAEABBBP4z9KsN6nGRTbVYI_c7VJSPQTBtkgcy27mlmlMoZIIgDll6e3vCYLocInmY\
             WAmS6TlzAC8wEqKK6PBru3jl7A_yl95bQpu6cVPTpK4Mqgkf1CXztLVBSt2Ks3oZwbuwXPXLWyouBWLVWGNWQexS\
             gSxsj_Qulcy4a-fN",
        )
        .unwrap();
        let text = b"When I grow up, I want to be a watermelon";
        assert_eq!(keys.seal(&secret, &expected[21..86], &expected[..16], text).unwrap(), expected);

        assert_eq!(keys.encrypt(&[0; MAX_PLAINTEXT]).unwrap().len(), 4096);
        assert!(keys.encrypt(&[0; MAX_PLAINTEXT + 1]).is_none());
    }
}
