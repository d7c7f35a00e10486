// Reads a new passkey from its attestation object (WebAuthn Level 2, §6.5). The response also has methods that return these values,
// but the browser extensions of some password managers omit them or return wrong results.

import { decodeFirst } from "cborg";

type Bytes = Uint8Array;
type CborMap = Map<unknown, unknown>;

export interface AttestedKey {
  authenticatorData: Bytes;
  /** The COSE algorithm identifier. */
  algorithm: number;
  /** A SubjectPublicKeyInfo in DER. */
  publicKey: Bytes;
}

/** The bytes of the authenticator data before the length of the credential ID: the host's hash, flags, counter and AAGUID. */
const HEADER_LENGTH = 32 + 1 + 4 + 16;

const ALGORITHM = { es256: -7, eddsa: -8, rs256: -257 };
/** The labels of COSE key parameters (RFC 9053 §7, RFC 8230 §4). */
const LABEL = { algorithm: 3, x: -2, y: -3, modulus: -1, exponent: -2 };
const TAG = { integer: 0x02, bitString: 0x03, null: 0x05, oid: 0x06, sequence: 0x30 };
const OID = {
  ecPublicKey: [0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01],
  p256: [0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07],
  ed25519: [0x2b, 0x65, 0x70],
  rsaEncryption: [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x01],
};
const UNCOMPRESSED_POINT = 0x04;

export class AttestationError extends Error {
  constructor(reason: string) {
    super(`The passkey cannot be read: ${reason}.`);
  }
}

/** Decodes the CBOR map at the start of `bytes`. */
function decodeMap(bytes: Bytes): CborMap {
  let value: unknown;
  try {
    [value] = decodeFirst(bytes, { useMaps: true });
  } catch {
    throw new AttestationError("the encoding is invalid");
  }
  if (value instanceof Map) return value;
  throw new AttestationError("a map is missing");
}

function bytesAt(map: CborMap, key: number | string): Bytes {
  const value = map.get(key);
  if (value instanceof Uint8Array) return value;
  throw new AttestationError(`the field ${key} is missing`);
}

/** Encodes a DER value of less than 64 KiB. */
function der(tag: number, ...parts: Iterable<number>[]): Bytes {
  const content = parts.flatMap((part) => [...part]);
  const { length } = content;
  const longForm = length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Uint8Array.from([tag, ...(length < 0x80 ? [length] : longForm), ...content]);
}

function derUnsigned(bytes: Bytes): Bytes {
  const digits = bytes.subarray(bytes.findIndex((byte) => byte !== 0));
  return der(TAG.integer, digits[0] >= 0x80 ? [0] : [], digits);
}

function subjectPublicKeyInfo(key: CborMap, algorithm: number): Bytes {
  const encode = (identifier: Bytes[], ...bits: Iterable<number>[]): Bytes => der(TAG.sequence, der(TAG.sequence, ...identifier), der(TAG.bitString, [0], ...bits));
  switch (algorithm) {
    case ALGORITHM.es256:
      return encode([der(TAG.oid, OID.ecPublicKey), der(TAG.oid, OID.p256)], [UNCOMPRESSED_POINT], coordinate(key, LABEL.x), coordinate(key, LABEL.y));
    case ALGORITHM.eddsa:
      return encode([der(TAG.oid, OID.ed25519)], coordinate(key, LABEL.x));
    case ALGORITHM.rs256: {
      const numbers = [LABEL.modulus, LABEL.exponent].map((label) => derUnsigned(bytesAt(key, label)));
      return encode([der(TAG.oid, OID.rsaEncryption), der(TAG.null)], der(TAG.sequence, ...numbers));
    }
    default:
      throw new AttestationError("the algorithm is not supported");
  }
}

/** Returns a coordinate on P-256 or Ed25519. A key of another size would be stored, but could never sign in. */
function coordinate(key: CborMap, label: number): Bytes {
  const bytes = bytesAt(key, label);
  if (bytes.length === 32) return bytes;
  throw new AttestationError("the curve is not supported");
}

/** Throws an `AttestationError` if the object is malformed or its type of key is not supported. */
export function readAttestation(attestationObject: ArrayBuffer): AttestedKey {
  const authenticatorData = bytesAt(decodeMap(new Uint8Array(attestationObject)), "authData");
  const [high = 0, low = 0] = authenticatorData.subarray(HEADER_LENGTH);
  const credentialIdLength = high * 256 + low;
  const key = decodeMap(authenticatorData.subarray(HEADER_LENGTH + 2 + credentialIdLength));
  const algorithm = Number(key.get(LABEL.algorithm));
  return { authenticatorData, algorithm, publicKey: subjectPublicKeyInfo(key, algorithm) };
}
