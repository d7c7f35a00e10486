// The dialogs and the sidebar note of Internet calendars.
import { Button, Group, Text, TextInput } from "@mantine/core";
import { useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { t } from "../../shared/language";
import { OWN } from "../../shared/parts/sharing/home";
import {
  type InternetCalendar,
  lastRefresh,
  listKey,
  problemOf,
  refreshNow,
  subscribe,
  unsubscribe,
  useInternetCalendars,
} from "../../shared/parts/sharing/internet-calendars";
import { ColourChoice } from "./colour-choice";
import { colours, type Folder } from "./folders";
import { Dialog, Failure, Form, FormEnd, useAction } from "./parts";
import { refresh } from "./records";

interface Props {
  folder: Folder;
  onClose: () => void;
}

/** The JMAP id of a folder is its id in the REST API with the prefix `f`. */
const restId = (folder: Folder): string => folder.id.slice(1);

function useSubscription(folder: Folder): { calendar?: InternetCalendar; error: unknown } {
  const { data, error } = useInternetCalendars(OWN);
  return { calendar: data?.find(({ id }) => id === restId(folder)), error };
}

/** Returns a function that loads the subscriptions, calendars and events again. */
function useReload(): () => Promise<void> {
  const queries = useQueryClient();
  return () => {
    refresh("Calendar");
    refresh("CalendarEvent");
    return queries.invalidateQueries({ queryKey: listKey(OWN) });
  };
}

export function SubscribeDialog({
  count,
  onClose,
}: {
  count: number;
  onClose: () => void;
}): ReactElement {
  const [url, setUrl] = useState("");
  const [name, setName] = useState("");
  const [colour, setColour] = useState(colours()[count % colours().length][0]);
  const action = useAction();
  const reload = useReload();
  const save = async (): Promise<void> => {
    await subscribe(OWN, { url, name, colour });
    await reload();
    onClose();
  };
  return (
    <Dialog title={t("Subscribe to a calendar")} onClose={onClose}>
      <Form onSubmit={() => action.run(save)}>
        <TextInput
          label={t("URL")}
          description={t("The link to an iCal or ICS file, for example of public holidays.")}
          placeholder="https://"
          inputMode="url"
          autoComplete="off"
          autoCapitalize="none"
          spellCheck={false}
          required
          withAsterisk={false}
          data-autofocus
          value={url}
          onChange={(event) => setUrl(event.target.value)}
        />
        <TextInput
          label={t("Name")}
          required
          withAsterisk={false}
          dir="auto"
          value={name}
          onChange={(event) => setName(event.target.value)}
        />
        <ColourChoice value={colour} onChange={setColour} />
        <Text size="sm" c="dimmed" role="status">
          {action.busy
            ? t("Downloading the calendar…")
            : t("The calendar is read-only, and also appears on your other devices.")}
        </Text>
        <FormEnd action={action} label={t("Subscribe|to a calendar")} onCancel={onClose} />
      </Form>
    </Dialog>
  );
}

export function StatusDialog({ folder, onClose }: Props): ReactElement {
  const { calendar, error } = useSubscription(folder);
  const action = useAction();
  const reload = useReload();
  return (
    <Dialog title={folder.title} onClose={onClose}>
      <Form onSubmit={() => action.run(() => refreshNow(OWN, restId(folder)).then(reload))}>
        {calendar?.host && (
          <Text size="sm" className="wrap">
            {t("This calendar is downloaded from {host} several times a day.", {
              host: calendar.host,
            })}
          </Text>
        )}
        <Text size="sm" role="status">
          {action.busy
            ? t("Downloading the calendar…")
            : calendar && t("Last refreshed: {when}", { when: lastRefresh(calendar) })}
        </Text>
        {calendar && !calendar.error && problemOf(calendar) && (
          <Text size="sm">{problemOf(calendar)}</Text>
        )}
        <Failure
          error={
            !action.busy && (action.error ?? error ?? (calendar?.error && problemOf(calendar)))
          }
        />
        <Group justify="flex-end" gap="xs">
          <Button variant="default" onClick={onClose}>
            {t("Done")}
          </Button>
          <Button type="submit" aria-busy={action.busy} data-autofocus>
            {t("Refresh now")}
          </Button>
        </Group>
      </Form>
    </Dialog>
  );
}

export function UnsubscribeDialog({ folder, onClose }: Props): ReactElement {
  const action = useAction();
  const reload = useReload();
  return (
    <Dialog title={t("Unsubscribe from “{name}”?", { name: folder.title })} onClose={onClose}>
      <Form
        onSubmit={() =>
          action.run(() => unsubscribe(OWN, restId(folder)).then(reload).then(onClose))
        }
      >
        <Text>{t("The calendar is removed from all your devices.")}</Text>
        <FormEnd
          action={action}
          label={t("Unsubscribe|from a calendar")}
          isDanger
          onCancel={onClose}
        />
      </Form>
    </Dialog>
  );
}

/** Marks a calendar whose events may be outdated. */
export function RefreshWarning({ folder }: { folder: Folder }): ReactElement | null {
  return useSubscription(folder).calendar?.error ? <small>{t("Refresh failed")}</small> : null;
}
