const TRAY = "M4 13l2.5-8h11L20 13v6H4zM4 13h5l1 2.5h4l1-2.5h5";
const FOLDER = "M3.5 6h6l2 2.5h9V19h-17z";
const LETTER = "M3.5 6h17v12.5h-17zM3.5 7l8.5 6.5L20.5 7";
const CALENDAR = "M4 6h16v14H4zM8.5 3.5v4M15.5 3.5v4";
const RING = "M12 3.5a8.5 8.5 0 1 0 0 17a8.5 8.5 0 0 0 0-17z";

/** Lines on a square of 24. */
const LINES = {
  mail: LETTER,
  read: "M3.5 10L12 4l8.5 6v9.5h-17zM3.5 10l8.5 5.5 8.5-5.5",
  calendar: "M4 6h16v14H4zM4 10.5h16M8.5 3.5v4M15.5 3.5v4",
  cancelled: `${CALENDAR}M9 10.5l6 6M15 10.5l-6 6`,
  responded: `${CALENDAR}M11 10.5l-3 3 3 3M8 13.5h8`,
  important: "M12 4v10M12 19v.1",
  contacts: "M12 4.5a3.5 3.5 0 1 0 0 7a3.5 3.5 0 0 0 0-7zM5 20c0-7 14-7 14 0",
  tasks: `${RING}M8.5 12l2.5 2.7 4.5-5.2`,
  notes: "M5 4h14v11l-5 5H5zM19 15h-5v5M8.5 8.5h7M8.5 12h4",
  settings: "M4 7h9M17 7h3M15 4.5v5M4 17h3M11 17h9M9 14.5v5",
  inbox: TRAY,
  drafts: "M4.5 19.5l1-4.5L16 4.5 19.5 8 9 18.5zM14 6.5l3.5 3.5",
  sent: "M20 4L3.5 10.5l7 3 3 7zM10.5 13.5L20 4",
  archive: "M3.5 5h17v4h-17zM5 9v10.5h14V9M10 13h4",
  junk: `${RING}M6 6l12 12`,
  trash: "M4.5 7h15M9.5 7V4.5h5V7M6.5 7l1 13h9l1-13M10.3 11v5.5M13.7 11v5.5",
  folder: FOLDER,
  move: `${FOLDER}M9 13.7h6M13 11.5l2.2 2.2L13 16`,
  star: "M12 4l2.5 5.2 5.7.8-4.1 4 1 5.7-5.1-2.7-5.1 2.7 1-5.7-4.1-4 5.7-.8z",
  clip: "M17 8v8a5 5 0 0 1-10 0V7a3.3 3.3 0 0 1 6.6 0v8.5a1.6 1.6 0 0 1-3.2 0V8",
  reply: "M9.5 6L4 11.5 9.5 17M4 11.5h10c4 0 6 3 6 7",
  all: "M7.5 6.5l-5 5 5 5M12.5 6.5l-5 5 5 5M7.5 11.5H15c4 0 6 3 6 7",
  forward: "M14.5 6l5.5 5.5-5.5 5.5M20 11.5H10c-4 0-6 3-6 7",
  back: "M11 5.5L4.5 12l6.5 6.5M4.5 12h15",
  up: "M6.5 15l5.5-6 5.5 6",
  down: "M6.5 9l5.5 6 5.5-6",
  more: "M12 5a.7 .7 0 1 0 .01 0M12 11.3a.7 .7 0 1 0 .01 0M12 17.6a.7 .7 0 1 0 .01 0",
  menu: "M4 7h16M4 12h16M4 17h16",
  search: "M10.5 4.5a6 6 0 1 0 0 12a6 6 0 0 0 0-12zM15 15l5 5",
  filter: "M4 7h16M7 12h10M10 17h4",
  sort: "M8 5v14M4.5 15.5L8 19l3.5-3.5M16 19V5M12.5 8.5L16 5l3.5 3.5",
  label: "M3.5 6.5h12l5 5.5-5 5.5h-12z",
  close: "M6 6l12 12M18 6L6 18",
  plus: "M12 5v14M5 12h14",
  save: "M12 4v11M7.5 10.5L12 15l4.5-4.5M5 19.5h14",
  warning: "M12 4l9 15.5H3zM12 10v4.5M12 17v.1",
  previous: "M15 6.5L9 12l6 5.5",
  next: "M9 6.5l6 5.5-6 5.5",
  clock: `${RING}M12 7.5V12l3 2`,
  place: "M12 20.5l-5.3-7a6.5 6.5 0 1 1 10.6 0zM12 9.5v.5",
  repeat: "M4 11c0-3 1-4 4-4h12l-3-3M20 13c0 3-1 4-4 4H4l3 3",
  people: "M9 5a3.5 3.5 0 1 0 .01 0M3 20c0-6 12-6 12 0M16 5.5c3 1 3 5 0 6M18 15.5c2 1 3 2 3 4.5",
  bell: "M4 17h16l-2-3v-4a6 6 0 0 0-12 0v4zM10 20.5h4",
  text: "M4 7h16M4 12h16M4 17h10",
  lock: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3",
  picture: "M4 5h16v14H4zM4 16l5-5 4 4 2.5-2.5L20 17M15.5 9v.1",
};

export type IconName = keyof typeof LINES;

/** Only for the eye: what it means stands beside it as text. */
export function Icon({ name, size = 20 }: { name: IconName; size?: number }) {
  return <svg className="line-icon" data-icon={name} width={size} height={size} viewBox="0 0 24 24" aria-hidden><path d={LINES[name]} /></svg>;
}

/** A button that is an icon. `keys` is shown with its name, and `caption` below the icon where there is room. */
export function Tool({ icon, label, keys, caption, className = "", ...rest }: { icon: IconName; label: string; keys?: string; caption?: string } & React.ComponentProps<"button">) {
  // Voice control needs the caption in the name, and a translation may inflect it.
  const words = (text: string) => ` ${text.toLowerCase().replace(/[^\p{L}\p{N}]+/gu, " ").trim()} `;
  const name = !caption || words(label).includes(words(caption)) ? label : `${caption}: ${label}`;
  return (
    <button type="button" aria-label={name} title={keys ? `${label} (${keys})` : label} {...rest} className={`shell-tool ${className}`}>
      <Icon name={icon} />
      {caption && <span className="shell-caption">{caption}</span>}
    </button>
  );
}
