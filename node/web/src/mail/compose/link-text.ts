// Writes links in plain text, in the same form as the server's HTML converter.

function comparable(url: string): string {
  const lower = url.trim().toLowerCase();
  return lower.replace(/^(https?:\/\/|mailto:|tel:)/, "").replace(/\/$/, "");
}

/** Returns `label <target>`, or only the label if it already shows the target. */
export function linkText(label: string, target: string): string {
  if (comparable(label) === comparable(target)) return label;
  return label ? `${label} <${target}>` : `<${target}>`;
}
