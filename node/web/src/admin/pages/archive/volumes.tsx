import { Alert, Button, Text } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { bytes, saveText } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Empty, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { Page } from "../../../shared/parts/page";

type Volume = Schemas["ArchiveVolume"];

export function VolumesPage() {
  const volumes = useQuery({ queryKey: ["archive", "volumes"], queryFn: () => api("get", "/archive/volumes") });
  const [read, setRead] = useState(0);
  const check = useMutation({
    mutationFn: async (all: Volume[]) => {
      const problems: string[] = [];
      setRead(0);
      for (const { id, month } of all) {
        for (let after: number | null | undefined = 0; typeof after === "number"; ) {
          const part: Schemas["ArchiveVerificationReport"] = await api("get", "/archive/volumes/{id}/check", { at: { id }, query: { after } });
          problems.push(...part.problems.map((problem) => t("{month}, volume {id}: {problem}", { month, id: String(id), problem })));
          setRead((before) => before + part.messages);
          after = part.next;
        }
      }
      return problems;
    },
  });
  const all = volumes.data ?? [];
  return (
    <Page title={t("Volumes")} about={t("Each store starts a new volume every month and seals it four times a day. Keep a copy of the seals elsewhere to prove later that the archive has not been rewritten.")}
      actions={all.length > 0 && (
        <>
          <Button variant="default" onClick={() => saveText("archive-seals.json", JSON.stringify(all, null, 2))}>{t("Download seals")}</Button>
          <Button loading={check.isPending} onClick={() => check.mutate(all)}>{t("Verify all")}</Button>
        </>
      )}>
      <ProblemAlert error={check.error} />
      {check.isPending && <Text role="status">{t("{read} of {total} messages verified.", { read, total: all.reduce((sum, one) => sum + one.messages, 0) })}</Text>}
      {check.data?.length === 0 && <Alert color="green" role="status" title={t("The archive is intact")}>{t("Messages verified: {read}", { read })}</Alert>}
      {check.data && check.data.length > 0 && (
        <Alert color="red" role="alert" title={t("The archive failed verification. Do not delete your existing backups.")}>
          {check.data.slice(0, 100).map((problem) => <Text key={problem} size="sm" className="wrap">{problem}</Text>)}
        </Alert>
      )}
      <Loaded query={volumes}>
        {() => all.length === 0 ? <Empty title={t("Nothing is archived yet")} /> : (
          <Listing label={t("Volumes")} rows={all} rowKey={(one) => one.id}
            columns={[
              { title: t("Month"), cell: (one) => one.month },
              { title: t("Store"), cell: (one) => one.store ?? "—" },
              { title: t("Messages"), cell: (one) => one.messages },
              { title: t("Size"), cell: (one) => bytes(one.bytes) },
              { title: t("Deleted by retention"), cell: (one) => one.erased },
              { title: t("Seal"), cell: (one) => one.problem ? <Text c="red" size="sm">{sentence(one.problem)}</Text> : one.seal ? t("At record {number}", { number: String(one.seal.number) }) : t("None yet") },
            ]} />
        )}
      </Loaded>
    </Page>
  );
}
