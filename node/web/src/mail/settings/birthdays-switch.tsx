import { Switch } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../../shared/language";
import { useFolders } from "../groupware/folders";
import { Failure, useAction } from "../groupware/parts";
import { changing, create, destroy } from "../groupware/records";
import { ownAccount } from "../jmap/session";

const TYPE = "Calendar";
const KIND = "birthdays";

/** Creates or deletes the calendar that the server fills from the user's contacts. */
export function BirthdaysSwitch(): ReactElement {
  const { folders } = useFolders(TYPE);
  const action = useAction();
  const calendar = folders?.find(({ isOwn, managedKind }) => isOwn && managedKind === KIND);
  const toggle = (): Promise<unknown> =>
    calendar
      ? destroy(TYPE, ownAccount(), calendar.id, { onDestroyRemoveEvents: true })
      : create(TYPE, ownAccount(), { name: t("Birthdays"), color: "#cf2f68", managedKind: KIND });
  return (
    <>
      <Switch
        label={t("Show a birthday calendar")}
        description={t(
          "With the birthdays and anniversaries in your own contacts. iPhones and Macs already have such a calendar.",
        )}
        disabled={!folders}
        checked={!!calendar}
        onChange={() => action.run(() => changing(TYPE, toggle))}
      />
      <Failure error={action.error} />
    </>
  );
}
