// Lets the server recognise a creation that is repeated after its response was lost.

/** After this time, the same request means another item. */
const REPEAT_MS = 10 * 60_000;
/** The server's limit for a request with a key is one mebibyte. */
const MAX_CHARACTERS = 256 << 10;

const unanswered = new Map<string, { key: string; sent: number }>();

/** Calls `send` with an `Idempotency-Key` header that stays the same for `request` until the server has answered it. */
export async function once<T>(
  request: string,
  send: (headers: Record<string, string>) => Promise<T>,
): Promise<T> {
  if (request.length > MAX_CHARACTERS) return send({});
  for (const [other, { sent }] of unanswered)
    if (Date.now() - sent > REPEAT_MS) unanswered.delete(other);
  const key = unanswered.get(request)?.key ?? crypto.randomUUID();
  unanswered.set(request, { key, sent: Date.now() });
  const answer = await send({ "Idempotency-Key": key }).catch((error: unknown) => {
    // The user has been asked to check the result, so the next attempt is deliberate.
    if ((error as { status?: number }).status === 409) unanswered.delete(request);
    throw error;
  });
  unanswered.delete(request);
  return answer;
}
