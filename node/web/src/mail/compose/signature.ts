// Replaces the signature of a draft, and fits the images of a signature into the server's size limit.
import { bytesOf, cleaned, htmlOf, linesOf } from "./html";

/** The text nodes and images below a node, in document order. */
function leavesOf(node: Node): Node[] {
  return node instanceof Text || node.nodeName === "IMG" ? [node] : [...node.childNodes].flatMap(leavesOf);
}

/** The editor normalises markup and white space, so only characters and images are compared. */
const contentOf = (leaf: Node): string => (leaf instanceof Text ? leaf.data.replace(/[\s\u200b]/g, "") : "\ufffc");

const lastContent = (node: Node): Node | undefined => leavesOf(node).reverse().find(contentOf);

/** Removes `html` from the start of `element` and leaves what was typed after it. Returns false if it was edited. */
function removeUnchanged(element: Element, html: string): boolean {
  const expected = leavesOf(cleaned(html)).map(contentOf).join("");
  let seen = "";
  let last = leavesOf(element).find((leaf) => (seen += contentOf(leaf)) === expected);
  if (!expected || !last) return !seen;
  while (last.parentNode !== element && lastContent(last.parentNode!) === lastContent(last)) last = last.parentNode!;
  const range = new Range();
  range.setStart(element, 0);
  range.setEndAfter(last);
  range.deleteContents();
  return true;
}

/** Returns false, and changes nothing, if the user has edited the previous signature. */
export function replaceSignature(root: HTMLElement, previous: string, next: string): boolean {
  const old = root.querySelector(":scope > [data-signature]");
  if (old && !removeUnchanged(old, previous)) return false;
  root.insertBefore(cleaned(next && `${old ? "" : linesOf("")}<div data-signature="">${next}</div>`), old ?? root.querySelector(":scope > [data-quoted]"));
  if (old && leavesOf(old).some(contentOf)) old.removeAttribute("data-signature");
  else old?.remove();
  return true;
}

function encode(bitmap: ImageBitmap, width: number, type: "image/png" | "image/jpeg"): string {
  const canvas = Object.assign(document.createElement("canvas"), { width, height: Math.ceil((width * bitmap.height) / bitmap.width) });
  const context = Object.assign(canvas.getContext("2d")!, { fillStyle: "white", imageSmoothingQuality: "high" });
  // JPEG has no transparency, and transparent pixels would become black.
  if (type === "image/jpeg") context.fillRect(0, 0, canvas.width, canvas.height);
  context.drawImage(bitmap, 0, 0, canvas.width, canvas.height);
  return canvas.toDataURL(type, 0.85);
}

/** Reduces the resolution until the data URL has at most `limit` characters. The displayed size does not change. */
async function shrink(image: HTMLImageElement, limit: number): Promise<void> {
  const bytes = bytesOf(image.src);
  const bitmap = bytes && (await createImageBitmap(bytes).catch(() => undefined));
  if (!bitmap) return;
  const displayed = Number(image.getAttribute("width")) || bitmap.width;
  image.width = displayed;
  for (let width = Math.min(bitmap.width, 2 * displayed, 1200); width >= 32 && image.src.length > limit; width = Math.floor(width * 0.75)) {
    const png = encode(bitmap, width, "image/png");
    image.src = png.length <= limit ? png : encode(bitmap, width, "image/jpeg");
  }
  bitmap.close();
}

/** Returns the sanitised signature, with its images scaled down so that it has at most `limit` bytes if that is possible. */
export async function fittedSignature(html: string, limit: number): Promise<string> {
  const fragment = cleaned(html);
  const images = [...fragment.querySelectorAll<HTMLImageElement>("img[src]")].sort((one, other) => one.src.length - other.src.length);
  const markup = new Blob([html]).size - images.reduce((sum, { src }) => sum + src.length, 0);
  // Each image may gain a width attribute.
  let remaining = limit - markup - 16 * images.length;
  for (const [at, image] of images.entries()) {
    const share = remaining / (images.length - at);
    if (image.src.length > share) await shrink(image, share);
    remaining -= image.src.length;
  }
  return htmlOf(fragment);
}
