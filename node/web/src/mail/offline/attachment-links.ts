// Makes every link to an attachment work offline once it has been followed. A module that displays
// such links imports this one for its effect.
import { complain } from "../notices";
import { reachable } from "../shell/state";
import { isUnavailable, storeAttachment } from "./attachments";
import { notStored } from "./fallback";
import { isOfflineReady, storedResponse } from "./record-store";

/** The browser may still be reading the file while it asks where to save it. */
const BLOB_URL_LIFETIME = 60_000;

/** A blob URL has the page's origin, so its type must not be one that can run scripts. */
async function blobUrlOf(response: Response): Promise<string> {
  const blob = await response.blob();
  const type = /html|xml/.test(blob.type) ? "application/octet-stream" : blob.type;
  const url = URL.createObjectURL(blob.slice(0, blob.size, type));
  setTimeout(() => URL.revokeObjectURL(url), BLOB_URL_LIFETIME);
  return url;
}

/** A link with the attribute `download` bypasses the service worker, so it gets a blob URL. */
async function follow(link: HTMLAnchorElement, address: string): Promise<void> {
  if (await isUnavailable(address)) throw notStored();
  const copy = link.cloneNode() as HTMLAnchorElement;
  const stored = link.hasAttribute("download") && (await storedResponse(address));
  if (stored) copy.href = await blobUrlOf(stored);
  copy.click();
}

function onClick(event: MouseEvent): void {
  const link = (event.target as Element).closest<HTMLAnchorElement>('a[href^="/jmap/download/"]');
  if (!link || event.defaultPrevented || !isOfflineReady()) return;
  const address = link.getAttribute("href")!.replace(/&save=1$/, "");
  if (link.hasAttribute("download") || !reachable.get()) {
    event.preventDefault();
    follow(link, address).catch(complain);
  }
  storeAttachment(address);
}

document.addEventListener("click", onClick);
