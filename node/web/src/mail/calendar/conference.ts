// Finds the link and the dial-in numbers of an online meeting. Few senders use the CONFERENCE
// property (RFC 7986), so the location and the description are searched too.
import type { CalendarEvent } from "./events";

type Conference = Pick<CalendarEvent, "virtualLocations" | "locations" | "description">;

/** The path distinguishes a meeting from the help and download links in the same invitation. */
const SERVICES: { host: RegExp; path: RegExp }[] = [
  {
    host: /^((gov|dod)\.)?teams\.(microsoft\.(com|us)|live\.com|cloud\.microsoft)$/,
    path: /^\/(l\/meetup-join|meet)\/./,
  },
  { host: /(^|\.)(zoom\.(us|com)|zoomgov\.com)$/, path: /^\/(j|w|my|wc\/join)\/./ },
  { host: /^meet\.google\.com$/, path: /^\/([a-z]{3}-[a-z]{4}-[a-z]{3}\/?$|lookup\/.)/ },
  { host: /\.webex\.com$/, path: /^\/(meet\/.|join\/.|wbxmjs\/joinservice\/|[^/]+\/j\.php$)/ },
  { host: /^(meet\.jit\.si|8x8\.vc)$/, path: /^\/(?!static\/)./ },
];
const HTTPS_URL = /\bhttps:\/\/[^\s<>"]*[^\s<>".,;:!?)'\]]/gi;

/** An international number, optionally followed by pauses and the digits of a conference ID. */
const PHONE_NUMBER =
  /((?<![\w+/=])\+[1-9](?:[ \u00a0().-]{0,2}\d){6,14}(?![\d:])(?:,[,\d#*]{0,60}[\d#])?)/;

function textsOf({ locations, description }: Conference): string[] {
  return [...Object.values(locations ?? {}).map(({ name }) => name ?? ""), description ?? ""];
}

function conferenceUris({ virtualLocations }: Conference): string[] {
  return Object.values(virtualLocations ?? {}).map(({ uri }) => uri ?? "");
}

/** A user name in a URL is refused, because it can be made to look like the host. */
function httpsUrl(text: string): URL[] {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  return url?.protocol === "https:" && !url.username && !url.password ? [url] : [];
}

function isMeeting({ host, pathname }: URL): boolean {
  return SERVICES.some((service) => service.host.test(host) && service.path.test(pathname));
}

export function meetingUrl(event: Conference): URL | undefined {
  // A description may be HTML, in which the ampersands of a URL are escaped.
  const mentioned = textsOf(event).flatMap(
    (text) => text.replaceAll("&amp;", "&").match(HTTPS_URL) ?? [],
  );
  return conferenceUris(event).flatMap(httpsUrl)[0] ?? mentioned.flatMap(httpsUrl).find(isMeeting);
}

/** Splits a text so that the parts at odd positions are phone numbers. */
export function splitAtPhoneNumbers(text: string): string[] {
  return text.split(PHONE_NUMBER);
}

/** The trunk prefix, as in "+49 (0)30", is not dialled after a country code. */
export function telUri(number: string): string {
  return `tel:${number
    .replace("(0)", "")
    .replace(/[^+\d,#*]/g, "")
    .replaceAll("#", "%23")}`;
}

/** Returns each number once, in its first spelling. */
export function dialInNumbers(event: Conference): string[] {
  const byUri = new Map<string, string>();
  const texts = [...conferenceUris(event).filter((uri) => /^tel:/i.test(uri)), ...textsOf(event)];
  for (const text of texts) {
    const withoutUrls = text.replace(HTTPS_URL, "\n").replaceAll("%23", "#");
    const numbers = splitAtPhoneNumbers(withoutUrls).filter((_, index) => index % 2 === 1);
    for (const number of numbers) if (!byUri.has(telUri(number))) byUri.set(telUri(number), number);
  }
  return [...byUri.values()];
}
