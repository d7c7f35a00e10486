/** Shows the editors that are open. The shell has it once, outside all areas. */
export function Editors() {
  return null;
}
