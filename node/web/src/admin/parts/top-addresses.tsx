// The senders and recipients with the most messages.

import { Paper, SimpleGrid, Stack, Table, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { bytes } from "../../shared/format";
import { locale, t } from "../../shared/language";
import { Loaded } from "../../shared/parts/feedback";

/** The number of days for which message tracking keeps its events. */
const TRACKED_DAYS = 30;

export function TopAddresses({ days: wanted }: { days: number }): ReactElement {
  const days = Math.min(wanted, TRACKED_DAYS);
  const top = useQuery({
    queryKey: ["top-addresses", days],
    queryFn: () => api("get", "/messages/top-addresses", { query: { days } }),
  });
  return (
    <Loaded query={top}>
      {({ senders, recipients, silent }) => (
        <>
          {senders.length + recipients.length > 0 && (
            <SimpleGrid cols={{ base: 1, md: 2 }}>
              <Ranking title={t("Top senders in the last {n} days", { n: days })} rows={senders} />
              <Ranking
                title={t("Top recipients in the last {n} days", { n: days })}
                rows={recipients}
              />
            </SimpleGrid>
          )}
          {silent.length > 0 && (
            <Text size="sm" c="dimmed">
              {t("The top senders and recipients do not include these nodes: {hosts}", {
                hosts: silent.join(", "),
              })}
            </Text>
          )}
        </>
      )}
    </Loaded>
  );
}

function Ranking({
  title,
  rows,
}: {
  title: string;
  rows: Schemas["AddressTotal"][];
}): ReactElement {
  return (
    <Paper withBorder p="md" miw={0}>
      <Stack gap="xs">
        <Title order={2} size="h5">
          {title}
        </Title>
        <Table aria-label={title} verticalSpacing={4} layout="fixed">
          <Table.Thead>
            <Table.Tr>
              <Table.Th>{t("Address")}</Table.Th>
              <Table.Th ta="end" w={104}>
                {t("Messages")}
              </Table.Th>
              <Table.Th ta="end" w={84}>
                {t("Size")}
              </Table.Th>
            </Table.Tr>
          </Table.Thead>
          <Table.Tbody>
            {rows.map((row) => (
              <Table.Tr key={row.address}>
                <Table.Td className="wrap">{row.address}</Table.Td>
                <Table.Td ta="end" className="number">
                  {row.messages.toLocaleString(locale)}
                </Table.Td>
                <Table.Td ta="end" className="number">
                  {bytes(row.bytes)}
                </Table.Td>
              </Table.Tr>
            ))}
          </Table.Tbody>
        </Table>
      </Stack>
    </Paper>
  );
}
