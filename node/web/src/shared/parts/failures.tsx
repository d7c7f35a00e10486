import { Accordion, Anchor, Badge, Group, List, Stack, Text } from "@mantine/core";

import type { Schemas } from "../api/client";
import { when } from "../format";
import { said, t } from "../language";

/** Failed sign-ons, each to unfold. */
export function Failures({ failures }: { failures: Schemas["FailureView"][] }) {
  return (
    <Accordion variant="contained" multiple>
      {failures.map((failure, index) => (
        <Accordion.Item key={`${failure.at}-${index}`} value={`${failure.at}-${index}`}>
          <Accordion.Control>
            <Group justify="space-between" gap="xs">
              <Text fw={600} className="wrap">{failure.name || t("unknown")}</Text>
              <Text size="sm" c="dimmed">{when(failure.at)}</Text>
            </Group>
            <Text size="sm" className="wrap">{said(failure.reason)}</Text>
          </Accordion.Control>
          <Accordion.Panel>
            <Stack gap="sm">
              <Group gap="xs">
                <Badge variant="light" tt="none">{failure.service}</Badge>
                <Badge variant="light" tt="none">{failure.mechanism}</Badge>
                <Badge variant="light" color="gray" tt="none">{t("from {address}", { address: failure.address })}</Badge>
                <Badge variant="light" color="gray" tt="none">{t("at {node}", { node: failure.node })}</Badge>
              </Group>
              {failure.findings.length > 0 && (
                <div><Text fw={600} size="sm">{t("Details")}</Text>
                  <List size="sm">{failure.findings.map((text) => <List.Item key={text} className="wrap">{text}</List.Item>)}</List></div>
              )}
              {failure.remedies.length > 0 && (
                <div><Text fw={600} size="sm">{t("What to do")}</Text>
                  <List size="sm">{failure.remedies.map((text) => <List.Item key={text} className="wrap">{text}</List.Item>)}</List></div>
              )}
              {failure.codes.length > 0 && (
                <Text size="sm">
                  {t("In the manual:")} {failure.codes.map((code, at) => (
                    <span key={code}>{at > 0 && ", "}<Anchor href={`/admin/causes#${code}`} inherit ff="monospace">{code}</Anchor></span>
                  ))}
                </Text>
              )}
            </Stack>
          </Accordion.Panel>
        </Accordion.Item>
      ))}
    </Accordion>
  );
}
