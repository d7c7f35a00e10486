import type { ReactElement } from "react";

import { t } from "../../shared/language";
import { colours } from "./folders";
import { tinted } from "./parts";

interface Props {
  value: string;
  onChange: (colour: string) => void;
}

export function ColourChoice({ value, onChange }: Props): ReactElement {
  return (
    <div role="radiogroup" aria-label={t("Colour")} className="gw-colours">
      {colours().map(([colour, name]) => (
        <input
          key={colour}
          type="radio"
          name="colour"
          aria-label={name}
          title={name}
          style={tinted(colour)}
          checked={value === colour}
          onChange={() => onChange(colour)}
        />
      ))}
    </div>
  );
}
