// Limits the space that stored attachments take.

export const MAX_ATTACHMENT_BYTES = 10 * 1024 * 1024;
const MAX_TOTAL_BYTES = 100 * 1024 * 1024;
const MAX_COUNT = 200;

/** Puts `opened` first, and drops the least recently opened entries that exceed the limits. */
export function withOpened<T extends { address: string; size: number }>(
  entries: T[],
  opened: T,
): T[] {
  const others = entries.filter(({ address }) => address !== opened.address);
  let total = 0;
  return [opened, ...others]
    .slice(0, MAX_COUNT)
    .filter(({ size }) => (total += size) <= MAX_TOTAL_BYTES);
}
