import { Problem } from "../../shared/api/client";
import { t } from "../../shared/language";
import { refusalOf, signs } from "./client";

export interface Uploaded { blobId: string; type: string; size: number }

/** Stores bytes as a blob. Not by `fetch`, which tells no progress. */
export function upload(accountId: string, bytes: Blob, progress?: (share: number) => void, signal?: AbortSignal): Promise<Uploaded> {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    request.open("POST", `/jmap/upload/${encodeURIComponent(accountId)}`);
    request.responseType = "json";
    request.setRequestHeader("X-Posthouse-Request", "1");
    request.setRequestHeader("Content-Type", bytes.type || "application/octet-stream");
    request.upload.onprogress = (event) => progress?.(event.total > 0 ? event.loaded / event.total : 0);
    request.onabort = () => reject(signal?.reason);
    request.onerror = () => reject(new Problem(0, "unreachable", t("The server is not responding."), t("Check the connection and try again.")));
    request.onload = () => {
      const { status } = request;
      if (status < 300) return resolve(request.response as Uploaded);
      if (status === 401) signs.dispatchEvent(new CustomEvent("signed-off"));
      reject(refusalOf(status, request.response));
    };
    signal?.addEventListener("abort", () => request.abort());
    request.send(bytes);
  });
}
