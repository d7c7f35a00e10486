import { Button, Group, Paper, Stack, Text, TextInput, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type FormEvent, type ReactNode, useState } from "react";

import { api } from "../api/client";
import { t } from "../language";
import { ProblemAlert } from "../parts/feedback";
import { useChange } from "../parts/sharing/home";

/** Selects the colleagues whose calendars the user's clients show, if the default calendar permission allows that. */
export function ColleagueCalendars(): ReactNode {
  const calendars = useQuery({
    queryKey: ["colleague-calendars"],
    queryFn: () => api("get", "/session/colleague-calendars"),
  }).data;
  const [who, setWho] = useState("");
  const add = useChange(
    () => api("post", "/session/colleague-calendars", { body: { who } }),
    () => setWho(""),
  );
  const remove = useChange((owner: string) =>
    api("put", "/session/subscriptions/{owner}/{folder}", {
      at: { owner, folder: 0 },
      body: { subscribed: false },
    }),
  );
  if (!calendars?.available) return null;
  const submit = (event: FormEvent): void => {
    event.preventDefault();
    add.mutate();
  };
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Title order={2} size="h4">
          {t("Colleagues’ calendars")}
        </Title>
        <Text size="sm">
          {t(
            "All users can read each other’s default calendar, except for private events. Add the colleagues whose calendars your calendar apps should show.",
          )}
        </Text>
        {calendars.items.map((colleague) => (
          <Group key={colleague.id} justify="space-between">
            <Text size="sm" className="wrap">
              {colleague.name}
            </Text>
            <Button
              size="xs"
              variant="default"
              aria-label={t("Hide the calendar of {name}", { name: colleague.name })}
              onClick={() => remove.mutate(colleague.id)}
            >
              {t("Remove")}
            </Button>
          </Group>
        ))}
        <form onSubmit={submit}>
          <Group align="end">
            <TextInput
              label={t("Colleague’s name or address")}
              value={who}
              onChange={(event) => setWho(event.currentTarget.value)}
              autoCapitalize="none"
              spellCheck={false}
            />
            <Button
              type="submit"
              variant="default"
              disabled={who.trim() === ""}
              loading={add.isPending}
            >
              {t("Add")}
            </Button>
          </Group>
        </form>
        <ProblemAlert error={add.error ?? remove.error} />
      </Stack>
    </Paper>
  );
}
