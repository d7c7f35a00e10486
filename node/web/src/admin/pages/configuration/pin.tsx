// Pins and unpins a file, and shows how the configuration differs from it.

import { Alert, Button, Checkbox, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { saveText, when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { Facts } from "../../../shared/parts/facts";
import { Loaded } from "../../../shared/parts/feedback";
import { RemoveButton } from "../../../shared/parts/remove";
import { Panel } from "../dashboard/panel";
import { ChooseFile } from "./choose-file";
import { Errors, Steps, Unmanaged } from "./differences";
import { Notice, useReturnFocus } from "./focus";
import type { ConfigFile } from "./requests";

const PIN_KEY = ["config-pin"];
const PINNED_FILE_NAME = "pinned.toml";

function Drift({ pin }: { pin: Schemas["ConfigPin"] }): ReactElement {
  const hasUnmentioned =
    pin.unmanaged.length > 0 || pin.steps.some((one) => one.action === "remove");
  return (
    <>
      <Facts
        facts={[
          [t("Pinned by"), `${pin.who}, ${when(pin.at)}`],
          [t("Compared"), pin.prune ? t("The whole configuration") : t("What the file mentions")],
        ]}
      />
      {pin.differs ? (
        <Alert
          color="yellow"
          variant="light"
          role="status"
          title={t("The configuration differs from the pinned file")}
        >
          {t("The lists show what applying the file would do.")}{" "}
          {hasUnmentioned &&
            t(
              "Removals need the prune option. If the file is only a part of the configuration, pin it as a part.",
            )}
        </Alert>
      ) : (
        <Text role="status" fw={600}>
          {t("The configuration matches the pinned file.")}
        </Text>
      )}
      <Errors errors={pin.errors} />
      <Steps steps={pin.steps} />
      <Unmanaged objects={pin.unmanaged} />
    </>
  );
}

interface PinDialogProps {
  file: ConfigFile;
  /** Receives the message that confirms the result. */
  onPinned: (message: string) => void;
  close: () => void;
}

function PinDialog({ file: { name, text }, onPinned, close }: PinDialogProps): ReactElement {
  const queries = useQueryClient();
  const [isPartial, setPartial] = useState(false);
  const save = useMutation({
    mutationFn: () => api("put", "/config/pin", { body: { text, prune: !isPartial } }),
    onSuccess: (status) => {
      if (status.errors.length > 0) return;
      onPinned(
        status.changed
          ? t("{name} was pinned.", { name })
          : t("{name} was already pinned.", { name }),
      );
      close();
    },
    // After a lost response, the file may be pinned all the same.
    onSettled: () => void queries.invalidateQueries(),
  });
  useReturnFocus();
  const errors = save.data?.errors ?? [];
  return (
    <Editor
      opened
      wide={errors.length > 0}
      title={t("Pin {name}", { name })}
      onClose={close}
      onSave={errors.length > 0 ? undefined : (): void => save.mutate()}
      save={t("Pin the file")}
      busy={save.isPending}
      error={save.error}
    >
      <Text size="sm">
        {t("The file is not applied. It replaces any file that was pinned before.")}
      </Text>
      <Checkbox
        label={t("The file is only a part of the configuration")}
        description={t("What it does not mention then does not count as a difference.")}
        checked={isPartial}
        onChange={(event) => setPartial(event.currentTarget.checked)}
      />
      {errors.length > 0 && <Notice color="red" title={t("The file was not pinned")} />}
      <Errors errors={errors} />
    </Editor>
  );
}

export function Pin({ onReview }: { onReview: (file: ConfigFile) => void }): ReactElement {
  const [chosen, setChosen] = useState<ConfigFile>();
  const [success, setSuccess] = useState("");
  const status = useQuery({
    queryKey: PIN_KEY,
    queryFn: () => api("get", "/config/pin"),
    // Each request compares the whole configuration.
    refetchOnWindowFocus: false,
  });
  const pin = status.data?.pin;
  const download = pin && (
    <Button variant="default" onClick={() => saveText(PINNED_FILE_NAME, pin.text)}>
      {t("Download the pinned file")}
    </Button>
  );
  const choose = (file: ConfigFile): void => {
    setSuccess("");
    setChosen(file);
  };
  return (
    <Panel title={t("Pinned file")}>
      <Text size="sm">
        {t(
          "A warning is raised when the configuration differs from the pinned file. The values of secrets are not compared.",
        )}
      </Text>
      {success && <Notice key={success} color="green" role="status" title={success} />}
      <Loaded query={status}>
        {() => (pin ? <Drift pin={pin} /> : <Text fw={600}>{t("No file is pinned.")}</Text>)}
      </Loaded>
      <ChooseFile label={pin ? t("Pin another file") : t("Pin a file")} onChosen={choose}>
        {download}
        {pin && pin.steps.length > 0 && (
          <Button
            variant="default"
            onClick={() => onReview({ name: PINNED_FILE_NAME, text: pin.text })}
          >
            {t("Review and apply")}
          </Button>
        )}
        {/* A pinned file that cannot be read or compared must still be removable. */}
        {(pin || status.isError) && (
          <RemoveButton
            what={PINNED_FILE_NAME}
            label={t("Unpin|file")}
            title={t("Unpin the file?")}
            consequence={t("The configuration stays as it is, and is no longer compared.")}
            remove={() => api("delete", "/config/pin")}
            onRemoved={() => setSuccess(t("The file was unpinned."))}
          />
        )}
      </ChooseFile>
      {chosen && (
        <PinDialog file={chosen} onPinned={setSuccess} close={() => setChosen(undefined)} />
      )}
    </Panel>
  );
}
