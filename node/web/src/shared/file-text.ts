/** Reads a file as UTF-8, or as UTF-16 if it has that byte order mark, which `Blob.text` ignores. */
export function readText(file: Blob): Promise<string> {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(reader.result as string);
    reader.onerror = () => reject(reader.error ?? new Error("The file cannot be read."));
    reader.readAsText(file, "utf-8");
  });
}
