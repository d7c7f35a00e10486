const ASCII_NAME = /^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z0-9-]{2,63}$/i;
/** Characters that a URL would read as the end of its host, or would decode. */
const URL_SYNTAX = /[\s/\\@:?#%]/;

/** Returns whether a text is a domain or host name of at least two labels, which may be international. */
export function isQualifiedName(text: string): boolean {
  const name = text.trim();
  if (ASCII_NAME.test(name)) return true;
  if (URL_SYNTAX.test(name)) return false;
  try {
    // The browser converts international names by the same rules as the server (UTS #46).
    return ASCII_NAME.test(new URL(`https://${name}`).hostname);
  } catch {
    return false;
  }
}
