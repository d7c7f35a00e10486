// Writes a ZIP archive without compression, because most attachments are compressed already.

export interface ZipEntry { name: string; bytes: Uint8Array<ArrayBuffer> }

/** Numbers a repeated name, so that extraction does not overwrite a file. Most file systems ignore case. */
function uniqueName(name: string, used: Set<string>): string {
  let unique = name;
  for (let number = 2; used.has(unique.toLowerCase()); number++) unique = name.replace(/(\.[^.]*)?$/, ` (${number})$1`);
  used.add(unique.toLowerCase());
  return unique;
}

export async function zip(entries: ZipEntry[]): Promise<Blob> {
  const { downloadZip } = await import("client-zip");
  const used = new Set<string>();
  // Windows cannot extract a name with these characters.
  const files = entries.map(({ name, bytes }) => ({ name: uniqueName(name.slice(-200).replace(/[<>:"|?*]/g, "_"), used), input: bytes }));
  return downloadZip(files).blob();
}
