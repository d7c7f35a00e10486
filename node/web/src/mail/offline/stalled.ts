// A connection that passes no data reports no error, so stored data is used after a time limit.

/** The time in milliseconds after which stored mail is displayed. */
export const READING_TIMEOUT = 600;
/** The editor waits longer, because a reply to a stored message lacks the images of the quote. */
export const WRITING_TIMEOUT = 3000;

/**
 * Settles like `request`, unless that takes longer than `timeout` and `loadStored` has a value.
 * Without a stored value, the wait continues, because the connection may only be slow.
 */
export function orStoredAfter<T>(
  timeout: number,
  request: Promise<T>,
  loadStored: () => Promise<T | undefined>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const resolveWithStored = async (): Promise<void> => {
      const stored = await loadStored().catch(() => undefined);
      if (stored !== undefined) resolve(stored);
    };
    const timer = setTimeout(resolveWithStored, timeout);
    void request.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
