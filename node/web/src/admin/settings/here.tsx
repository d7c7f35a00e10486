import { Box, Group, Paper, Stack, Text, Title, UnstyledButton } from "@mantine/core";
import { useState } from "react";

import { Loaded } from "../../shared/parts/feedback";
import { useRights } from "../../shared/session";
import { homeOf, type Section, SECTIONS } from "./homes";
import { helpOf, type Setting, SettingEditor, useSettings, Value } from "./setting";

/** The settings whose home is this page. They stand below what else it shows. */
export function SettingsHere({ path }: { path: string }) {
  const sections = SECTIONS.filter((section) => section.at === path && !section.own);
  return useRights().read && sections.length > 0 && <Box mt="xl" maw={900}><Sections key={path} sections={sections} /></Box>;
}

function Sections({ sections }: { sections: Section[] }) {
  const [opened, setOpened] = useState<Setting | null>(null);
  return (
    <>
      <Loaded query={useSettings()}>
        {(all) => sections.map((section) => (
          <Stack key={section.title} gap="xs" mb="sm" component="section" aria-label={section.title}>
            <Title order={2} size="h4">{section.title}</Title>
            <Paper withBorder className="settings">
              {Object.keys(section.settings).flatMap((name) => all.filter((one) => one.name === name)).map((setting) => (
                <Group key={setting.name} px="md" py="sm" justify="space-between" align="baseline" gap="xs">
                  <Box flex="1 1 22rem" maw={600}>
                    <UnstyledButton onClick={() => setOpened(setting)} fw={600} c="var(--mantine-color-anchor)" mih={24}>{homeOf(setting.name).label}</UnstyledButton>
                    <Text size="sm" c="dimmed" className="wrap">{helpOf(setting)}</Text>
                  </Box>
                  <Value setting={setting} />
                </Group>
              ))}
            </Paper>
          </Stack>
        ))}
      </Loaded>
      {opened && <SettingEditor setting={opened} close={() => setOpened(null)} />}
    </>
  );
}
