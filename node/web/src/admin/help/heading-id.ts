/** Returns the id that mdBook gives a heading, because the links in the manual are written for it. */
export function headingId(text: string, used: Map<string, number>): string {
  const slug = text.toLowerCase().replace(/[^\p{L}\p{N}_ -]/gu, "").replaceAll(" ", "-");
  const count = used.get(slug) ?? 0;
  used.set(slug, count + 1);
  return count === 0 ? slug : `${slug}-${count}`;
}
