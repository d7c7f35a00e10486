import { Anchor, Stack, Text } from "@mantine/core";

import { t } from "../../shared/language";

// The publisher's build settings; see docs/releasing.md.
const SOURCE: string | undefined = import.meta.env.POSTHOUSE_SOURCE_URL;
const DOWNLOAD: string | undefined = import.meta.env.POSTHOUSE_DOWNLOAD_URL;
const SUPPORT: string | undefined = import.meta.env.POSTHOUSE_SUPPORT_CONTACT;
const SECURITY: string | undefined = import.meta.env.POSTHOUSE_SECURITY_CONTACT;

/** Links to a URL or an email address, or says that the publisher has set none. */
function Address({ label, address }: { label: string; address: string | undefined }) {
  const href = address?.includes("://") ? address : `mailto:${address}`;
  return (
    <Text className="wrap">
      {label}: {address ? <Anchor href={href} rel="noreferrer" underline="always">{address}</Anchor> : t("not set by the publisher")}
    </Text>
  );
}

export function SupportAddress() {
  return <Address label={t("Support")} address={SUPPORT} />;
}

export function PublisherAddresses() {
  return (
    <Stack gap="xs">
      <Address label={t("Source code")} address={SOURCE} />
      <Address label={t("Downloads")} address={DOWNLOAD} />
      <SupportAddress />
      <Address label={t("Security reports")} address={SECURITY} />
      {!(SOURCE && DOWNLOAD && SUPPORT && SECURITY) && (
        <Text>{t("Where no address is set, administrators should contact whoever supplied this build, and users should contact their administrator.")}</Text>
      )}
    </Stack>
  );
}
