// The editor of a signature in the settings.
import { Text } from "@mantine/core";
import type { ReactElement, RefObject } from "react";
import type Squire from "squire-rte";

import { Problem } from "../../shared/api/client";
import { t } from "../../shared/language";
import { isPicture, textOf } from "./html";
import { insertPicture, Rich } from "./rich";
import { fittedSignature } from "./signature";
import type { Signature } from "./writers";

/** The server's limit. */
const MAX_HTML_BYTES = 48 * 1024;
const MAX_LOGO_WIDTH = 320;

/** Returns what the editor contains, with its images scaled down to the limit. */
export async function readSignature(editor: Squire): Promise<Signature> {
  const html = await fittedSignature(editor.getHTML(), MAX_HTML_BYTES);
  if (new Blob([html]).size > MAX_HTML_BYTES) {
    throw new Problem(
      400,
      "tooLarge",
      t("The signature is too large. Remove some text or images."),
    );
  }
  const textSignature = textOf(html).trim();
  return { textSignature, htmlSignature: textSignature || html.includes("<img") ? html : "" };
}

interface Props {
  html: string;
  editor: RefObject<Squire | null>;
  onChange: () => void;
}

export function SignatureField({ html, editor, onChange }: Props): ReactElement {
  const insert = (files: File[]): void => {
    for (const file of files.filter(({ type }) => isPicture(type))) {
      void insertPicture(editor.current!, file, MAX_LOGO_WIDTH);
    }
  };
  return (
    <div>
      <Text size="sm" fw={600} mb={2} aria-hidden>
        {t("Signature")}
      </Text>
      <div className="compose-signature">
        <Rich
          label={t("Signature")}
          html={html}
          ready={(ready) => (editor.current = ready)}
          change={onChange}
          take={insert}
        />
      </div>
    </div>
  );
}
