import { Problem } from "./api/client";
import { readText } from "./file-text";
import { t } from "./language";

/** The certificates in a file, as PEM. Keys that stand beside them stay on this computer; Windows saves certificates in DER. */
export async function certificates(file: File): Promise<string> {
  const pem = await readText(file);
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (blocks) return `${blocks.join("\n")}\n`;
  if (pem.includes("-----BEGIN")) {
    throw new Problem(0, "certificate", t("This file contains no certificate."), t("Choose the certificate, not its key."));
  }
  const bytes = new Uint8Array(await file.arrayBuffer());
  const text = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
  return `-----BEGIN CERTIFICATE-----\n${text.match(/.{1,64}/g)?.join("\n") ?? ""}\n-----END CERTIFICATE-----\n`;
}
