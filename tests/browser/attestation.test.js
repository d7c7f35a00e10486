// The extraction of a passkey's public key, without a browser.
import assert from "node:assert/strict";
import { createHash, generateKeyPairSync } from "node:crypto";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const { AttestationError, readAttestation } = await importSource("shared/attestation");

function head(type, argument) {
  if (argument < 24) return [(type << 5) | argument];
  return argument < 256 ? [(type << 5) | 24, argument] : [(type << 5) | 25, argument >> 8, argument & 0xff];
}

function cbor(value) {
  if (typeof value === "number") return value < 0 ? head(1, -1 - value) : head(0, value);
  if (typeof value === "string") return [...head(3, value.length), ...Buffer.from(value)];
  if (value instanceof Map) return [...head(5, value.size), ...[...value].flat().flatMap(cbor)];
  return Array.isArray(value) ? [...head(4, value.length), ...value.flatMap(cbor)] : [...head(2, value.length), ...value];
}

/** Returns an attestation object with a statement before the key and an extension after it. */
function attestation(parameters) {
  const credentialId = [1, 44, ...Buffer.alloc(300, 7)];
  const data = Uint8Array.from([...Buffer.alloc(53), ...credentialId, ...cbor(new Map(parameters)), ...cbor(new Map([["credProtect", 2]]))]);
  const statement = new Map([["alg", -7], ["x5c", [Buffer.from("authData")]]]);
  return { data, object: Uint8Array.from(cbor(new Map([["fmt", "packed"], ["attStmt", statement], ["authData", data]]))) };
}

const bytes = (text) => Buffer.from(text, "base64url");
const ecKey = (size) => [[1, 2], [3, -7], [-1, 1], [-2, Buffer.alloc(size, 1)], [-3, Buffer.alloc(size, 2)]];

for (const [algorithm, type, options, parameters] of [
  [-7, "ec", { namedCurve: "P-256" }, ({ x, y }) => [[1, 2], [-1, 1], [-2, bytes(x)], [-3, bytes(y)]]],
  [-8, "ed25519", {}, ({ x }) => [[1, 1], [-1, 6], [-2, bytes(x)]]],
  [-257, "rsa", { modulusLength: 2048 }, ({ n, e }) => [[1, 3], [-1, bytes(n)], [-2, Buffer.from([0, ...bytes(e)])]]],
]) {
  test(`an ${type} key is encoded as OpenSSL encodes it`, () => {
    const { publicKey } = generateKeyPairSync(type, options);
    const { data, object } = attestation([[3, algorithm], ...parameters(publicKey.export({ format: "jwk" }))]);
    const expected = Uint8Array.from(publicKey.export({ format: "der", type: "spki" }));
    assert.deepEqual(readAttestation(object.buffer), { authenticatorData: data, algorithm, publicKey: expected });
  });
}

test("unsupported, deeply nested and truncated objects are refused", () => {
  const { object } = attestation(ecKey(32));
  const truncated = Array.from(object.keys(), (length) => object.slice(0, length));
  for (const input of [attestation([[3, -35]]).object, attestation(ecKey(48)).object, new Uint8Array(100_000).fill(0x81), ...truncated]) {
    assert.throws(() => readAttestation(input.buffer), AttestationError);
  }
});

test("a damaged object causes no other kind of error", () => {
  const { object } = attestation(ecKey(32));
  for (let seed = 0; seed < 5000; seed += 1) {
    const random = createHash("sha256").update(String(seed)).digest();
    const damaged = object.slice();
    for (const offset of [0, 3, 6]) damaged[random.readUInt16BE(offset) % damaged.length] = random[offset + 2];
    try {
      readAttestation(damaged.buffer);
    } catch (error) {
      assert.ok(error instanceof AttestationError, `seed ${seed}: ${error}`);
    }
  }
});
