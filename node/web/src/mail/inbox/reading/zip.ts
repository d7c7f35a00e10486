// Writes a ZIP archive without compression, because most attachments are compressed already.

export interface ZipEntry { name: string; bytes: Uint8Array<ArrayBuffer> }

const CRC_TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? 0xedb88320 ^ (crc >>> 1) : crc >>> 1;
  return crc;
});

const crc32 = (bytes: Uint8Array): number => ~bytes.reduce((crc, byte) => CRC_TABLE[(crc ^ byte) & 255] ^ (crc >>> 8), -1);
const u16 = (value: number): number[] => [value & 255, (value >>> 8) & 255];
const u32 = (value: number): number[] => [...u16(value), ...u16(value >>> 16)];

function dosTimestamp(date: Date): number[] {
  const time = (date.getHours() << 11) | (date.getMinutes() << 5) | (date.getSeconds() >> 1);
  return [...u16(time), ...u16(((date.getFullYear() - 1980) << 9) | ((date.getMonth() + 1) << 5) | date.getDate())];
}

/** Numbers a repeated name, so that extraction does not overwrite a file. Most file systems ignore case. */
function uniqueName(name: string, used: Set<string>): string {
  let unique = name;
  for (let number = 2; used.has(unique.toLowerCase()); number++) unique = name.replace(/(\.[^.]*)?$/, ` (${number})$1`);
  used.add(unique.toLowerCase());
  return unique;
}

export function zip(entries: ZipEntry[]): Blob {
  const [VERSION, UTF8_NAMES, STORED] = [u16(20), u16(0x800), u16(0)];
  const used = new Set<string>();
  const contents: BlobPart[] = [];
  const directory: number[] = [];
  let offset = 0;
  for (const { name, bytes } of entries) {
    // Windows cannot extract a name with these characters.
    const encoded = new TextEncoder().encode(uniqueName(name.slice(-200).replace(/[<>:"|?*]/g, "_"), used));
    const common = [VERSION, UTF8_NAMES, STORED, dosTimestamp(new Date()), u32(crc32(bytes)), u32(bytes.length), u32(bytes.length), u16(encoded.length), u16(0)].flat();
    const header = Uint8Array.of(...u32(0x04034b50), ...common, ...encoded);
    // The zeros are the comment length, the disk number and the file attributes.
    directory.push(...u32(0x02014b50), ...VERSION, ...common, ...new Uint8Array(10), ...u32(offset), ...encoded);
    contents.push(header, bytes);
    offset += header.length + bytes.length;
  }
  const end = [u32(0x06054b50), u32(0), u16(entries.length), u16(entries.length), u32(directory.length), u32(offset), u16(0)].flat();
  return new Blob([...contents, Uint8Array.from([...directory, ...end])], { type: "application/zip" });
}
