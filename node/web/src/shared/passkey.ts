// The WebAuthn ceremonies. The API transfers binary values in Base64url.

import { api, Problem, type Schemas } from "./api/client";
import { t } from "./language";
import type { Proof } from "./parts/proof";
import type { DeviceOptions } from "./session";

const decode = (text: string): Uint8Array<ArrayBuffer> => Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (char) => char.charCodeAt(0));

const encode = (bytes: ArrayBuffer | Uint8Array | null): string =>
  btoa(String.fromCharCode(...new Uint8Array(bytes ?? new ArrayBuffer(0)))).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");

/** Returns whether this browser can use passkeys that were made for `host`. */
export const canUsePasskeys = (host: string | undefined): boolean => "PublicKeyCredential" in globalThis && location.hostname === host;

async function perform(ceremony: Promise<Credential | null>): Promise<PublicKeyCredential> {
  const credential = await ceremony.catch(() => null);
  // A password manager's extension may return a plain object, for which `instanceof` is false.
  if (credential?.type === "public-key") return credential as PublicKeyCredential;
  throw new Problem(0, "cancelled", t("The browser did not provide a passkey."), t("Try again. Passkeys need a server certificate that the browser trusts, and a device can hold only one for your account."));
}

function common(credential: PublicKeyCredential, authenticatorData: ArrayBuffer | Uint8Array): Schemas["AuthenticatorInput"] {
  return { credential_id: encode(credential.rawId), client_data: encode(credential.response.clientDataJSON), authenticator_data: encode(authenticatorData) };
}

export async function signInWithPasskey(device: DeviceOptions, password: string): Promise<Schemas["CurrentUser"]> {
  const { challenge, host } = await api("post", "/session/passkey");
  const credential = await perform(navigator.credentials.get({ publicKey: { challenge: decode(challenge), rpId: host, userVerification: "required" } }));
  const { authenticatorData, userHandle, signature } = credential.response as AuthenticatorAssertionResponse;
  return api("put", "/session/passkey", { body: { response: common(credential, authenticatorData), user_handle: encode(userHandle), signature: encode(signature), password, ...device } });
}

export async function registerPasskey(name: string, user: Schemas["CurrentUser"], proof: Proof): Promise<void> {
  const options = await api("post", "/session/passkeys/challenge", { body: proof });
  const credential = await perform(navigator.credentials.create({
    publicKey: {
      challenge: decode(options.challenge),
      rp: { id: options.host, name: options.host },
      user: { id: decode(options.user_handle), name: user.mail || user.name, displayName: user.display_name || user.name },
      pubKeyCredParams: options.algorithms.map((alg) => ({ type: "public-key", alg })),
      excludeCredentials: options.existing.map((id) => ({ type: "public-key", id: decode(id) })),
      authenticatorSelection: { residentKey: "required", userVerification: "required" },
    },
  }));
  const created = credential.response as AuthenticatorAttestationResponse;
  // The sign-in page shares this module and does not need the decoder.
  const { readAttestation } = await import("./attestation");
  const { authenticatorData, algorithm, publicKey } = readAttestation(created.attestationObject);
  const response = common(credential, authenticatorData);
  await api("post", "/session/passkeys", { body: { name, response, algorithm, public_key: encode(publicKey) } });
}
