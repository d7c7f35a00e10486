// The names of time zones, for lists and labels.

/** Browsers list the identifiers of CLDR, which keeps names that IANA has since replaced. */
const CURRENT_NAMES = new Map([
  ["Africa/Asmera", "Africa/Asmara"],
  ["America/Buenos_Aires", "America/Argentina/Buenos_Aires"],
  ["America/Catamarca", "America/Argentina/Catamarca"],
  ["America/Coral_Harbour", "America/Atikokan"],
  ["America/Cordoba", "America/Argentina/Cordoba"],
  ["America/Godthab", "America/Nuuk"],
  ["America/Indianapolis", "America/Indiana/Indianapolis"],
  ["America/Jujuy", "America/Argentina/Jujuy"],
  ["America/Louisville", "America/Kentucky/Louisville"],
  ["America/Mendoza", "America/Argentina/Mendoza"],
  ["Asia/Calcutta", "Asia/Kolkata"],
  ["Asia/Katmandu", "Asia/Kathmandu"],
  ["Asia/Rangoon", "Asia/Yangon"],
  ["Asia/Saigon", "Asia/Ho_Chi_Minh"],
  ["Atlantic/Faeroe", "Atlantic/Faroe"],
  ["Europe/Kiev", "Europe/Kyiv"],
  ["Pacific/Enderbury", "Pacific/Kanton"],
  ["Pacific/Ponape", "Pacific/Pohnpei"],
  ["Pacific/Truk", "Pacific/Chuuk"],
  ["UTC", "Etc/UTC"],
]);
const FORMER_NAMES = new Map([...CURRENT_NAMES].map(([former, current]) => [current, former]));

export interface ZoneOption {
  value: string;
  label: string;
}

const currentName = (zone: string): string => CURRENT_NAMES.get(zone) ?? zone;

export const formerName = (zone: string): string | undefined => FORMER_NAMES.get(currentName(zone));

export const zoneText = (zone: string): string =>
  currentName(zone)
    .replace(/^Etc\//, "")
    .replaceAll("_", " ");

/** Lists each zone once. `selected` keeps its identifier, so a stored former name stays selected. */
export function zoneOptions(supported: string[], selected: string): ZoneOption[] {
  const zones = [...supported, "UTC"].map(currentName).concat(selected || []);
  const byLabel = new Map(zones.map((zone) => [zoneText(zone), zone]));
  return [...byLabel]
    .map(([label, value]) => ({ value, label }))
    .sort((a, b) => a.label.localeCompare(b.label, "en"));
}
