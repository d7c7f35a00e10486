import { Alert, Button, Paper, Stack, Text, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas, sentence } from "../../shared/api/client";
import { bytes } from "../../shared/format";
import { t } from "../../shared/language";
import { Confirm, Loaded } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";

type NodeDisks = Schemas["NodeDisks"];
type DiskStatus = Schemas["DiskStatus"];
type UnusedDisk = Schemas["UnusedDisk"];

export function DisksPage() {
  const nodes = useQuery({ queryKey: ["disks"], queryFn: () => api("get", "/disks"), refetchInterval: 5000 });
  return (
    <Page title={t("Disks")} about={t("An appliance stores its mail on the system disk or on a separate data disk.")}>
      <Loaded query={nodes}>
        {(found) => (
          <Stack gap="lg">
            {found.map((node) => (
              <Paper key={node.node} withBorder p="md">
                <Stack gap="xs">
                  <Title order={2} size="h4">{`${node.node} (${node.host})`}</Title>
                  {node.disks ? <Disks node={node} status={node.disks} /> : <Text>{sentence(node.note)}</Text>}
                </Stack>
              </Paper>
            ))}
          </Stack>
        )}
      </Loaded>
    </Page>
  );
}

function Disks({ node, status }: { node: NodeDisks; status: DiskStatus }) {
  const space = { free: bytes(status.free_bytes), size: bytes(status.size_bytes) };
  if (status.data_disk) return <Text>{t("The data is on the data disk {disk}, which has {free} of {size} free.", { disk: status.data_disk, ...space })}</Text>;
  return (
    <>
      <Text>{t("The data is on the system disk, which has {free} of {size} free.", space)}</Text>
      {status.problem && <Alert color="red" variant="light" role="alert" title={sentence(status.problem)} />}
      {status.progress ? <Alert variant="light" role="status" title={status.progress} /> : <UnusedDisks node={node} disks={status.unused} />}
    </>
  );
}

function UnusedDisks({ node, disks }: { node: NodeDisks; disks: UnusedDisk[] }) {
  const rights = useRights();
  const queries = useQueryClient();
  const [chosen, setChosen] = useState<string>();
  const move = useMutation({
    mutationFn: (disk: string) => api("post", "/disks/move", { body: { node: node.node, disk } }),
    onSuccess: () => {
      setChosen(undefined);
      void queries.invalidateQueries({ queryKey: ["disks"] });
    },
  });
  if (disks.length === 0) return <Text size="sm">{t("To add a data disk, connect a blank disk of at least 3 GiB to this machine.")}</Text>;
  const action = (disk: UnusedDisk) => {
    if (!disk.blank) return t("This disk is not blank. To erase it, choose Data disk at the appliance console.");
    return rights.full ? <Button size="xs" variant="default" onClick={() => setChosen(disk.name)}>{t("Use as data disk")}</Button> : t("This disk is blank.");
  };
  return (
    <>
      <Listing label={t("Unused disks")} rows={disks} rowKey={(disk) => disk.name}
        columns={[
          { title: t("Unused disk"), cell: (disk) => `${disk.name} ${disk.model}` },
          { title: t("Size"), cell: (disk) => bytes(disk.size_bytes) },
          { title: t("Status"), cell: action },
        ]} />
      <Confirm opened={chosen !== undefined} title={t("Move the data of {host} to {disk}", { host: node.host, disk: chosen ?? "" })} action={t("Move the data")}
        busy={move.isPending} error={move.error} onConfirm={() => chosen && move.mutate(chosen)} onClose={() => setChosen(undefined)}>
        <Text>{t("The node and its admin console are stopped while the data is copied and verified. The appliance console shows the progress. Other nodes continue to serve users; with a single node, mail is delayed. The data cannot be moved back.")}</Text>
      </Confirm>
    </>
  );
}
