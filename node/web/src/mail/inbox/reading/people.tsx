import { useState } from "react";

import { t } from "../../../shared/language";
import type { Address } from "../../compose/open";
import { plain } from "../words";

/** Recipients beyond these are shown on request. */
const FEW = 6;

export function People({ label, people }: { label: string; people: Address[] | null | undefined }) {
  const [showsAll, setShowsAll] = useState(false);
  if (!people?.length) return null;
  return (
    <div className="mail-people">
      {label}{": "}
      {people.slice(0, showsAll ? undefined : FEW).map((one, at) => (
        <span key={at}>{at > 0 && ", "}<bdi>{one.name ? `${plain(one.name)} <${plain(one.email)}>` : plain(one.email)}</bdi></span>
      ))}
      {!showsAll && people.length > FEW && <button type="button" onClick={() => setShowsAll(true)}>{t("and {n} more", { n: people.length - FEW })}</button>}
    </div>
  );
}
