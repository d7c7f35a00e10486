// Assembles the body parts of a stored message into HTML for the editor.
import { randomId } from "./draft";
import { escaped, htmlOf, isPicture, linesOf } from "./html";
import { messageContent } from "./import-html";

export interface Part { partId: string; blobId: string; name: string | null; type: string; charset?: string | null; size: number; cid: string | null }

/** The server reports US-ASCII for a text without a charset, and refuses a name that is no token. */
export const charsetOf = ({ charset }: Part): string | undefined => (charset && /^(?!us-ascii$)[\w.+-]+$/i.test(charset) ? charset : undefined);

export interface MessageBody { attachments: Part[]; textBody: Part[]; htmlBody: Part[]; bodyValues?: Record<string, { value: string }> }

export const partText = ({ bodyValues }: MessageBody, { partId }: Part): string => bodyValues?.[partId]?.value ?? "";

/** The server's `quotedHtml` has neither the style sheets of a message nor the images between its text parts. */
export const hasStylesOrImageParts = (body: MessageBody): boolean =>
  body.htmlBody.some((part) => isPicture(part.type) || (part.type === "text/html" && /<style\b/i.test(partText(body, part))));

/** A `cid:` URL may be percent-encoded (RFC 2392), and some clients change its case. */
function withExactContentIds(content: DocumentFragment, parts: Part[]): string {
  for (const { dataset } of content.querySelectorAll<HTMLElement>("img[data-cid]")) {
    const decoded = dataset.cid!.replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(parseInt(hex, 16))).toLowerCase();
    const part = parts.find(({ cid }) => cid === dataset.cid) ?? parts.find(({ cid }) => cid?.toLowerCase() === decoded);
    if (part?.cid) dataset.cid = part.cid;
  }
  return htmlOf(content);
}

/** Returns sanitised HTML. An image between two text parts is given a Content-ID in `body` if it has none. */
export function bodyHtml(body: MessageBody): string {
  const parts = [...body.attachments, ...body.htmlBody];
  const texts = body.htmlBody.map((part) => {
    const text = partText(body, part);
    return part.type === "text/html" ? withExactContentIds(messageContent(text), parts) : text && linesOf(text);
  });
  return body.htmlBody.map((part, at) => {
    if (!isPicture(part.type)) return texts[at];
    const reference = `data-cid="${escaped((part.cid ??= `${randomId()}@picture`))}"`;
    return texts.some((text) => text.includes(reference)) ? "" : `<div><img ${reference} alt="${escaped(part.name ?? "")}"></div>`;
  }).join("");
}
