// Shows the result of the server's S/MIME signature verification.
import type { ReactElement } from "react";

import { t } from "../../../shared/language";
import { plain } from "../words";
import type { SmimeSignature } from "./details";
import { Note } from "./notes";

/** Anyone can put a name into a certificate, so the signer is named only if a trusted CA has confirmed it. */
function describe({ reason, signer, revocationChecked }: SmimeSignature): string {
  const addresses = plain(signer?.addresses.join(", ") ?? "");
  const name = signer?.name && signer.name !== addresses ? `${plain(signer.name)} <${addresses}>` : addresses;
  const issuer = plain(signer?.issuer ?? "?");
  switch (reason) {
    case null: return t("Signed by {name}. The certificate was issued by {issuer}.", { name, issuer }) + (revocationChecked ? "" : ` ${t("Whether it has been revoked was not checked.")}`);
    case "revoked": return t("The signature is invalid: the certificate has been revoked.");
    case "modified": return t("The signature is invalid: the message was changed after it was signed.");
    case "addressMismatch": return t("The signature does not match the sender's address. The certificate belongs to {name}.", { name: addresses || plain(signer?.name ?? "?") });
    case "untrusted": return t("The signature cannot be verified: the issuer of the certificate is not trusted.");
    case "expired": return t("The signature cannot be verified: the certificate has expired or was not yet valid.");
    case "wrongUsage": return t("The signature cannot be verified: the certificate is not valid for signing email.");
    case "missingCertificate": return t("The signature cannot be verified: the message does not include the signer's certificate.");
    case "unsupportedAlgorithm": return t("The signature cannot be verified: it uses an obsolete or unsupported algorithm.");
    default: return t("The signature cannot be verified: it is damaged.");
  }
}

export default function Signature({ signature }: { signature: SmimeSignature }): ReactElement {
  // The warning colour is reserved for signs of forgery.
  const isWarning = signature.reason === "modified" || signature.reason === "addressMismatch" || signature.reason === "revoked";
  return <Note icon={signature.reason ? "warning" : "tasks"} isWarning={isWarning}><p>{describe(signature)}</p></Note>;
}
