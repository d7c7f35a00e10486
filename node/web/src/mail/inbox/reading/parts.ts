// Separates the attachments of a message from the MIME parts that only have a technical purpose.
import type { Attached, Content } from "./details";

/** `unverified` stands for OpenPGP signatures, and for S/MIME signatures that cover only a part of the message. */
export type Protection = "encrypted" | "unverified";

export interface Parts {
  /** The parts that are listed as attachments. */
  files: Attached[];
  protection?: Protection;
  /** The machine-readable part of a delivery status notification (RFC 3464). */
  deliveryStatus?: Attached;
  /** The unnamed calendar part of an invitation, and its copy `invite.ics`. */
  calendar: Attached[];
  hasTnef: boolean;
}

/** A detached signature with another name belongs to an attached file, such as a software release, and stays in the list. */
const isMessageSignature = ({ type, name }: Attached): boolean =>
  /^application\/(x-)?(pkcs7|pgp)-signature$/.test(type) && (!name || /^(smime\.p7s|(openpgp_)?signature(\.asc)?)$/i.test(name));
const isPgpVersion = ({ type }: Attached): boolean => type === "application/pgp-encrypted";
const isTnef = ({ type, name }: Attached): boolean => /^application\/(vnd\.)?ms-tnef$/.test(type) || name?.toLowerCase() === "winmail.dat";

function protectionOf(content: Content, preview: string): Protection | undefined {
  // Only the top-level type counts for S/MIME, because an ordinary message can carry a signed document as a `.p7m` file.
  const type = content["header:Content-Type:asText"] ?? "";
  const signature = content.smimeSignature;
  // A message can be signed again after it was encrypted (triple wrapping).
  if (signature && signature.reason !== "malformed" && !preview && content.files[0]?.name === "smime.p7m") return "encrypted";
  if (!signature && /^application\/((x-)?pkcs7-mime|octet-stream.*smime\.p7m)/i.test(type)) return "encrypted";
  if (/^multipart\/encrypted/i.test(type) || preview.startsWith("-----BEGIN PGP MESSAGE-----")) return "encrypted";
  return !signature && content.files.some(isMessageSignature) ? "unverified" : undefined;
}

export function partsOf(content: Content, preview: string): Parts {
  const protection = protectionOf(content, preview);
  const deliveryStatus = content.files.find(({ type }) => /^message\/(global-)?delivery-status$/.test(type));
  const calendar = content.files.filter(({ blobId, name }) => content.invitation && (blobId === content.invitation.blobId ? !name : name === "invite.ics"));
  const isTechnical = (file: Attached) => file === deliveryStatus || calendar.includes(file) || isMessageSignature(file) || (protection === "encrypted" && isPgpVersion(file));
  return { files: content.files.filter((file) => !isTechnical(file)), protection, deliveryStatus, calendar, hasTnef: content.files.some(isTnef) };
}
