// Where files lie: a folder of the node, a share, or a bucket.

import { Alert, Button, Checkbox, Group, NativeSelect, NumberInput, PasswordInput, SimpleGrid, Stack, Text, TextInput } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";

import { api, type Schemas, sentence } from "../../shared/api/client";
import { said, t } from "../../shared/language";
import { fieldError, ProblemAlert } from "../../shared/parts/feedback";

type Location = Schemas["StorageLocation"];

export interface Place {
  location: Location;
  /** Password of the share, or secret key of S3; empty where the one that is kept stays. */
  secret: string;
}

const KINDS: Record<Location["kind"], [label: string, blank: Location]> = {
  folder: [t("Local folder"), { kind: "folder", path: "" }],
  smb: [t("SMB share (Windows or NAS)"), { kind: "smb", host: "", share: "", path: "", user: "" }],
  nfs: [t("NFS export"), { kind: "nfs", host: "", export: "", path: "" }],
  s3: [t("S3 bucket"), { kind: "s3", endpoint: "", region: "", bucket: "", path: "", access_key: "", host_style: false }],
};

export const NEW_PLACE: Place = { location: KINDS.folder[1], secret: "" };

/** The fields of a place, and a button that tries it. `writes`: it has to take files, too. `hasSecret`: one is kept. `noTrial`: no button. */
export function PlaceFields(props: { value: Place; onChange: (place: Place) => void; error?: unknown; writes?: boolean; hasSecret?: boolean; noTrial?: boolean }) {
  const { location, secret } = props.value;
  const trial = useMutation({ mutationFn: () => api("post", "/backup-destinations/test", { body: { location, secret, writes: props.writes ?? false } }) });
  const change = (place: Partial<Place>) => {
    trial.reset();
    props.onChange({ ...props.value, ...place });
  };
  const set = (fields: object) => change({ location: { ...location, ...fields } });
  const values: Record<string, unknown> = location;
  const text = (field: string, label: string, description?: string, more: (value: string) => object = () => ({})) => (
    <TextInput key={field} label={label} description={description} value={String(values[field] ?? "")} autoCapitalize="none" spellCheck={false}
      onChange={(e) => set({ [field]: e.currentTarget.value, ...more(e.currentTarget.value) })} />
  );
  const number = (field: string, label: string, placeholder: string) => (
    <NumberInput key={field} label={label} placeholder={placeholder} value={(values[field] as number | null) ?? ""} min={0} allowDecimal={false} hideControls
      onChange={(value) => set({ [field]: value === "" ? null : Number(value) })} />
  );
  const password = (label: string) => (
    <PasswordInput label={label} description={props.hasSecret ? t("Leave empty to keep the stored value. Enter it again if you change the location.") : undefined} value={secret} autoComplete="new-password"
      error={fieldError(props.error, "secret")} onChange={(e) => change({ secret: e.currentTarget.value })} />
  );
  const tried = trial.data;
  // a trial knows no kept secret, and one with an empty password counts as a wrong sign-on there
  const lacksSecret = Boolean(props.hasSecret) && secret === "" && (location.kind === "smb" || location.kind === "s3");
  return (
    <Stack gap="sm">
      <NativeSelect label={t("Storage type")} value={location.kind} data={Object.entries(KINDS).map(([value, [label]]) => ({ value, label }))}
        onChange={(e) => change({ location: KINDS[e.currentTarget.value as Location["kind"]][1], secret: "" })} />
      {/* the node notes the mount anew for another path */}
      {location.kind === "folder" && text("path", t("Path"), t("The folder must exist. In a cluster, it must be the same folder on every node."), () => ({ mount: null }))}
      {location.kind === "smb" && (
        <SimpleGrid cols={{ base: 1, xs: 2 }} style={{ alignItems: "end" }}>
          {text("host", t("Server"))}{number("port", t("Port"), "445")}{text("share", t("Share|SMB"))}{text("path", t("Subfolder"))}
          {text("user", t("User|account"), t("name, DOMAIN\\name or name@domain"))}{password(t("Share password"))}
        </SimpleGrid>
      )}
      {location.kind === "nfs" && (
        <SimpleGrid cols={{ base: 1, xs: 2 }} style={{ alignItems: "end" }}>
          {text("host", t("Server"))}{text("export", t("Export path"))}{text("path", t("Subfolder"))}{number("port", t("Port"), t("Automatic"))}
          {number("uid", t("User ID (UID)"), "65534")}{number("gid", t("Group ID (GID)"), "65534")}{number("mount_port", t("Mount service port"), t("Automatic"))}
        </SimpleGrid>
      )}
      {location.kind === "s3" && (
        <>
          <SimpleGrid cols={{ base: 1, xs: 2 }} style={{ alignItems: "end" }}>
            {text("endpoint", t("Endpoint"), t("https://host, without the bucket"))}{text("region", t("Region"), t("Default: us-east-1"))}{text("bucket", t("Bucket"))}{text("path", t("Subfolder"))}
            {text("access_key", t("Access key"))}{password(t("Secret key"))}
          </SimpleGrid>
          {text("fingerprint", t("Certificate fingerprint"), t("Required only if the certificate was not issued by a trusted CA"), (value) => ({ fingerprint: value || null }))}
          <Checkbox label={t("Use virtual-hosted-style URLs (bucket in the host name)")} checked={location.host_style ?? false} onChange={(e) => set({ host_style: e.currentTarget.checked })} />
        </>
      )}
      {!props.noTrial && (
        <Group>
          <Button variant="default" disabled={lacksSecret} loading={trial.isPending} onClick={() => trial.mutate()}>{t("Test connection")}</Button>
          {lacksSecret && <Text size="sm" c="dimmed">{t("To test the connection, enter the password or secret key again.")}</Text>}
        </Group>
      )}
      <ProblemAlert error={trial.error} />
      {tried && !tried.problem && (
        <Alert color="green" variant="light" role="status" title={props.writes ? t("This node has read and write access") : t("This node has read access")}>
          {tried.entries === 0 ? t("The location is empty.") : t("The location contains {count} files and folders.", { count: tried.entries ?? 0 })}
        </Alert>
      )}
      {tried?.problem && (
        <Alert color="red" variant="light" title={said(sentence(tried.problem))}>
          <Stack gap="xs" align="flex-start">
            <Text size="sm">{said(sentence(tried.remedy ?? ""))}</Text>
            {tried.fingerprint && <Button variant="default" onClick={() => set({ fingerprint: tried.fingerprint })}>{t("Trust this certificate")}</Button>}
          </Stack>
        </Alert>
      )}
    </Stack>
  );
}
