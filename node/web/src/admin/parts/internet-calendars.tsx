// The Internet calendars to which a whole domain is subscribed.
import { Button, Group, Paper, Stack, Text, TextInput, Title } from "@mantine/core";
import { type ReactElement, useState } from "react";

import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { type Column, Listing } from "../../shared/parts/listing";
import { RemoveButton } from "../../shared/parts/remove";
import { type Home, useChange } from "../../shared/parts/sharing/home";
import {
  type InternetCalendar,
  lastRefresh,
  problemOf,
  refreshNow,
  subscribe,
  unsubscribe,
  useInternetCalendars,
} from "../../shared/parts/sharing/internet-calendars";
import { useRights } from "../../shared/session";

export function InternetCalendars({ home }: { home: Home }): ReactElement {
  const calendars = useInternetCalendars(home);
  const { changeAccounts } = useRights();
  const [isAdding, setAdding] = useState(false);
  const columns: Column<InternetCalendar>[] = [
    { title: t("Name"), cell: (one) => one.name },
    { title: t("Server"), cell: (one) => one.host },
    { title: t("Events"), cell: (one) => one.events },
    { title: t("Last refresh"), cell: lastRefresh },
    { title: t("Status"), cell: (one) => problemOf(one) ?? t("Up to date") },
  ];
  if (changeAccounts)
    columns.push({ title: t("Actions"), cell: (one) => <Actions home={home} calendar={one} /> });
  return (
    <Paper withBorder p="md">
      <Stack>
        <Group justify="space-between">
          <Title order={2} size="h4">
            {t("Internet calendars")}
          </Title>
          {changeAccounts && (
            <Button variant="default" onClick={() => setAdding(true)}>
              {t("Subscribe to a calendar")}
            </Button>
          )}
        </Group>
        <Text size="sm">
          {t(
            "All users of the domain see these read-only calendars, for example public holidays, in webmail and on their devices.",
          )}
        </Text>
        <Loaded query={calendars}>
          {(rows) =>
            rows.length > 0 && (
              <Listing
                label={t("Internet calendars")}
                rows={rows}
                rowKey={(one) => one.id}
                columns={columns}
              />
            )
          }
        </Loaded>
        {isAdding && <NewSubscription home={home} close={() => setAdding(false)} />}
      </Stack>
    </Paper>
  );
}

function Actions({ home, calendar }: { home: Home; calendar: InternetCalendar }): ReactElement {
  const refresh = useChange(() => refreshNow(home, calendar.id));
  return (
    <Group gap="xs">
      <Button variant="default" loading={refresh.isPending} onClick={() => refresh.mutate()}>
        {t("Refresh now")}
      </Button>
      <RemoveButton
        what={calendar.name}
        label={t("Unsubscribe|from a calendar")}
        title={t("Unsubscribe from “{name}”?", { name: calendar.name })}
        consequence={t("The calendar is removed for all users of the domain.")}
        remove={() => unsubscribe(home, calendar.id)}
        onRemoved={refresh.reset}
      />
      <ProblemAlert error={refresh.error} />
    </Group>
  );
}

function NewSubscription({ home, close }: { home: Home; close: () => void }): ReactElement {
  const [url, setUrl] = useState("");
  const [name, setName] = useState("");
  const add = useChange(() => subscribe(home, { url, name }), close);
  return (
    <Editor
      title={t("Subscribe to a calendar")}
      opened
      onClose={close}
      busy={add.isPending}
      error={add.error}
      save={t("Subscribe|to a calendar")}
      onSave={() => add.mutate()}
    >
      <TextInput
        label={t("URL")}
        description={t("The link to an iCal or ICS file, for example of public holidays.")}
        autoComplete="off"
        required
        data-autofocus
        value={url}
        onChange={(event) => setUrl(event.currentTarget.value)}
      />
      <TextInput
        label={t("Name")}
        required
        value={name}
        onChange={(event) => setName(event.currentTarget.value)}
      />
    </Editor>
  );
}
