import { Paper, Stack, Text, TextInput, Title } from "@mantine/core";
import { useLocation } from "@tanstack/react-router";
import { useEffect, useState } from "react";

import guide from "../../../../../docs/reference/sign-in-errors.md?raw";
import { t } from "../../shared/language";
import { Empty } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";

/** The guide's table: code, what it means, what to do. */
const CAUSES = [...guide.matchAll(/^\| `([a-z-]+)` \| (.+) \| (.+) \|$/gm)].map(([, code = "", meaning = "", remedy = ""]) => ({ code, meaning, remedy }));

/** The guide's chapter about failed sign-ons, by code. */
export function CausesPage() {
  const wanted = useLocation().hash;
  const [search, setSearch] = useState("");
  const text = search.trim().toLowerCase();
  const found = CAUSES.filter((cause) => `${cause.code} ${cause.meaning} ${cause.remedy}`.toLowerCase().includes(text));
  // by keyboard, too, one goes on from the cause that was asked for
  useEffect(() => document.getElementById(wanted)?.focus(), [wanted]);
  return (
    <Page title={t("Causes of failed sign-ins")} about={t("All sign-in error codes, with their meaning and how to resolve them.")}>
      <TextInput type="search" aria-label={t("Search")} placeholder={t("Search")} maw={420} value={search} onChange={(e) => setSearch(e.currentTarget.value)} />
      <Stack gap="sm">
        {found.length === 0 && <Empty title={t("Nothing matches")} />}
        {found.map(({ code, meaning, remedy }) => (
          <Paper key={code} id={code} withBorder p="md" component="section" lang="en" aria-label={code} tabIndex={-1} className="cause">
            <Title order={2} size="h5" ff="monospace">{code}</Title>
            <Text>{meaning}</Text>
            <Text size="sm" c="dimmed">{remedy}</Text>
          </Paper>
        ))}
      </Stack>
    </Page>
  );
}
