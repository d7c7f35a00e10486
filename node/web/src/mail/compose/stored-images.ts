// Finds the embedded images of a message in its stored view, for a forward without a connection.
import type { Part } from "./message-body";

/** The server writes every attribute in double quotes, and escapes `<` in text. */
const IMAGE =
  /(<img\b(?:[^<>"]|"[^"]*")*?\ssrc=")\/jmap\/download\/\w+\/([\w-]+)\/picture\?type=(image\/\w+)"/g;

/** Replaces the download URLs of images with `cid:` URLs, and returns the parts that these name. */
export function withContentIds(view: string, uniqueId: string): { html: string; images: Part[] } {
  const images = new Map<string, Part>();
  const html = view.replace(IMAGE, (_, start: string, blobId: string, type: string) => {
    const cid = `${blobId}.${uniqueId}@picture`;
    images.set(blobId, { partId: "", blobId, name: type.replace("/", "."), type, size: 0, cid });
    return `${start}cid:${cid}"`;
  });
  return { html, images: [...images.values()] };
}
