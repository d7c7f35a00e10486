// Reads a new passkey from its attestation object (WebAuthn Level 2, §6.5). The response also has methods that return these values,
// but the browser extensions of some password managers omit them or return wrong results.

type Bytes = Uint8Array<ArrayBuffer>;
type CborValue = number | string | Bytes | CborValue[] | CborMap;
type CborMap = Map<CborValue, CborValue>;

export interface AttestedKey {
  authenticatorData: Bytes;
  /** The COSE algorithm identifier. */
  algorithm: number;
  /** A SubjectPublicKeyInfo in DER. */
  publicKey: Bytes;
}

/** The bytes of the authenticator data before the length of the credential ID: the host's hash, flags, counter and AAGUID. */
const HEADER_LENGTH = 32 + 1 + 4 + 16;
const MAX_DEPTH = 8;

const MAJOR_TYPE = { unsigned: 0, negative: 1, bytes: 2, text: 3, array: 4, map: 5 };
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

/** Reads binary fields, and the subset of CBOR (RFC 8949) that attestation objects use. */
class Reader {
  private rest: Bytes;

  constructor(bytes: Bytes) {
    this.rest = bytes;
  }

  take(length: number): Bytes {
    if (length > this.rest.length) throw new AttestationError("the data is truncated");
    const taken = this.rest.subarray(0, length);
    this.rest = this.rest.subarray(length);
    return taken;
  }

  unsigned(length: number): number {
    return this.take(length).reduce((sum, byte) => sum * 256 + byte, 0);
  }

  map(): CborMap {
    const value = this.value(0);
    if (value instanceof Map) return value;
    throw new AttestationError("a map is missing");
  }

  private value(depth: number): CborValue {
    const initial = this.unsigned(1);
    const info = initial & 0x1f;
    if (info > 27 || depth > MAX_DEPTH) throw new AttestationError("the encoding is not supported");
    const argument = info < 24 ? info : this.unsigned(2 ** (info - 24));
    const next = (): CborValue => this.value(depth + 1);
    switch (initial >> 5) {
      case MAJOR_TYPE.unsigned: return argument;
      case MAJOR_TYPE.negative: return -1 - argument;
      case MAJOR_TYPE.bytes: return this.take(argument);
      case MAJOR_TYPE.text: return new TextDecoder().decode(this.take(argument));
      case MAJOR_TYPE.array: return this.repeat(argument, next);
      case MAJOR_TYPE.map: return new Map(this.repeat(argument, () => [next(), next()] as const));
      default: throw new AttestationError("the type of a value is not supported");
    }
  }

  private repeat<T>(length: number, read: () => T): T[] {
    if (length > this.rest.length) throw new AttestationError("the data is truncated");
    return Array.from({ length }, read);
  }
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
  const authenticatorData = bytesAt(new Reader(new Uint8Array(attestationObject)).map(), "authData");
  const reader = new Reader(authenticatorData);
  reader.take(HEADER_LENGTH);
  const credentialIdLength = reader.unsigned(2);
  reader.take(credentialIdLength);
  const key = reader.map();
  const algorithm = Number(key.get(LABEL.algorithm));
  return { authenticatorData, algorithm, publicKey: subjectPublicKeyInfo(key, algorithm) };
}
