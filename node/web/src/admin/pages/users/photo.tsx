import { Avatar, Button, Group } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, Problem, request, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { ConfirmButton } from "../../../shared/parts/confirm-button";
import { ProblemAlert } from "../../../shared/parts/feedback";
import { FileButton } from "../../../shared/parts/file-button";

/** Longer side of a photo in points, and what the node takes of it in bytes. */
const SIDE = 400;
const LARGEST = 100 * 1024;

/** Any picture as a small JPEG. */
async function small(file: File): Promise<Blob> {
  const picture = await createImageBitmap(file).catch(() => {
    throw new Problem(0, "picture", t("The browser cannot read this file as an image."), t("Choose a JPEG or PNG file."));
  });
  const scale = Math.min(1, SIDE / Math.max(picture.width, picture.height));
  const canvas = document.createElement("canvas");
  canvas.width = Math.max(1, Math.round(picture.width * scale));
  canvas.height = Math.max(1, Math.round(picture.height * scale));
  const context = canvas.getContext("2d");
  if (context) {
    // what is transparent would be black
    context.fillStyle = "white";
    context.fillRect(0, 0, canvas.width, canvas.height);
    context.drawImage(picture, 0, 0, canvas.width, canvas.height);
  }
  for (const quality of [0.9, 0.75, 0.5]) {
    const jpeg = await new Promise<Blob | null>((done) => canvas.toBlob(done, "image/jpeg", quality));
    if (jpeg && jpeg.size <= LARGEST) return jpeg;
  }
  throw new Problem(0, "picture", t("The photo cannot be compressed to 100 KB."), t("Choose another photo."));
}

/** The photo that the address book shows; takes effect at once. */
export function Photo({ user, readOnly }: { user: Schemas["UserView"]; readOnly: boolean }) {
  const queries = useQueryClient();
  const at = { id: user.id };
  // the account stays as it is, so its time of change does not tell that there is another photo
  const [shown, setShown] = useState(() => Date.now());
  const onSuccess = () => {
    setShown(Date.now());
    return queries.invalidateQueries();
  };
  const put = useMutation({ mutationFn: async (file: File) => request("put", `/users/${user.id}/photo`, await small(file)), onSuccess });
  const remove = useMutation({ mutationFn: () => api("delete", "/users/{id}/photo", { at }), onSuccess });
  if (readOnly && !user.has_photo) return null;
  return (
    <>
      <Group>
        <Avatar size="lg" name={user.display_name || user.name} alt={t("Photo of {name}", { name: user.display_name || user.name })}
          src={user.has_photo ? `/api/v1/users/${user.id}/photo?of=${shown}` : null} />
        {!readOnly && (
          <FileButton onChange={(file) => file && put.mutate(file)} accept="image/*" inputProps={{ "aria-label": "Photo" }}>
            {(button) => <Button {...button} variant="default" loading={put.isPending}>{user.has_photo ? t("Choose another photo") : t("Choose a photo")}</Button>}
          </FileButton>
        )}
        {!readOnly && user.has_photo && <ConfirmButton variant="subtle" color="red" loading={remove.isPending} label={t("Remove the photo")} onConfirm={() => remove.mutate()} />}
      </Group>
      <ProblemAlert error={put.error ?? remove.error} />
    </>
  );
}
