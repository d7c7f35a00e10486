import { NativeSelect } from "@mantine/core";
import type { ReactNode } from "react";

import { plural, t } from "../../shared/language";
import type { MarkReadPolicy } from "../inbox/pending-reads";
import { prefer, usePreferences } from "../preferences";

const POLICIES: MarkReadPolicy[] = [0, 3, 10, "leave", "never"];

function describe(policy: MarkReadPolicy): string {
  if (policy === "never") return t("Never");
  if (policy === "leave") return t("When I leave the message");
  return policy === 0
    ? t("When I open the message")
    : plural(policy, "After {n} second", "After {n} seconds");
}

interface Props {
  name: "markRead" | "markReadInOthers";
  label: string;
}

export function MarkReadSelect({ name, label }: Props): ReactNode {
  return (
    <NativeSelect
      label={label}
      value={String(usePreferences()[name])}
      data={POLICIES.map((policy) => ({ value: String(policy), label: describe(policy) }))}
      onChange={(event) => void prefer({ [name]: POLICIES[event.currentTarget.selectedIndex] })}
    />
  );
}
