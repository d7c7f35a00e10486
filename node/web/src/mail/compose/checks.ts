// What is said before files are taken and before a message goes.
import { appearance } from "../../shared/appearance";
import { t } from "../../shared/language";
import { sizeOf } from "../inbox/words";
import type { JmapSession } from "../jmap/session";
import { isAddress } from "./addresses";
import { type Draft, FIELDS, REPLY_PREFIXES, usedPieces } from "./draft";
import { textOf } from "./html";

/** Encoded for mail, so many bytes of a file are 78. */
const PER_LINE = 57;

/** Why these files cannot be added. */
export function tooLarge(draft: Draft, files: File[], session: JmapSession | undefined): string | undefined {
  const message = Number(session?.capabilities["urn:ietf:params:jmap:core"]?.maxSizeUpload ?? Infinity);
  const most = Math.min(appearance().maxAttachmentBytes ?? Infinity, (message / 78) * PER_LINE);
  const size = [...usedPieces(draft), ...files].reduce((sum, one) => sum + one.size, 0);
  const name = files.map((file) => file.name).join(", ");
  return size > most ? t("{name} is too large. The attachments would total {size}, and the limit is {most}.", { name, most: sizeOf(most), size: sizeOf(size) }) : undefined;
}

/** Why it cannot go. */
export function mistake(draft: Draft): string | undefined {
  const all = FIELDS.flatMap((field) => draft[field]);
  const wrong = all.find(({ email }) => !isAddress(email));
  if (wrong) return t("“{text}” is not a valid email address. Correct it or remove it.", { text: wrong.email });
  return all.length === 0 ? t("Add at least one recipient.") : undefined;
}

/** Returns why the recipients may already have this message, or another answer. */
export function duplicateWarning({ isSuperseded, colleagueWarning }: Draft): string | undefined {
  return isSuperseded ? t("This message may have been sent already.") : colleagueWarning;
}

/** What may have been forgotten. */
export function doubt(draft: Draft): string | undefined {
  const own = draft.isPlain ? draft.body.split(/^(?:-- |----- .* -----)$/m)[0].replace(/^>.*/gm, "") : textOf(draft.body, true);
  // people write in English whatever language their pages have
  const words = `attached,attachment,enclosed,${t("attached,attachment,enclosed|words that speak of a file, with commas")}`.split(",");
  const text = `${REPLY_PREFIXES.test(draft.subject) ? "" : draft.subject} ${own}`.toLowerCase();
  const word = words.find((word) => text.includes(word));
  if (word && !usedPieces(draft).some(({ cid }) => !cid)) return t("Your message mentions “{word}”, but no file is attached.", { word });
  return draft.subject.trim() ? undefined : t("The message has no subject.");
}
