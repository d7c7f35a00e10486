import { Alert, Button, Center, Group, NativeSelect, Paper, SimpleGrid, Stack, Table, Text, TextInput } from "@mantine/core";
import { useInfiniteQuery, useQuery } from "@tanstack/react-query";
import { type ChangeEvent, type FormEvent, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { Empty, Loaded } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { Page } from "../../../shared/parts/page";
import { rangeError } from "../../parts/date-range";
import { DIRECTIONS, directionsInWords, midnight } from "./parts";

type Found = Schemas["ArchivedMessage"];

const BLANK = { words: "", subject: "", person: "", sender: "", recipient: "", direction: "", first: "", last: "" };
/** Each request is a line of the audit log: none is made that nobody has asked for. */
const ONCE = { staleTime: Infinity, gcTime: 0, retry: false, refetchInterval: false } as const;

const subjectOf = (one: Found) => one.subject || t("(no subject)");

function recipientsOf({ recipients }: Found): string {
  const addresses = recipients.slice(0, 3).map((to) => to.address).join(", ");
  return recipients.length > 3 ? t("{addresses} and {n} more", { addresses, n: recipients.length - 3 }) : addresses;
}

function queryOf({ first, last, ...texts }: typeof BLANK) {
  return { ...texts, since: midnight(first), before: midnight(last, 1) };
}

export function ArchiveSearchPage() {
  const [form, setForm] = useState(BLANK);
  const [asked, setAsked] = useState<{ form: typeof BLANK; at: number } | null>(null);
  const field = (name: keyof typeof BLANK) => ({
    value: form[name],
    onChange: (e: ChangeEvent<HTMLInputElement | HTMLSelectElement>) => setForm({ ...form, [name]: e.currentTarget.value }),
  });
  const reversed = rangeError(form.first, form.last);
  const search = (event: FormEvent) => {
    event.preventDefault();
    setAsked(reversed ? null : { form, at: Date.now() });
  };
  return (
    <Page title={t("Archive search")} about={t("Every search, message view and export is recorded in the audit log under your name. Partial words also match. In an address, each side of the @ that you enter must match exactly.")}>
      <form onSubmit={search}>
        <Stack>
          <SimpleGrid cols={{ base: 1, xs: 2, md: 4 }}>
            <TextInput label={t("Keywords")} {...field("words")} />
            <TextInput label={t("Subject")} {...field("subject")} />
            <TextInput type="date" label={t("Start date")} {...field("first")} />
            <TextInput type="date" label={t("End date")} {...field("last")} error={reversed} />
            <TextInput label={t("Sender")} autoCapitalize="none" {...field("sender")} />
            <TextInput label={t("Recipient")} autoCapitalize="none" {...field("recipient")} />
            <TextInput label={t("Sender or recipient")} autoCapitalize="none" {...field("person")} />
            <NativeSelect label={t("Direction")} data={[{ value: "", label: t("Any") }, ...DIRECTIONS]} {...field("direction")} />
          </SimpleGrid>
          <Group><Button type="submit">{t("Search")}</Button></Group>
        </Stack>
      </form>
      {asked && <Results key={asked.at} query={queryOf(asked.form)} at={asked.at} />}
    </Page>
  );
}

function Results({ query, at }: { query: ReturnType<typeof queryOf>; at: number }) {
  const [opened, setOpened] = useState<Found | null>(null);
  const found = useInfiniteQuery({
    ...ONCE,
    queryKey: ["archive", "found", at],
    queryFn: ({ pageParam }) => api("get", "/archive/messages", { query: { ...query, from: pageParam } }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: (last) => last.next ?? undefined,
  });
  const exported = new URLSearchParams(Object.entries(query).filter(([, value]) => value !== undefined && value !== "").map(([name, value]) => [name, String(value)]));
  return (
    <Loaded query={found}>
      {({ pages }) => {
        const rows = pages.flatMap((page) => page.items);
        const isOff = pages.some((page) => page.archiving_disabled);
        return (
          <>
            {pages.some((page) => page.unexamined) && <Alert color="yellow" role="status">{t("Some attachments are not indexed yet and were not searched. Search again later.")}</Alert>}
            {pages.some((page) => page.damaged > 0) && <Alert color="red" role="alert" title={t("Some records cannot be read")}>{t("Ask an administrator to verify the archive.")}</Alert>}
            {isOff && <Alert color="yellow" role="note" title={t("Archiving is turned off")}>{t("Only mail that was archived earlier can be found. A full administrator can turn archiving on.")}</Alert>}
            {rows.length === 0 ? !isOff && <Empty title={t("Nothing matches")} /> : (
              <>
                <Group justify="space-between">
                  <Text role="status">{found.hasNextPage ? t("Results: {n} (more available)", { n: rows.length }) : t("Results: {n}", { n: rows.length })}</Text>
                  <Button variant="default" component="a" href={`/api/v1/archive/export?${exported}`} target="_blank" rel="noopener">{t("Export all results")}</Button>
                </Group>
                <Listing label={t("Archived mail")} rows={rows} rowKey={(one) => one.id} onOpen={setOpened}
                  columns={[
                    { title: t("Subject"), cell: subjectOf },
                    { title: t("Sender"), cell: (one) => one.sender || one.author },
                    { title: t("Recipients"), cell: recipientsOf },
                    { title: t("Direction"), cell: (one) => directionsInWords(one.directions) },
                    { title: t("Accepted"), cell: (one) => when(one.at) },
                  ]} />
                {found.hasNextPage && <Center><Button variant="default" loading={found.isFetchingNextPage} onClick={() => found.fetchNextPage()}>{t("Show older messages")}</Button></Center>}
              </>
            )}
            {opened && <Opened one={opened} close={() => setOpened(null)} />}
          </>
        );
      }}
    </Loaded>
  );
}

function Opened({ one, close }: { one: Found; close: () => void }) {
  const message = useQuery({ ...ONCE, queryKey: ["archive", "message", one.id], queryFn: () => api("get", "/archive/messages/{id}", { at: { id: one.id } }) });
  const reached = ({ address, reached: all }: Found["recipients"][number]) => (all.join() === address || all.length === 0 ? address : `${address} → ${all.join(", ")}`);
  const facts = [
    [t("Accepted"), one.client ? t("{time}, from {client}", { time: when(one.at), client: one.client }) : t("{time}, generated by this server", { time: when(one.at) })],
    [t("Sender"), one.sender || t("None (bounce or delivery report)")],
    [t("From"), one.author],
    [t("Authenticated as"), one.signed_on.join(` ${t("by|authentication method")} `)],
    [t("Recipients"), one.recipients.map(reached).join("\n")],
    [t("Size"), bytes(one.size)],
    [t("Attachments"), message.data?.attachments.join("\n")],
  ];
  return (
    <Editor title={subjectOf(one)} opened onClose={close} extra={<Button variant="default" component="a" href={`/api/v1/archive/messages/${one.id}/file`} download>{t("Download message")}</Button>}>
      <Table variant="vertical" aria-label={t("Envelope")}>
        <Table.Tbody>
          {facts.filter(([, value]) => value).map(([name, value]) => (
            <Table.Tr key={name}><Table.Th w={120} scope="row">{name}</Table.Th><Table.Td className="wrap" style={{ whiteSpace: "pre-line" }}>{value}</Table.Td></Table.Tr>
          ))}
        </Table.Tbody>
      </Table>
      <Loaded query={message}>
        {({ text }) => <Paper withBorder p="sm"><Text size="sm" className="wrap" style={{ whiteSpace: "pre-wrap" }}>{text || t("This message has no text.")}</Text></Paper>}
      </Loaded>
    </Editor>
  );
}
