/** The first letters of a name, on a colour that is always the same for an address. */
export function Avatar({ name, address }: { name: string; address: string }) {
  const words = (name || address.split("@")[0]).match(/[\p{L}\p{N}]+/gu) ?? ["?"];
  const letters = [words[0], ...words.slice(1).slice(-1)].map((word) => [...word][0]).join("").toUpperCase();
  const hue = [...address.toLowerCase()].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 360, 0);
  return <span className="shell-avatar" style={{ background: `hsl(${hue} 45% 32%)` }} data-letters={letters} aria-hidden />;
}
