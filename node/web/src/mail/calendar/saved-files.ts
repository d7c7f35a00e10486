// The blob of an attachment exists only while its event has it. A change that may have to restore the attachment saves it first.
import { ask, downloadAddress, ownAccount } from "../jmap/client";
import { upload } from "../jmap/upload";

/** Downloads the attachments of stored events that `value` refers to. The result uploads them, and returns `value` with the new blob ids. */
export async function saveFiles<T>(accountId: string, value: T): Promise<() => Promise<T>> {
  const json = JSON.stringify(value);
  const files = new Map<string, Blob>();
  for (const id of new Set([...json.matchAll(/"blobId":"(o\d+_\w+)"/g)].map((match) => match[1]))) {
    // A damaged attachment must not prevent the change.
    const file = await ask(downloadAddress(accountId, id, "file", "application/octet-stream")).then((response) => response.blob(), () => undefined);
    if (file) files.set(id, file);
  }
  return async () => {
    let restored = json;
    for (const [id, file] of files) restored = restored.replaceAll(id, (await upload(ownAccount(), file)).blobId);
    return files.size > 0 ? (JSON.parse(restored) as T) : value;
  };
}
